package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/raftpb"
	pins "theseus/internal/etcd/version"
	"theseus/internal/storage/snap"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
)

// TestRollbackAfterInterruptedSnapshot gives etcd 3.2, which starts from the newest .snap file,
// a directory in which a crash left the WAL record of a snapshot without its file, or the reverse.
func TestRollbackAfterInterruptedSnapshot(t *testing.T) {
	etcd, theseus := cluster.Etcd(t, "3.2"), cluster.Theseus(t)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: etcd, Args: []string{"--snapshot-count", "20"}})
	m := c.Members[0]
	ctx, cancel := within(3 * minute)
	defer cancel()
	pin := &pb.LeaseGrantRequest{ID: pins.HoldLease, TTL: pins.HoldTTL(time.Now(), 0)}
	_, err := clientv3.RetryLeaseClient(m.Client()).LeaseGrant(ctx, pin)
	must(t, err)
	m.Stop()

	written := 0
	// run starts the binary, verifies the writes so far, adds some, and stops it.
	run := func(b cluster.Binary, puts int) {
		t.Helper()
		m.Binary = b
		m.Start()
		m.WaitHealthy()
		got, err := m.Client().Get(ctx, "k")
		must(t, err)
		if written > 0 && (len(got.Kvs) != 1 || got.Kvs[0].Version != int64(written)) {
			t.Fatalf("%s has %v after %d writes", b.Name, got.Kvs, written)
		}
		for range puts {
			_, err := m.Client().Put(ctx, "k", "v")
			must(t, err)
		}
		written += puts
		m.Stop()
	}
	run(theseus, 70)
	dir, err := snap.Open(vfs.OS, filepath.Join(m.Dir, "member", "snap"))
	must(t, err)
	newest := func() (*raftpb.Snapshot, string) {
		t.Helper()
		ids, err := dir.List()
		must(t, err)
		if len(ids) == 0 {
			t.Fatal("there is no snapshot")
		}
		s, err := dir.Load(ids[0])
		must(t, err)
		return s, filepath.Join(dir.Path(), fmt.Sprintf("%016x-%016x.snap", ids[0].Term, ids[0].Index))
	}

	_, path := newest()
	must(t, os.Remove(path))
	run(etcd, 1)

	unrecorded, _ := newest()
	unrecorded.Metadata.Term += 10
	unrecorded.Metadata.Index += 1000
	must(t, dir.Save(*unrecorded))
	_, path = newest()
	run(theseus, 1)
	run(etcd, 1)
	if _, err := os.Stat(path + ".broken"); err != nil {
		t.Errorf("the unrecorded file was not kept: %v", err)
	}
}
