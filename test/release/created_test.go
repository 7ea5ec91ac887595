package release

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
)

// createdDir is where record.sh ran `cluster create`. The inventory and the lock depend on that path.
const createdDir = "/tmp/theseus-release-created"

// checkCreatedCluster takes over a cluster that the release created. The release left a rotation of the
// client CA half done, and was then killed in `cluster restart --set`, while it held the cluster's lock.
// The caller has reserved the recorded addresses.
func checkCreatedCluster(t *testing.T, dir string, release version.Version) {
	t.Helper()
	var links []string
	for _, line := range lines(read(t, dir, "lock.txt")) {
		link, holder, _ := strings.Cut(line, " ")
		run(t, dir, "ln", "-sfn", holder, link)
		t.Cleanup(func() { _ = os.Remove(link) })
		links = append(links, link)
	}
	run(t, dir, "rm", "-rf", createdDir)
	t.Cleanup(func() {
		killStarted(filepath.Join(createdDir, "data-local", "m1", "pid"))
		_ = os.RemoveAll(createdDir)
	})
	run(t, dir, "mv", "-T", "created", createdDir)
	binary := cluster.Theseus(t).Path
	run(t, createdDir, "ln", "-s", binary, "theseus")
	theseus := func(line string) string {
		t.Helper()
		return run(t, createdDir, binary, strings.Fields(line+" -f cluster.yaml")...)
	}

	other := filepath.Join(createdDir, "other.yaml")
	write(t, other, read(t, createdDir, "cluster.yaml")+"state: other\n")
	out, err := exec.CommandContext(t.Context(), binary, "cluster", "start", "--yes", "-f", other).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "cluster restart") {
		t.Fatalf("the lock did not stop another operator: %v\n%s", err, out)
	}
	theseus("cluster restart --set snapshot-count=777 --yes")
	for _, link := range links {
		if _, err := os.Lstat(link); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the lock %s was not released: %v", link, err)
		}
	}
	if !strings.Contains(read(t, createdDir, "cluster.yaml"), "snapshot-count=777") {
		t.Error("the restart did not keep its setting")
	}

	next := read(t, createdDir, "pki-local", "next-client-ca.crt")
	key := read(t, createdDir, "data-local", "m1", "pki", "server.key")
	theseus("cluster tls rotate-ca client --clients-ready --yes")
	replaced := key != read(t, createdDir, "data-local", "m1", "pki", "server.key")
	if newKeys := release.AtLeast(version.V(0, 5, 0)); replaced != newKeys {
		t.Errorf("the rotation was begun with --new-keys: %t, but the key was replaced: %t", newKeys, replaced)
	}
	if read(t, createdDir, "data-local", "m1", "pki", "client-ca.crt") != next {
		t.Error("the member does not trust exactly the CA of the recorded rotation")
	}
	if got := theseus("ctl get created --print-value-only --user root --password-file root-local.password"); got != "1\n" {
		t.Errorf("root read %q", got)
	}
}
