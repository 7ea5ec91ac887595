package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/host"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestApply_shippedImage upgrades three containers of real etcd to the image that packaging
// builds, and rolls them back. Each container finds its data in a different way.
func TestApply_shippedImage(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	etcd := cluster.Peer(t, "3.5", "etcd")
	shipped := cluster.Image(t)
	e := newEngine(t)
	current := e.image("current", etcd, "/usr/local/bin/etcd", `CMD ["/usr/local/bin/etcd"]`, "WORKDIR /var/lib/etcd/")
	older := e.image("older", etcd, "/usr/local/bin/etcd", `ENTRYPOINT ["/usr/local/bin/etcd"]`)
	l := prepare(t, "http")
	inWorkDir := func(i int) []string { return slices.Delete(l.flags(i, ""), 2, 4) } // without --data-dir
	var asVariables []string
	for pair := range slices.Chunk(inWorkDir(2), 2) {
		asVariables = append(asVariables, "--env", "ETCD_"+strings.ToUpper(strings.ReplaceAll(pair[0][2:], "-", "_"))+"="+pair[1])
	}
	for i, m := range []struct {
		mount string
		args  []string
	}{
		{"/etcd-data", append([]string{current, "etcd"}, l.flags(1, "/etcd-data")...)},
		{"/var/lib/etcd", append(asVariables, current)},
		{"/m3.etcd", append([]string{older}, inWorkDir(3)...)},
	} {
		l.member(i+1, func(dir string) host.Spec {
			name := fmt.Sprintf("%s-m%d", e.name, i+1)
			e.docker(append([]string{"create", "--name", name, "--network", "host", fmt.Sprintf("--user=%d", os.Getuid()), "--volume", dir + ":" + m.mount}, m.args...)...)
			return host.Spec{Kind: "docker", Container: name}
		})
	}
	l.inv.Target.Image = shipped
	l.write()
	l.up()
	expect := func(version, value string, images ...string) {
		t.Helper()
		l.versions(version)
		for i, m := range l.inv.Members {
			if got := e.docker("inspect", "--format", "{{.Config.Image}}", m.Host.Container); got != images[i] {
				t.Errorf("%s runs %s, want %s", m.Name, got, images[i])
			}
			got, err := l.client(m.Endpoint).Get(t.Context(), "written-by")
			if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value {
				t.Errorf("%s has %v, want %q: %v", m.Name, got, value, err)
			}
		}
	}
	put := func(value string) {
		t.Helper()
		if _, err := l.client().Put(t.Context(), "written-by", value); err != nil {
			t.Fatal(err)
		}
	}
	put("etcd")
	l.must("apply", "--yes")
	expect("Theseus", "etcd", shipped, shipped, shipped)
	put("Theseus")
	// A member that started on another directory could catch up from its peers, so look at the files.
	for _, dir := range []string{"m1", "m2/m2.etcd", "m3"} {
		if _, err := os.Stat(filepath.Join(l.dir, dir, "member", "snap", "db.sums")); err != nil {
			t.Errorf("Theseus did not open the data in %s: %v", dir, err)
		}
	}
	l.must("rollback")
	expect("3.5.", "Theseus", current, current, older)
}
