package server

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/short"
)

// TestFullDisk fills the disk under the log and under the database while a member runs,
// and the former at its birth: it ends, and says in one line what to do. With room again
// it goes on from what it acknowledged.
func TestFullDisk(t *testing.T) {
	short.SkipSlow(t)
	for _, file := range []string{"/wal", "/snap/db"} {
		var full atomic.Bool
		c := &testCluster{t: t}
		m := c.member("m0")
		m.o.UnsafeNoSync = false
		m.o.FS = vfstest.NewFault(vfs.OS, func(op vfstest.Op, path string) error {
			if full.Load() && (op == vfstest.OpWrite || op == vfstest.OpPreallocate) && strings.Contains(path, file) {
				return syscall.ENOSPC
			}
			return nil
		})
		explained := func(when string, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), "no space left on device: free space on that disk") || strings.Contains(err.Error(), "\n") {
				t.Errorf("a full disk at %s, %s: %v", file, when, err)
			}
		}
		m.start()
		m.put("a", "1")
		full.Store(true)
		_, _ = m.Put(m.context(), &pb.PutRequest{Key: []byte("b"), Value: []byte("2")}, nil)
		select {
		case <-m.Done():
			explained("running", m.Err())
		case <-m.context().Done():
			t.Errorf("a full disk at %s is not noticed", file)
		}
		m.running = false
		_ = m.Stop(m.context())
		_ = m.web.Close()
		m.listener = nil
		full.Store(false)
		m.start()
		if got := m.get("a"); got != "1" {
			t.Errorf("with room again a = %q", got)
		}
		m.stop()
	}

	c := &testCluster{t: t}
	m := c.member("m0")
	m.o.FS = vfstest.NewFault(vfs.OS, func(op vfstest.Op, path string) error {
		if op == vfstest.OpWrite && strings.Contains(path, "wal") {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := m.tryStart(); err == nil || !strings.Contains(err.Error(), "no space left on device: free space on that disk") {
		t.Errorf("a full disk at birth: %v", err)
	}
}
