package recovery_test

import (
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/internal/ops/backup"
	"theseus/test/commands/clusterops"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// advisedRestore returns the arguments of the first restore with a flag that some output advises.
func advisedRestore(t *testing.T, r clusterops.Result, flag string) []string {
	t.Helper()
	found := regexp.MustCompile(`theseus cluster restore (?:-f \S+ )?` + flag + ` ([\w:.-]+)`).FindStringSubmatch(r.Stdout + r.Stderr)
	if found == nil {
		t.Fatalf("no restore with %s is advised", flag)
	}
	return []string{"restore", flag, found[1], "--yes"}
}

// TestWipingScript does what a script does that deletes the data of all containers and starts them again.
func TestWipingScript(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Binary: cluster.Etcd(t, "3.5"), Docker: true, Inventory: withArchive})
	await := runBackup(t, c)
	before := c.Load()
	client := c.Client()
	for i := range 100 {
		put(t, client, strings.Repeat("k", i+1), "old")
	}
	before.Stop()
	reached := put(t, client, "last", "old")
	await(backup.Point{Revision: reached})

	for _, m := range c.Members {
		m.Wipe()
	}
	for _, m := range c.Members {
		m.Start()
	}
	c.Healthy(all...)
	for revision := int64(0); revision <= reached; {
		revision = put(t, client, "heartbeat", "new")
	}
	check(t, cluster.Eventually(t, func(ctx context.Context) error {
		f, err := backup.Latest(ctx, "dir:"+filepath.Join(c.Dir, "archive"), "test")
		if err == nil && f.Lost == nil {
			return errors.New("the new history has no backup yet")
		}
		return err
	}))
	if r := c.Theseus("backup", "prune", "--keep", "daily=1,changes=1h"); r.Code != 0 || !strings.Contains(r.Stdout, "end of a history") {
		t.Fatal("prune does not protect the earlier state")
	}
	if r := c.Run("restore", "--yes"); r.Code == 0 {
		t.Fatal("the emptied cluster was restored")
	}
	c.MustRun(advisedRestore(t, c.Theseus("top", "--once"), "--at")...)
	before.Verify()
	for i := range 100 {
		want(t, client, strings.Repeat("k", i+1), "old")
	}
	want(t, client, "last", "old")
}

func TestUndoRestore(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 1, Inventory: withArchive})
	client := c.Client()
	put(t, client, "key", "archived")
	takeBackup(t, c)
	put(t, client, "key", "in no backup")
	put(t, client, "other", "1")
	mistake := c.MustRun("restore", "--revision", "2", "--yes")
	seen := put(t, client, "key", "after the mistake")
	if r := c.Run("restore", "--undo", "restore-1", "--yes"); !strings.Contains(r.Stdout+r.Stderr, "no reachable member has data") {
		t.Error("an unknown run is not refused")
	}
	c.MustRun(advisedRestore(t, mistake, "--undo")...)
	want(t, client, "key", "in no backup")
	wantBump(t, client, seen)
	wantNoCopies(t, c)
}
