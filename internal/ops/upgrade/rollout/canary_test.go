package rollout

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// TestCanary_stalled tells a gap once, and none for clusters that cannot be moved
// without one.
func TestCanary_stalled(t *testing.T) {
	inv := &inventory.Inventory{Members: make([]inventory.Member, 3)}
	c := &canary{inv: inv, worst: 3 * time.Second}
	if got := c.stalled(2 * time.Second); got != "3s" {
		t.Errorf("told %q", got)
	}
	if got := c.stalled(2 * time.Second); got != "" {
		t.Errorf("told again: %q", got)
	}
	c.worst, inv.Members = 3*time.Second, inv.Members[:1]
	if got := c.stalled(2 * time.Second); got != "" {
		t.Errorf("told of one member: %q", got)
	}
	var none *canary
	if none.stalled(0) != "" || none.now() != "" || none.result() != (Felt{}) {
		t.Error("no canary measures nothing")
	}
}

// leaderless never answers a write.
type leaderless struct{ clientv3.KV }

func (leaderless) Put(ctx context.Context, _, _ string, _ ...clientv3.OpOption) (*clientv3.PutResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestCanaryCountsAGapThatNeverCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var running, starting canary
		running.write(ctx, &clientv3.Client{KV: leaderless{}}, "key", 0)
		starting.countFirst(begin, ctx.Err())
		for _, felt := range []Felt{running.result(), starting.result()} {
			if felt.LongestGap < 10 || felt.Failed == 0 {
				t.Errorf("after 10 s without a write: %+v", felt)
			}
		}
	})
}

func TestCanaryReplacesALostLease(t *testing.T) {
	short.SkipExternal(t)
	cli := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")}).Client()
	lease, err := cli.Grant(t.Context(), 60)
	if err == nil {
		_, err = cli.Revoke(t.Context(), lease.ID)
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	c := &canary{cancel: cancel}
	c.wg.Go(func() { c.keep(ctx, cli, lease.ID) })
	err = cluster.Eventually(t, func(ctx context.Context) error {
		_, err := cli.Put(ctx, "key", "value", clientv3.WithLease(lease.ID))
		return err
	})
	c.end()
	if lost := c.result().LeasesLost; err != nil || lost != 1 {
		t.Errorf("%d leases lost, want 1; the write after that: %v", lost, err)
	}
}
