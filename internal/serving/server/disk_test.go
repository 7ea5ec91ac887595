package server

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/api"
	"theseus/internal/serving/maintenance"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/short"
)

// faultyDisk fails or stalls the writes to some of a member's files.
type faultyDisk struct {
	fault atomic.Pointer[func(path string) error]
}

// patientCluster starts three members whose election timeout never passes: only a handover or a fast
// failover can change the leader, which is the first.
func patientCluster(t *testing.T) (*testCluster, *faultyDisk) {
	c, disk, initial := &testCluster{t: t}, &faultyDisk{}, map[string][]string{}
	for _, name := range []string{"m0", "m1", "m2"} {
		m := c.member(name)
		initial[name] = m.o.PeerURLs
		m.o.InitialCluster, m.o.NoElectionTickAdvance = initial, true
		m.o.Tick, m.o.ElectionTicks = 500*time.Millisecond, 1000
	}
	c.members[0].o.FS = vfstest.NewFault(vfs.OS, disk.inject)
	var wg sync.WaitGroup
	for _, m := range c.members {
		wg.Go(m.start)
	}
	if wg.Wait(); t.Failed() {
		t.FailNow()
	}
	first, next := c.members[0], time.Now()
	c.eventually("the first member to lead", func() bool {
		if first.transport.ActivePeers() == 2 && time.Now().After(next) {
			first.node.Campaign() // a leader ignores it
			next = time.Now().Add(200 * time.Millisecond)
		}
		return first.Leader() == first.ID()
	})
	for _, m := range c.members {
		<-m.Ready()
	}
	return c, disk
}

func (d *faultyDisk) inject(op vfstest.Op, path string) error {
	if fault := d.fault.Load(); fault != nil && op == vfstest.OpWrite {
		return (*fault)(path)
	}
	return nil
}

func (d *faultyDisk) set(file string, fault func() error) {
	fn := func(path string) error {
		if strings.Contains(path, file) {
			return fault()
		}
		return nil
	}
	d.fault.Store(&fn)
}

// replaced waits until the other members agree on a leader other than old.
func (c *testCluster) replaced(old *testMember) (others []*testMember) {
	c.t.Helper()
	for _, m := range c.members {
		if m != old {
			others = append(others, m)
		}
	}
	c.eventually("another leader", func() bool {
		lead := others[0].Leader()
		return lead != 0 && lead != old.ID() && lead == others[1].Leader()
	})
	return others
}

// TestDeadLeaderIsReplacedAtOnce: closed connections start the election, and a request that has not
// left its member waits for the result.
func TestDeadLeaderIsReplacedAtOnce(t *testing.T) {
	t.Parallel()
	c, _ := patientCluster(t)
	old, follower := c.members[0], c.members[1]
	// Until its streams are open, a leader posts its messages, and one of those could arrive after its death.
	for _, m := range c.members[1:] {
		c.eventually("entries on a stream", func() bool {
			m.put("a", "1")
			return m.transport.EntryBytes(old.ID()) > 0
		})
		m.put("a", "2")
	}
	follower.node.Hold(1000)
	done := make(chan error, 1)
	go func() {
		_, err := follower.Put(follower.context(), &pb.PutRequest{Key: []byte("held"), Value: []byte("1")}, nil)
		done <- err
	}()
	c.eventually("the request to wait", func() bool { return follower.pending.Len() > 0 })
	old.end(errors.New("killed")) // so that it stops without a handover
	_ = old.web.Close()
	old.stop()
	c.replaced(old)
	must(t, <-done)
}

// TestFullDiskHandsOver: a leader that has to stop first gives its leadership away.
func TestFullDiskHandsOver(t *testing.T) {
	t.Parallel()
	c, disk := patientCluster(t)
	old := c.members[0]
	disk.set("/wal", func() error { return syscall.ENOSPC })
	c.members[1].put("a", "1")
	c.replaced(old)[0].put("b", "2") // old's connections are still open
	<-old.Done()
	old.running = false
	_ = old.Stop(old.context())
	_ = old.web.Close()
}

// TestStalledDatabase: the leader hands over although its WAL works, and is not ready until it recovers.
func TestStalledDatabase(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	disks := map[uint64]*faultyDisk{}
	var all []*faultyDisk
	c := newCluster(t, 3, func(_ int, o *Options) {
		all = append(all, &faultyDisk{})
		o.FS, o.ElectionTicks = vfstest.NewFault(vfs.OS, all[len(all)-1].inject), 100
	})
	for i, m := range c.members {
		disks[m.ID()] = all[i]
	}
	old := c.leader()
	stalled := make(chan struct{})
	recovers := sync.OnceFunc(func() { close(stalled) })
	defer recovers()
	disks[old.ID()].set("/snap/db", func() error { <-stalled; return nil })
	ready := func() error { return old.Check(old.context(), maintenance.CheckLinearizableRead) }
	c.eventually("a write", func() bool {
		_, err := old.Put(old.context(), &pb.PutRequest{Key: []byte("a")}, nil)
		return err == nil
	})
	c.eventually("readiness to fail", func() bool { return errors.Is(ready(), api.ErrDiskStalled) })
	c.replaced(old)
	must(t, old.Check(old.context(), maintenance.CheckSerializableRead))
	old.put("b", "1") // it can still apply entries
	recovers()
	c.eventually("readiness", func() bool { return ready() == nil })
}
