package rpc

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"theseus/internal/etcd/electionpb"
	"theseus/internal/etcd/lockpb"
	"theseus/internal/serving/server"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
	quick "theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// contest is one lock or election on a member whose log can be frozen.
type contest struct {
	*member
	ctx  context.Context
	c    *clientv3.Client
	take func(ctx context.Context, lease int64) error
	disk sync.RWMutex // writes of the log wait while it is locked
}

func eachContest(t *testing.T, test func(*testing.T, *contest)) {
	t.Parallel()
	for kind, take := range map[string]func(context.Context, *grpc.ClientConn, int64) error{
		"lock": func(ctx context.Context, cc *grpc.ClientConn, lease int64) error {
			return second(lockpb.NewLockClient(cc).Lock(ctx, &lockpb.LockRequest{Name: []byte("k"), Lease: lease}))
		},
		"campaign": func(ctx context.Context, cc *grpc.ClientConn, lease int64) error {
			return second(electionpb.NewElectionClient(cc).Campaign(ctx, &electionpb.CampaignRequest{Name: []byte("k"), Lease: lease}))
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			x := &contest{ctx: short10(t)}
			x.member = newMember(t, func(so *server.Options, _ *Options) {
				so.BcryptCost = 4
				so.FS = vfstest.NewFault(vfs.OS, func(op vfstest.Op, path string) error {
					if op == vfstest.OpWrite && strings.Contains(path, "/member/wal") {
						x.disk.RLock()
						defer x.disk.RUnlock()
					}
					return nil
				})
			})
			cc := x.conn()
			x.c, x.take = x.client(), func(ctx context.Context, lease int64) error { return take(ctx, cc, lease) }
			test(t, x)
		})
	}
}

func (x *contest) lease() int64 {
	l, err := x.c.Grant(x.ctx, 600)
	if err != nil {
		x.t.Fatal(err)
	}
	return int64(l.ID)
}

// start makes a call, and returns once the member runs so many calls.
func (x *contest) start(t *testing.T, lease int64, running int) (result <-chan error, cancel func()) {
	ctx, cancel := context.WithCancel(x.ctx)
	done := make(chan error, 1)
	go func() { done <- x.take(ctx, lease) }()
	waitFor(t, func() bool { waiting, _ := x.work(); return waiting == running })
	return done, cancel
}

func (x *contest) work() (waiting, cleanups int) {
	c := x.front.claims
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, use := range c.keys {
		waiting += use.waiting
	}
	return waiting, c.cleanups
}

// settled waits until only so many calls run and no clean-up does, and then checks whose keys exist.
func (x *contest) settled(t *testing.T, running int, leases ...int64) {
	t.Helper()
	waitFor(t, func() bool { waiting, cleanups := x.work(); return waiting == running && cleanups == 0 })
	r, err := x.c.Get(x.ctx, "k/", clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	noError(t, err)
	var got []int64
	for _, kv := range r.Kvs {
		got = append(got, kv.Lease)
	}
	if fmt.Sprint(got) != fmt.Sprint(leases) {
		t.Fatalf("the queue has the leases %v, want %v", got, leases)
	}
}

// written waits until the lease's key has been written so many times.
func (x *contest) written(t *testing.T, lease, times int64) {
	waitFor(t, func() bool {
		r, err := x.c.Get(x.ctx, fmt.Sprintf("k/%x", lease))
		return err == nil && len(r.Kvs) == 1 && r.Kvs[0].Version == times
	})
}

func TestFailedCallIsAppliedLater(t *testing.T) {
	tier.Need(t, tier.Long)
	quick.SkipSlow(t)
	eachContest(t, func(t *testing.T, x *contest) {
		lease, before := x.lease(), x.srv.Revision()
		for x.srv.Revision() == before { // a proposal that waits behind another write is dropped instead
			x.disk.Lock()
			err := x.take(x.ctx, lease)
			x.disk.Unlock()
			if err == nil {
				t.Fatal("the call succeeded without a disk")
			}
			x.settled(t, 0)
		}
	})
}

func TestRetryKeepsItsLock(t *testing.T) {
	eachContest(t, func(t *testing.T, x *contest) {
		lease := x.lease()
		x.disk.Lock()
		_, cancel := x.start(t, lease, 1)
		cancel()
		waitFor(t, func() bool { waiting, _ := x.work(); return waiting == 0 })
		retry, _ := x.start(t, lease, 1)
		x.disk.Unlock()
		noError(t, <-retry)
		x.settled(t, 0, lease)

		// A further call fails, but the lock was held before it.
		x.disk.Lock()
		_, cancel = x.start(t, lease, 1)
		cancel()
		waitFor(t, func() bool { waiting, _ := x.work(); return waiting == 0 })
		x.disk.Unlock()
		x.settled(t, 0, lease)
	})
}

// TestLateCleanupSparesRetry runs a clean-up after the retry has returned, as a member does that was cut off.
func TestLateCleanupSparesRetry(t *testing.T) {
	eachContest(t, func(t *testing.T, x *contest) {
		holder, lease := x.lease(), x.lease()
		noError(t, x.take(x.ctx, holder))
		_, cancel := x.start(t, lease, 1)
		x.written(t, lease, 1)
		for range cleanupWriters {
			x.front.claims.writers <- struct{}{}
		}
		cancel()
		waitFor(t, func() bool { _, cleanups := x.work(); return cleanups == 1 })
		err := second(x.c.Revoke(x.ctx, clientv3.LeaseID(holder)))
		retried := x.take(x.ctx, lease)
		for range cleanupWriters {
			<-x.front.claims.writers
		}
		noError(t, err, retried)
		x.settled(t, 0, lease)
	})
}

func TestCallsShareAKey(t *testing.T) {
	eachContest(t, func(t *testing.T, x *contest) {
		holder, lease := x.lease(), x.lease()
		noError(t, x.take(x.ctx, holder))
		both := func() (first <-chan error, cancelFirst func()) {
			first, cancelFirst = x.start(t, lease, 1)
			x.written(t, lease, 1)
			_, cancelSecond := x.start(t, lease, 2)
			x.written(t, lease, 2)
			cancelSecond()
			x.settled(t, 1, holder, lease)
			return first, cancelFirst
		}
		_, cancel := both()
		cancel()
		x.settled(t, 0, holder)
		first, _ := both()
		noError(t, second(x.c.Revoke(x.ctx, clientv3.LeaseID(holder))), <-first)
		x.settled(t, 0, lease)
	})
}

func TestCleanupNeedsNoPermission(t *testing.T) {
	eachContest(t, func(t *testing.T, x *contest) {
		holder, lease, c, ctx := x.lease(), x.lease(), x.c, x.ctx
		noError(t, x.take(ctx, holder))
		result, _ := x.start(t, lease, 1)
		x.written(t, lease, 1)
		noError(t, second(c.RoleAdd(ctx, "root")), second(c.UserAdd(ctx, "root", "pw")),
			second(c.UserGrantRole(ctx, "root", "root")), second(c.AuthEnable(ctx)))
		if <-result == nil {
			t.Fatal("the call outlived its permission")
		}
		x.c = x.as("root")
		x.settled(t, 0, holder)
	})
}

func TestStoppingMemberCleansUp(t *testing.T) {
	eachContest(t, func(t *testing.T, x *contest) {
		holder := x.lease()
		noError(t, x.take(x.ctx, holder))
		withLease, _ := x.start(t, x.lease(), 1)
		without, _ := x.start(t, 0, 2)
		queued(t, x.c, "k/", 3)
		x.front.EndStreams()
		checkStatus(t, <-withLease, codes.Unavailable, "etcdserver: server stopped")
		checkStatus(t, <-without, codes.Unavailable, "etcdserver: server stopped")
		x.settled(t, 0, holder)
		if all, err := x.c.Leases(x.ctx); err != nil || len(all.Leases) != 2 {
			t.Errorf("the lease that the server made is left: %v, %v", all, err)
		}
	})
}

func TestCleanupsAreBounded(t *testing.T) {
	eachContest(t, func(t *testing.T, x *contest) {
		for range maxCleanups {
			x.front.claims.begin("other")
			x.front.claims.fail("other")
		}
		checkStatus(t, x.take(x.ctx, 0), codes.Unknown, "etcdserver: too many requests")
		x.front.claims.finish("other")
		noError(t, x.take(x.ctx, 0))
	})
}

// TestAbandonFollowsFailedRetries: a key that only failed calls have written is deleted, although it leads the queue.
func TestAbandonFollowsFailedRetries(t *testing.T) {
	for created, want := range map[int64]int64{5: 7, 4: 4} {
		c := newClaims()
		c.begin("k")
		c.begin("k")
		c.fail("k")
		if rev := c.abandon("k", []claim{{rev: created, unheld: true}}); rev != 0 {
			t.Errorf("deletes at revision %d while a call waits", rev)
		}
		c.fail("k")
		if rev := c.abandon("k", []claim{{rev: 7, prev: 5}}); rev != want {
			t.Errorf("created at revision %d: deletes at %d, want %d", created, rev, want)
		}
	}
}
