package rollout

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

func TestReuseTakesAnotherBackupIfTheFirstIsDamaged(t *testing.T) {
	m := cluster.New(t, cluster.Options{}).Members[0]
	inv := &inventory.Inventory{Cluster: "prod", Members: []inventory.Member{{Name: m.Name, Endpoint: m.ClientURL()}}}
	dir := t.TempDir()
	inv.Backup.Archive = "dir:" + dir
	inv.Resolve(t.TempDir())
	first, err := TakeBackup(t.Context(), inv, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	step := ReuseBackup(inv, first.ID, func(context.Context) (string, error) { return "another", nil })
	if got, err := step(t.Context()); err != nil || !strings.HasPrefix(got, first.ID+":") {
		t.Errorf("with an intact backup: %q, %v", got, err)
	}
	if err := os.WriteFile(filepath.Join(dir, first.File), make([]byte, first.Size), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := step(t.Context()); err != nil || got != "another" {
		t.Errorf("with a damaged backup: %q, %v", got, err)
	}
}
