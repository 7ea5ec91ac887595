package backup_test

import (
	"errors"
	"os"
	"testing"

	"filippo.io/age"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/objectstore"
	"theseus/test/harness/cluster"
)

// TestSealed takes a backup that only its key opens, and that everybody can list.
func TestSealed(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")})
	change(t, c.Client(), 3)
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	dir, key, ctx := "dir:"+t.TempDir(), t.TempDir()+"/key", t.Context()
	if err := os.WriteFile(key, []byte(id.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := backup.Take(ctx, backup.Options{Archive: objectstore.Sealed(dir, []string{id.Recipient().String()}, ""), Cluster: "prod", Source: c.Client(), Endpoint: c.Endpoints()[0]})
	if err != nil {
		t.Fatal(err)
	}
	if all, err := backup.List(ctx, dir); err != nil || len(all) != 1 {
		t.Errorf("without the key the list is %v, %v", all, err)
	}
	if _, err := backup.Verify(ctx, dir, m.ID); !errors.Is(err, objectstore.ErrSealed) {
		t.Errorf("without the key: %v", err)
	}
	if _, err := backup.Verify(ctx, objectstore.Sealed(dir, nil, key), m.ID); err != nil {
		t.Error(err)
	}
}
