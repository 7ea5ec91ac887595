package faults

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestHistoryFillsTheVolume overwrites one key on a volume that is smaller than the quota. etcd exits there,
// and Theseus must be able to take over what it leaves.
func TestHistoryFillsTheVolume(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, first := range []cluster.Binary{cluster.Theseus(t), cluster.Etcd(t, "3.5")} {
		t.Run(first.Name, func(t *testing.T) {
			dir := t.TempDir()
			if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=400m"); err != nil {
				cluster.Missing(t, "this test needs the right to mount: %v", err)
			}
			t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
			m := cluster.Prepare(t, cluster.Options{Binary: first}).Members[0]
			m.Dir = filepath.Join(dir, "data")
			m.Start()
			for range 2 {
				m.WaitHealthy()
				revision, err := overwriteUntilRefused(t.Context(), m.Client())
				if m.Binary.Ours() && !errors.Is(err, rpctypes.ErrNoSpace) {
					t.Fatalf("at revision %d: %v", revision, err)
				}
				m.Kill()
				m.Binary = cluster.Theseus(t)
				m.Start()
				m.WaitHealthy()
				client := m.Client()
				if _, err := client.Compact(t.Context(), revision, clientv3.WithCompactPhysical()); err != nil {
					t.Fatal(err)
				}
				if err := cluster.Eventually(t, func(ctx context.Context) error {
					_, err := client.Put(ctx, "small", "v")
					return err
				}); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func overwriteUntilRefused(ctx context.Context, client *clientv3.Client) (revision int64, _ error) {
	for {
		bounded, cancel := context.WithTimeout(ctx, 15*time.Second)
		put, err := client.Put(bounded, "state", strings.Repeat("x", 1_000_000))
		cancel()
		if err != nil {
			return revision, err
		}
		revision = put.Header.Revision
	}
}
