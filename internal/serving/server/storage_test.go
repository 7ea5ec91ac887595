package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"theseus/internal/etcd/api"
	"theseus/internal/storage/backend"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/internal/storage/wal"
	"theseus/test/harness/short"
)

// TestDamagedPageDoesNotLeave damages a value under a running member. Neither a client's snapshot
// nor the image behind raft snapshots and repairs is completed, and the member stops.
func TestDamagedPageDoesNotLeave(t *testing.T) {
	for name, open := range map[string]func(*testMember) (io.ReadCloser, int64, error){
		"client": func(m *testMember) (io.ReadCloser, int64, error) {
			image, size, _, err := m.Snapshot(m.context())
			return image, size, err
		},
		"peer": func(m *testMember) (io.ReadCloser, int64, error) {
			_, image, size, err := repairMember{Server: m.Server}.Image()
			return image, size, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newCluster(t, 1, func(_ int, o *Options) {
				o.Logger = o.Logger.WithOptions(zap.WithFatalHook(zapcore.WriteThenGoexit)) // should the scrub get there first
			}).members[0]
			m.put("account", "balance=1000"+strings.Repeat(" ", 5000))
			image, size, err := open(m)
			must(t, err)
			overwriteAll(t, m.o.DBPath(), "balance=1000", "balance=9000")

			if n, err := io.Copy(io.Discard, image); err == nil || n >= size {
				t.Fatalf("sent %d of %d bytes: %v", n, size, err)
			}
			must(t, image.Close())
			<-m.Done()
			if !errors.As(m.Err(), new(*backend.DamageError)) {
				t.Errorf("the member stopped with %v", m.Err())
			}
			m.running = false
			_ = m.Stop(m.context()) // it repeats the error
			must(t, m.web.Close())
		})
	}
}

// overwriteAll changes every occurrence of a text in a file that is in use, and touches nothing else.
func overwriteAll(t *testing.T, path, old, now string) {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	for at := bytes.LastIndex(data, []byte(old)); at >= 0; at = bytes.LastIndex(data[:at], []byte(old)) {
		_, err = f.WriteAt([]byte(now), int64(at))
		must(t, err)
	}
	must(t, f.Close())
}

// TestFenceOfDamageOutlivesTheChecksums: a repair removes db.sums before it replaces the database.
// A member that is killed in between must not serve the damaged file.
func TestFenceOfDamageOutlivesTheChecksums(t *testing.T) {
	c := newCluster(t, 3, checking)
	c.leader().put("k", "value-is-right"+strings.Repeat("-", 5000))
	c.agree()
	bad := c.follower()
	for _, m := range c.members {
		m.gives.Store(false)
	}
	bad.restarted(func() { bad.flipValue("value-is-right") })
	bad.opened = func(s *Server) {
		if s.fence.Why() == nil {
			t.Error("the member starts without its fence")
		}
	}
	bad.restarted(func() { must(t, os.Remove(bad.o.DBPath()+".sums")) })
}

// TestRevisionDiffersWhileIdle gives one member a last write that the others lack, or takes its last
// write away. The hashes agree at every common revision, and nobody writes.
func TestRevisionDiffersWhileIdle(t *testing.T) {
	short.SkipSlow(t)
	key := func(rev int64) []byte {
		return append(binary.BigEndian.AppendUint64(nil, uint64(rev)), "_\x00\x00\x00\x00\x00\x00\x00\x00"...)
	}
	for name, change := range map[string]func(be *backend.Backend, rev int64){
		"ahead": func(be *backend.Backend, rev int64) {
			be.Put("key", key(rev+1), api.AppendKV(nil, &mvccpb.KeyValue{Key: []byte("extra"), CreateRevision: rev + 1, ModRevision: rev + 1, Version: 1}))
		},
		"behind": func(be *backend.Backend, rev int64) { be.Delete("key", key(rev)) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, checking)
			c.leader().put("a", "1")
			rev := c.leader().put("b", "2")
			c.agree()
			bad := c.follower()
			bad.restarted(func() {
				be, err := backend.Open(backend.Options{Path: bad.o.DBPath(), NoSync: true})
				must(t, err)
				be.Begin()
				change(be, rev)
				be.End()
				must(t, be.Close())
			})
			c.eventually("the repair", func() bool { return bad.measured("theseus_server_repairs_total") >= 1 && bad.fence.Why() == nil })
			c.agree()
			for _, m := range c.members {
				if m.Revision() != rev || m != bad && m.measured("theseus_server_repairs_total") != 0 {
					t.Errorf("%s is at revision %d, want %d, after %v repairs", m.o.Name, m.Revision(), rev, m.measured("theseus_server_repairs_total"))
				}
			}
			if alarms := c.leader().alarms.Alarms(); len(alarms) != 0 {
				t.Errorf("alarms: %v", alarms)
			}
		})
	}
}

// TestServesWithoutSpaceForSideFiles: neither the next WAL segment nor db.sums can be written.
func TestServesWithoutSpaceForSideFiles(t *testing.T) {
	var full, refused atomic.Bool
	m := newCluster(t, 1, func(_ int, o *Options) {
		o.FS = vfstest.NewFault(vfs.OS, func(op vfstest.Op, path string) error {
			segment := strings.HasSuffix(path, ".tmp") && filepath.Base(filepath.Dir(path)) == "wal"
			if !full.Load() || op != vfstest.OpWrite && op != vfstest.OpPreallocate || !segment && !strings.Contains(path, "db.sums") {
				return nil
			}
			refused.CompareAndSwap(false, segment)
			return syscall.ENOSPC
		})
	}).members[0]
	full.Store(true)
	for written := 0; written < wal.SegmentBytes/2+2<<20; written += 1 << 20 {
		m.put("big", strings.Repeat("x", 1<<20))
	}
	m.stop()
	m.start()
	m.put("a", "1")
	if got := m.get("a"); got != "1" || !refused.Load() {
		t.Errorf("a = %q; the next segment was refused: %v", got, refused.Load())
	}
}

// TestMemberListWhileBootstrapping reads the member list that peers get after each of the entries
// that add the initial members. A partial list would tell a peer that it was removed.
func TestMemberListWhileBootstrapping(t *testing.T) {
	c := &testCluster{t: t}
	m := c.member("m0")
	m.o.InitialCluster = map[string][]string{"m0": m.o.PeerURLs, "m1": c.member("m1").o.PeerURLs, "m2": c.member("m2").o.PeerURLs}
	m.opened = func(s *Server) { s.healing.Valve.Close() }
	must(t, m.tryStart())
	defer m.healing.Valve.Open()
	for index := uint64(1); index <= 3; index++ {
		m.healing.Valve.OpenTo(index)
		must(t, m.state.Applied.Wait(m.context(), index))
		if applied := len(m.members().Members()); uint64(applied) != index {
			t.Fatalf("entry %d: %d members are applied", index, applied)
		}
		if n := len(peerService{m.Server}.PeerMembers()); n != 3 {
			t.Errorf("after entry %d it lists %d of 3 members", index, n)
		}
	}
}
