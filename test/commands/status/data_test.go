package status

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// TestChangedValue edits a value in one member's database, which leaves its revision as it was.
func TestChangedValue(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5")})
	flags := []string{"--endpoints", c.Members[0].ClientURL()}
	_, err := c.Client(2).Put(t.Context(), "balance", "amount=1000")
	must(t, err)
	if got := look(t, 0, flags...); got.Outcome != "complete" || strings.Contains(strings.Join(got.NotChecked, ""), "compared") {
		t.Errorf("with equal data: %+v", got.Report)
	}
	m := c.Members[2]
	m.Stop()
	file := filepath.Join(m.Dir, "member/snap/db")
	db, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(file, bytes.ReplaceAll(db, []byte("amount=1000"), []byte("amount=9000")), 0o600))
	m.Start()
	says(t, startTop(flags...), 3, "m3: data differs", "cluster replace m3")
	says(t, explain(flags...), 3, "m3: data differs")
}
