package catalogue

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// gone waits until a key has gone.
func gone(t testing.TB, cli *clientv3.Client, key string) {
	t.Helper()
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		r, err := cli.Get(ctx, key)
		if err == nil && r.Count != 0 {
			err = fmt.Errorf("%s is still there", key)
		}
		return err
	}))
}

// TestBug21: a leader that had been stopped longer than a lease's time revoked it, though
// it had been kept alive with the leader of the next term.
func TestBug21(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	old := leader(t, c)
	others := c.Client((old+1)%3, (old+2)%3)
	const ttl = 3 * time.Second
	var leases []clientv3.LeaseID
	keep, stop := context.WithCancel(context.Background())
	defer stop()
	var wg sync.WaitGroup
	for i := range 20 {
		id := got[*clientv3.LeaseGrantResponse](t)(c.Client().Grant(within(t, callTime), int64(ttl/time.Second))).ID
		leases = append(leases, id)
		wg.Go(func() {
			for keep.Err() == nil {
				ctx, cancel := context.WithTimeout(keep, ttl/3) // or it waits for the stopped one
				_, _ = others.KeepAliveOnce(ctx, id)
				cancel()
				select {
				case <-time.After(200 * time.Millisecond): // what a client does
				case <-keep.Done():
				}
			}
		})
		put(t, c.Client(), fmt.Sprint("leased", i), "x", clientv3.WithLease(id))
	}
	paused := time.Now()
	c.Members[old].Pause()
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		if _, err := others.Put(ctx, "k", "x"); err != nil {
			return err
		}
		if d := time.Since(paused); d < 2*ttl {
			return fmt.Errorf("stopped for %v", d)
		}
		return nil
	}))
	c.Members[old].Resume() // its clocks say that every lease is overdue
	put(t, c.Client(old), "seen", "x")
	put(t, others, "k", "y")
	r := got[*clientv3.GetResponse](t)(others.Get(within(t, callTime), "leased", clientv3.WithPrefix()))
	if int(r.Count) != len(leases) {
		t.Errorf("%d of %d kept-alive leases live", r.Count, len(leases))
	}
	stop()
	wg.Wait()
	for i := range leases {
		gone(t, others, fmt.Sprint("leased", i))
	}
	agree(t, c)
}

// TestBug22: a lease that had been revoked was renewed, by a member that did not know yet.
func TestBug22(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	for i := range 30 {
		id := got[*clientv3.LeaseGrantResponse](t)(c.Client(i%3).Grant(within(t, callTime), 60)).ID
		got[*clientv3.LeaseRevokeResponse](t)(c.Client((i+1)%3).Revoke(within(t, callTime), id))
		for m := range c.Members {
			if r, err := c.Client(m).KeepAliveOnce(within(t, callTime), id); err != rpctypes.ErrLeaseNotFound {
				t.Fatalf("lease %x is revoked and member %d answers %v, %v", id, m, r, err)
			}
		}
	}
}

// TestBug23: each election gave every lease its whole time again, for ever.
func TestBug23(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	const ttl = 8
	id := got[*clientv3.LeaseGrantResponse](t)(c.Client().Grant(within(t, callTime), ttl)).ID
	put(t, c.Client(), "leased", "x", clientv3.WithLease(id))
	began := time.Now()
	moves := 0
	for ; time.Since(began) < 3*ttl*time.Second; moves++ { // at most two whole times, by etcd's rule
		old := leader(t, c)
		_, err := c.Members[old].Client().MoveLeader(within(t, callTime), c.Members[(old+1)%3].ID())
		if err != nil {
			continue
		}
		r, err := c.Client().Get(within(t, callTime), "leased")
		if err == nil && r.Count == 0 {
			break
		}
		select { // an election a second
		case <-time.After(time.Second):
		case <-t.Context().Done():
		}
	}
	t.Logf("%d elections, gone after %v", moves, time.Since(began))
	if moves < 3 {
		t.Fatalf("%d elections", moves)
	}
	gone(t, c.Client(), "leased")
}

// TestBug24: while authentication was on, the expiry of a lease was applied by some
// members and refused by others, in clusters of two versions.
func TestBug24(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Binaries: []cluster.Binary{
		cluster.Theseus(t), cluster.Theseus(t), cluster.Etcd(t, "3.5")}})
	cli := c.Client()
	ctx := within(t, time.Minute)
	must(t, rootUser(ctx, cli))
	root := login(t, c, "root", "root")
	for i := range 20 {
		id := got[*clientv3.LeaseGrantResponse](t)(root.Grant(ctx, 1)).ID
		put(t, root, fmt.Sprint("leased", i), "x", clientv3.WithLease(id))
	}
	for i := range 20 {
		gone(t, root, fmt.Sprint("leased", i))
	}
	got[*clientv3.AuthDisableResponse](t)(root.AuthDisable(ctx))
	agree(t, c)
}
