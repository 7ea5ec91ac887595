package upgradecmd

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

func TestCleanAfterAnUpgrade(t *testing.T) {
	tier.Need(t, tier.Long)
	dir := t.TempDir()
	old := cluster.Etcd(t, "3.5")
	own := filepath.Join(dir, "bin", "etcd")
	hosttest.MustCommand(t, "install", "-D", old.Path, own)
	old.Path = own
	c := cluster.New(t, cluster.Options{Size: 1, Binary: old, Token: "clean"})
	run := func(line string, code int, want ...string) {
		t.Helper()
		got, out := program(t, dir, "upgrade "+line)
		for _, text := range want {
			if got != code || !strings.Contains(out, text) {
				t.Fatalf("%s: exit code %d, want %d and %q\n%s", line, got, code, text, out)
			}
		}
	}
	run("init --endpoints "+c.Members[0].ClientURL(), 0, "")
	inv, err := inventory.Load(filepath.Join(dir, "upgrade.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	x, err := inv.Host(inv.Members[0].Host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = x.Stop(context.Background()) })

	run("apply --yes --binary "+cluster.Theseus(t).Path, 0, "pinned")
	run("clean --yes", 3, "is pinned", "upgrade finish")
	run("rollback --yes", 0, "")
	run("apply --yes --binary "+cluster.Etcd(t, "3.6").Path, 0, "etcdutl-3.6", "upgrade clean")
	run("finish --yes", 0, "")
	run("clean", 3, "The rollback to etcd 3.5", "add --yes")
	run("clean -f absent.yaml --ssh localhost --dry-run -o json --endpoints "+c.Members[0].ClientURL(), 0,
		`"verdict": "unused"`, `"lostRollback"`, `"changed": false`)
	run("clean --yes", 0, "removed 2 programs")
	run("clean --yes", 0, "nothing to remove")
	run("status", 0, "no longer have etcd 3.5", "--to 3.5")
	run("rollback --yes", 3, "no longer have etcd 3.5", "--to 3.5")
}
