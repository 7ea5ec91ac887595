package clusterops

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/storage/storehash"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestLargeEtcdIsReadOnce counts the snapshots with which members are compared that cannot hash without stalling.
func TestLargeEtcdIsReadOnce(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Binary: cluster.Etcd(t, "3.5")})
	client := c.Client()
	const marker = "a value that the test will damage"
	_, err := client.Put(t.Context(), "marked", marker)
	c.must(err)
	for i := range storehash.SmallBytes>>20 + 2 {
		_, err := client.Put(t.Context(), fmt.Sprint("filler", i), strings.Repeat("x", 1<<20))
		c.must(err)
	}
	load := c.Load()
	sent := 0
	expectSnapshots := func(want int, args ...string) {
		t.Helper()
		c.MustRun(args...)
		before := sent
		sent = 0
		for _, m := range c.Members {
			sent += strings.Count(m.Log(), "sending database snapshot to client")
		}
		if sent-before != want {
			t.Errorf("%s has read %d snapshots, want %d", args[0], sent-before, want)
		}
	}
	expectSnapshots(6, "restart", "--yes")       // each member, after the first restart and after the last
	expectSnapshots(4, "replace", "m3", "--yes") // the other two, and then the learner with one of them
	load.Verify()

	damaged := c.Member("m3")
	damaged.Stop()
	file := filepath.Join(damaged.DataDir, "member", "snap", "db")
	db, err := os.ReadFile(file)
	c.must(err)
	c.must(os.WriteFile(file, bytes.ReplaceAll(db, []byte(marker), []byte(strings.ToUpper(marker))), 0o600))
	damaged.Start()
	damaged.ID()
	start := damaged.State().ID
	if r := c.Run("restart", "--yes"); r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, "has hash") || damaged.State().ID != start {
		t.Errorf("the restart has ended with %d, and not at the first member because of m3's data", r.Code)
	}
}
