package upgrade

import (
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// forgetJournal makes the next command that of an operator on another machine.
func (l *live) forgetJournal() {
	l.t.Helper()
	l.inv.State = l.t.TempDir()
	l.write()
}

func TestRollback_viaTheseusAndForwardAgain(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.4"), cluster.Etcd(t, "3.5"), nil)
	l.authOn("root", "secret")
	l.must("apply", "--yes")
	l.forgetJournal()
	code, out := l.run("rollback", "-f", l.file, "--yes")
	if says(t, out, "--via theseus keeps every write"); code != 3 {
		t.Fatalf("a rollback without --via: exit code %d", code)
	}
	l.must("rollback", "--via", "theseus")
	l.versions("3.4.")
	l.must("apply", "--yes")
	l.versions("3.5.")
}

func TestRollback_repairsTheDowngradeOfRelease07(t *testing.T) {
	tier.Need(t, tier.Long)
	old := cluster.Release(t, version.V(0, 7, 0))
	l := start(t, cluster.Etcd(t, "3.4"), old, nil)
	l.must("apply", "--yes", "--no-hold")
	l.must("rollback")
	l.target(cluster.Etcd(t, "3.5"))
	code, out := l.run("apply", "-f", l.file, "--yes")
	if says(t, out, "block DOWNGRADE-STALE"); code != 3 {
		t.Fatalf("an upgrade to 3.5: exit code %d", code)
	}
	l.target(cluster.Theseus(t))
	l.must("apply")
	l.must("rollback")
	l.target(cluster.Etcd(t, "3.5"))
	l.must("apply", "--yes")
	l.versions("3.5.")
}
