package upgrade

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"theseus/internal/storehash"
	"theseus/test/cluster"
)

// TestApply_largeStore counts the snapshots that an upgrade reads instead of asking etcd for hashes:
// of each member for the preflight, of two for the backup, and of one after each swap but the last.
func TestApply_largeStore(t *testing.T) {
	full(t)
	l := start(t, cluster.Etcd(t, "3.5"), cluster.Theseus(t), nil)
	cli := l.client()
	for i := range 2 * storehash.SmallBytes >> 20 {
		if _, err := cli.Put(t.Context(), fmt.Sprint("filler", i), strings.Repeat("x", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	_ = cli.Close()
	out := l.must("apply", "--yes")
	l.versions("Theseus")
	snapshots := 0
	for _, m := range l.inv.Members {
		log, err := os.ReadFile(m.Host.Log)
		if err != nil {
			t.Fatal(err)
		}
		snapshots += strings.Count(string(log), "sending database snapshot to client")
	}
	if snapshots != 3+2+2 || strings.Contains(out, "hash unknown") {
		t.Errorf("%d snapshots were read:\n%s", snapshots, out)
	}
	t.Log(out)
}
