package offline_test

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/data/offline"
	"theseus/internal/storage/backend"
	"theseus/test/harness/cluster"
)

// TestCopiesVerifyChecksums: no command turns a member's damaged database into one with valid checksums.
func TestCopiesVerifyChecksums(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	m := c.Members[0]
	must[*clientv3.PutResponse](t)(m.Client().Put(t.Context(), "account", "balance=1000"+strings.Repeat(" ", 5000)))
	id := m.ID()
	m.Stop()
	db := filepath.Join(m.Dir, "member", "snap", "db")
	restore := func() result {
		return ours("snapshot", "restore", db, "--skip-hash-check", "--data-dir", filepath.Join(t.TempDir(), "new"))
	}
	if r := restore(); r.Code != 0 {
		t.Fatalf("restore of the intact database: %+v", r)
	}
	edit(t, m.Dir, "member/snap/db", func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("balance=1"), []byte("balance=9")) })

	for name, r := range map[string]result{"restore": restore(), "defrag": ours("defrag", "--data-dir", m.Dir)} {
		if r.Code == 0 || !strings.Contains(r.Stderr, db+" is damaged") {
			t.Errorf("%s: %+v", name, r)
		}
	}
	_, err := offline.Twin(m.Dir, t.TempDir(), offline.TwinOptions{Member: id, Cluster: 1, Peer: func(u string) string { return u }})
	if !errors.As(err, new(*backend.DamageError)) {
		t.Errorf("clone: %v", err)
	}

	remove(t, db+".sums") // the documented way to accept the file as it is
	if r := restore(); r.Code != 0 {
		t.Errorf("restore without the checksums: %+v", r)
	}
}
