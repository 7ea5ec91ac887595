package operator

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/commands/top"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/health"
	"theseus/test/harness/cluster"
)

// missWrites makes the first member skip entries, as etcd 3.5.0 could after a crash. The others then compact
// beyond its revision, so that no hash can be compared. It returns their revision.
func (l largeEtcd) missWrites() (revision int64) {
	const skipped = 30
	bad := l.Members[0]
	bad.Stop()
	edit(l.t, filepath.Join(bad.Dir, "member", "snap", "db"), func(b []byte) []byte {
		for _, rest := range bytes.Split(b, []byte("consistent_index"))[1:] {
			binary.BigEndian.PutUint64(rest, binary.BigEndian.Uint64(rest)+skipped)
		}
		return b
	})
	for i := range skipped + 5 {
		revision = l.put(fmt.Sprint("key", i), "v")
	}
	if _, err := l.Members[2].Client().Compact(l.t.Context(), revision, clientv3.WithCompactPhysical()); err != nil {
		l.t.Fatal(err)
	}
	bad.Start()
	l.WaitHealthy()
	return revision
}

func TestMissedWritesBelowACompaction(t *testing.T) {
	t.Parallel()
	l := newThreeEtcd(t)
	revision := l.missWrites()
	bad := l.Members[0]

	if found := l.hashFindings(); !slices.Contains(found, "HASH-DIFFERS "+bad.Name) {
		t.Errorf("check found %q", found)
	}

	eye, err := top.New(inventory.Reach{Endpoints: l.Endpoints()})
	if err != nil {
		t.Fatal(err)
	}
	defer eye.Close()
	if c := eye.Look(t.Context()); c.Healthy || c.Verdict != bad.Name+": data differs" {
		t.Errorf("top: %s", c.Verdict)
	}

	probe, err := probe.Dial(l.inv)
	if err != nil {
		t.Fatal(err)
	}
	defer probe.Close()
	checker := health.Checker{Probe: probe, Names: inventory.Names(l.inv)}
	_, err = checker.SameData(t.Context(), checker.Observe(t.Context()), func(string) bool { return false })
	if !errors.Is(err, health.ErrDiffer) {
		t.Errorf("the check between steps: %v", err)
	}

	o, err := backup.OptionsFor(l.inv)
	if err != nil {
		t.Fatal(err)
	}
	dial := func(_ context.Context, endpoint string) (*clientv3.Client, error) { return l.inv.Client(endpoint) }
	m, err := backup.TakeFromBest(t.Context(), o, dial)
	if err != nil || m.Revision != revision || !strings.Contains(m.String(), bad.ClientURL()+" (its data differs") {
		t.Errorf("backup: %s, %v", m.String(), err)
	}

	l.restart(cluster.Theseus(t), false)
	l.await(func(ctx context.Context) error {
		r, err := bad.Client().Get(ctx, "key0")
		if err == nil && r.Header.Revision != revision {
			return fmt.Errorf("as Theseus, it serves revision %d instead of %d", r.Header.Revision, revision)
		}
		return err
	})
}
