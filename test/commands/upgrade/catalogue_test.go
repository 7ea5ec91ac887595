package upgrade

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestCatalogue asks one cluster of etcd 3.4 everything that needs no restart.
func TestCatalogue(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	etcd := cluster.Etcd(t, "3.4")
	l := start(t, etcd, etcd, nil)
	l.env = []string{"XDG_CACHE_HOME=" + t.TempDir()}
	l.inv.Target.Binary = ""
	l.write()
	expect := func(code int, args []string, parts ...string) string {
		t.Helper()
		got, out := l.run(append(args, "-f", l.file)...)
		if says(t, out, parts...); got != code {
			t.Errorf("%v: exit code %d, want %d\n%s", args, got, code, out)
		}
		return out
	}
	expect(0, nil, "etcd 3.4 is no longer supported", "can lower the revision (fixed in 3.4.32)", "--to 3.7 --dry-run")
	expect(0, []string{"check"}, "info END-OF-SUPPORT")

	// The mirror has older patches than the catalogue.
	mirror := httptest.NewServer(http.FileServer(http.Dir(cluster.EtcdArchives(t, "3.5", "3.6"))))
	defer mirror.Close()
	out := expect(0, []string{"--to", "3.6", "--releases", mirror.URL, "--dry-run"},
		"lacks etcd 3.5.", "lacks etcd 3.6.", "What changes for your clients:", `lose the field "error"`)
	if strings.Contains(out, "JWT") {
		t.Errorf("the plan speaks of tokens to a cluster without authentication:\n%s", out)
	}
	expect(1, []string{"--to", "3.5.36", "--releases", mirror.URL, "--dry-run"}, "etcd-v3.5.36-", "not found")

	program, err := os.ReadFile(cluster.Etcd(t, "3.5.9").Path)
	noError(t, err)
	relabeled := filepath.Join(t.TempDir(), "etcd")
	noError(t, os.WriteFile(relabeled, bytes.ReplaceAll(program, []byte("3.5.9"), []byte("3.5.2")), 0o755))
	expect(3, []string{"--to", relabeled, "--yes"}, "can miss committed writes (fixed in 3.5.3)", "--allow-unsafe-release")
	expect(0, []string{"--to", relabeled, "--dry-run", "--allow-unsafe-release"}, "warn RELEASE-UNSAFE")
	l.versions("3.4")
}
