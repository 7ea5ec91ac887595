package upgrade

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/storage/storehash"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestApply_snapshots counts the snapshots that three large etcd members send: one each for the backup, which also
// compares them, and one that the first new member is compared with.
func TestApply_snapshots(t *testing.T) {
	tier.Need(t, tier.Long)
	countSnapshots(t, 4, func(l *live) string { return l.must("apply") })
}

// TestMigrate_snapshots has the same count, because the rehearsal uses the run's backup.
func TestMigrate_snapshots(t *testing.T) {
	tier.Need(t, tier.Long)
	countSnapshots(t, 4, func(l *live) string { return string(runUnbounded(l, migrate)) })
}

func countSnapshots(t *testing.T, want int, upgrade func(*live) string) {
	tier.Need(t, tier.Long)
	l := startUnhashable(t, cluster.Theseus(t))
	out := upgrade(l)
	l.versions("Theseus")
	if strings.Contains(out, "hash unknown") || !strings.Contains(out, "matches 3 live members") {
		t.Errorf("a snapshot was not compared:\n%s", out)
	}
	if sent := l.snapshotsSent(); sent != want {
		t.Errorf("the members sent %d snapshots, want %d:\n%s", sent, want, out)
	}
}

const rightValue, wrongValue = "value-that-is-right", "value-that-is-wrong"

// The plan reads no data. A member that differs is found after it, and before anything is changed.
func TestLargeMemberThatDiffersBlocksTheRun(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l := startUnhashable(t, cluster.Etcd(t, "3.6"))
	bad := l.inv.Members[1]
	l.restartAll(func() {
		data, err := os.ReadFile(database(bad))
		noError(t, err)
		noError(t, os.WriteFile(database(bad), bytes.ReplaceAll(data, []byte(rightValue), []byte(wrongValue)), 0o600))
	})
	before := l.starts()
	if out := l.must("plan"); l.snapshotsSent() > 0 || !strings.Contains(out, "compared when the upgrade begins") {
		t.Errorf("the plan has read %d snapshots:\n%s", l.snapshotsSent(), out)
	}
	for _, command := range [][]string{{"apply"}, {"--to", cluster.Etcd(t, "3.6").Path, "--yes"}} {
		code, out := l.run(append(command, "-f", l.file)...)
		if code != 3 || !strings.Contains(out, bad.Name+": block HASH-DIFFERS") || l.starts() != before {
			t.Errorf("%s: exit code %d\n%s", command[0], code, out)
		}
	}
}

// The second member to restart is not compared at once, but the run does not succeed with its wrong value. The last
// member, whose check finds it, is not rolled back for that.
func TestLargeMemberThatARestartDamagesIsFound(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	dir := t.TempDir()
	target := cluster.Etcd(t, "3.6")
	script := fmt.Sprintf(`#!/bin/sh
for arg; do
	if [ "$previous" = --data-dir ] && [ -f "$arg/member/snap/db" ] && ! mkdir %[1]s/first && mkdir %[1]s/second; then
		LC_ALL=C sed -i s/%[2]s/%[3]s/g "$arg/member/snap/db"
	fi
	previous=$arg
done 2>/dev/null
exec %[4]s "$@"
`, dir, rightValue, wrongValue, target.Path)
	target.Path = filepath.Join(dir, "etcd")
	noError(t, writeProgram(target.Path, []byte(script)))
	l := startUnhashable(t, target)
	code, out := l.run("apply", "-f", l.file)
	if code == 0 || !strings.Contains(out, "has hash") || strings.Contains(out, "undoing") {
		t.Errorf("exit code %d\n%s", code, out)
	}
}

// startUnhashable starts etcd 3.5 members that have rightValue, and that are too large to be asked for a hash.
func startUnhashable(t *testing.T, target cluster.Binary) *live {
	l := start(t, cluster.Etcd(t, "3.5"), target, nil)
	c := l.client(l.inv.Members[0].Endpoint)
	_, err := c.Put(t.Context(), "key", rightValue)
	noError(t, err)
	for i := range storehash.SmallBytes>>20 + 2 {
		_, err := c.Put(t.Context(), fmt.Sprint("filler", i), strings.Repeat("x", 1<<20))
		noError(t, err)
	}
	for _, m := range l.inv.Members {
		noError(t, cluster.Eventually(t, func(ctx context.Context) error {
			status, err := c.Status(ctx, m.Endpoint)
			if err == nil && status.DbSizeInUse <= storehash.SmallBytes {
				return fmt.Errorf("%s is still small", m.Name)
			}
			return err
		}))
	}
	return l
}

func (l *live) snapshotsSent() (sent int) {
	for _, m := range l.inv.Members {
		log, err := os.ReadFile(m.Host.Log)
		noError(l.t, err)
		sent += strings.Count(string(log), "sending database snapshot to client")
	}
	return sent
}
