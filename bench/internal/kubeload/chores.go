package kubeload

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"theseus/internal/wait"
)

const (
	pageKeys = 500
	// An API server shares a lease among the events of a minute, up to a thousand.
	leaseEvery  = time.Minute
	leaseEvents = 1000
)

// startChores runs the periodic requests until stop is called. stop waits for those that are under way.
func (l *Load) startChores(ctx context.Context, rate int) (stop func()) {
	ticking, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	every := func(interval time.Duration, chore func(context.Context) error) {
		all.Go(func() {
			for range wait.Every(ticking, interval, nil) {
				bounded, done := context.WithTimeout(ctx, time.Minute)
				l.fail(chore(bounded))
				done()
			}
		})
	}
	every(time.Second, l.requestProgress)
	every(l.o.CompactEvery, l.compactor())
	if l.o.Pods > 0 {
		every(min(leaseEvery, 10*leaseEvents*time.Second/time.Duration(rate)), l.grantLease)
		every(l.o.ListEvery, l.lister())
	}
	return func() {
		cancel()
		all.Wait()
	}
}

func (l *Load) latest() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.revision
}

func (l *Load) grantLease(ctx context.Context) error {
	grant := &pb.LeaseGrantRequest{TTL: int64((l.o.CompactEvery + leaseEvery).Seconds())}
	return l.conns[0].invoke(ctx, pb.Lease_LeaseGrant_FullMethodName, grant, func(m []byte) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.lease = integer(m, grantID)
	})
}

// compactor returns a chore that compacts up to the revision of its previous call.
func (l *Load) compactor() func(context.Context) error {
	earlier := l.latest()
	return func(ctx context.Context) error {
		compact := &pb.CompactionRequest{Revision: earlier}
		if earlier = l.latest(); earlier == compact.Revision {
			return nil
		}
		return l.conns[0].invoke(ctx, pb.KV_Compact_FullMethodName, compact, func([]byte) {})
	}
}

// lister returns a chore that reads the keys of all pods and then the pods, at one member after another. Every other
// list is a RangeStream, where the server has that.
func (l *Load) lister() func(context.Context) error {
	turn := 0
	return func(ctx context.Context) error {
		turn++
		c, all := l.conns[turn%len(l.conns)], &pb.RangeRequest{Key: l.pods.key(0), RangeEnd: l.pods.end(), KeysOnly: true}
		if err := readKeys(ctx, c, pb.KV_Range_FullMethodName, all, l.o.Pods); err != nil {
			return err
		}
		began, paged := time.Now(), turn%2 == 1
		var err error
		if all.KeysOnly = false; !paged {
			err = readKeys(ctx, c, pb.KV_RangeStream_FullMethodName, all, l.o.Pods)
		}
		if paged || status.Code(err) == codes.Unimplemented {
			err = l.listPages(ctx, c)
		}
		if status.Code(err) == codes.OutOfRange { // a compaction has overtaken it
			return nil
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.result.Lists = append(l.result.Lists, time.Since(began))
		return err
	}
}

func (l *Load) listPages(ctx context.Context, c *conn) error {
	page := &pb.RangeRequest{RangeEnd: l.pods.end(), Limit: pageKeys, Revision: l.latest()}
	for from := 0; from < l.o.Pods; from += pageKeys {
		page.Key = l.pods.key(from)
		if err := readKeys(ctx, c, pb.KV_Range_FullMethodName, page, min(pageKeys, l.o.Pods-from)); err != nil {
			return err
		}
	}
	return nil
}

func readKeys(ctx context.Context, c *conn, method string, q *pb.RangeRequest, want int) error {
	var got atomic.Int64
	err := c.invoke(ctx, method, q, func(m []byte) {
		if method == pb.KV_RangeStream_FullMethodName {
			m = first(m, streamRange)
		}
		got.Add(int64(count(m, rangeKVs)))
	})
	return expectKeys("list the pods", int(got.Load()), want, err)
}
