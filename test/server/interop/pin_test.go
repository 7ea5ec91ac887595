package interop

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	pins "theseus/internal/etcd/version"
	"theseus/internal/ops/client/connect"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestPinSurvivesLeaseCleanUp revokes every listed lease at etcd and at Theseus, and the pin's
// lease by its id. Only the explicit request ends the pin, at a member of either kind.
func TestPinSurvivesLeaseCleanUp(t *testing.T) {
	t.Parallel()
	etcd, ours := cluster.Etcd(t, "3.4"), cluster.Theseus(t)
	c := cluster.New(t, cluster.Options{Size: 3, Binary: etcd})
	ctx, cancel := within(5 * time.Minute)
	defer cancel()
	open := pins.HoldTTL(time.Now(), 0)
	grantPin(t, c.Members[1], open)
	replace(t, c.Members[0], ours)

	if n := revokeListed(t, c.Members[0]); n != 0 {
		t.Errorf("Theseus lists %d leases, want none", n)
	}
	if n := revokeListed(t, c.Members[1]); n != 1 {
		t.Fatalf("etcd lists %d leases, want the pin's", n)
	}
	awaitPin(t, c, func(ttl int64) bool { return ttl == open })

	_, err := connect.EndPin(ctx, clientv3.RetryLeaseClient(c.Members[1].Client()))
	must(t, err)
	// Had Theseus restored the pin, this grant would fail, or the wrong TTL would be seen below.
	c.Members[0].WaitHealthy()
	grantPin(t, c.Members[1], 3600)
	revokeListed(t, c.Members[2])
	awaitPin(t, c, func(ttl int64) bool { return ttl > 3000 && ttl <= 3600 })

	replace(t, c.Members[1], ours)
	replace(t, c.Members[2], ours)
	revokeListed(t, c.Members[0])
	replace(t, c.Members[2], etcd) // it starts only while the cluster version is 3.4
	cli := c.Members[0].Client()
	if _, err := cli.Revoke(ctx, pins.HoldLease); err == nil || errors.Is(err, rpctypes.ErrLeaseNotFound) {
		t.Fatalf("revoking the pin's lease by its id, while etcd lists it: %v", err)
	}
	replace(t, c.Members[2], ours)
	_, err = cli.Revoke(ctx, pins.HoldLease)
	must(t, err)
	awaitClusterVersion(t, c.Members[0], "3.7.0")
}

// TestTimedPinExpires lets the pin run out at a Theseus that was started after the grant.
func TestTimedPinExpires(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	ours := cluster.Theseus(t)
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4")})
	grantPin(t, c.Members[0], 4)
	replace(t, c.Members[0], ours)
	awaitClusterVersion(t, c.Members[0], "3.7.0")
}

func grantPin(t *testing.T, m *cluster.Member, ttl int64) {
	t.Helper()
	ctx, cancel := within(time.Minute)
	defer cancel()
	_, err := clientv3.RetryLeaseClient(m.Client()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: pins.HoldLease, TTL: ttl})
	must(t, err)
}

// revokeListed does what a clean-up script does, and returns how many leases it found.
func revokeListed(t *testing.T, m *cluster.Member) int {
	t.Helper()
	ctx, cancel := within(time.Minute)
	defer cancel()
	cli := m.Client()
	_, err := cli.Get(ctx, "x") // etcd lists leases without catching up first
	must(t, err)
	list, err := cli.Leases(ctx)
	must(t, err)
	for _, l := range list.Leases {
		_, err := cli.Revoke(ctx, l.ID)
		must(t, err)
	}
	return len(list.Leases)
}

// awaitPin waits until the etcd member m2 has the pin's lease, with a granted TTL that fits.
func awaitPin(t *testing.T, c *cluster.Cluster, fits func(ttl int64) bool) {
	t.Helper()
	cli := c.Members[1].Client()
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		if _, err := cli.Get(ctx, "x"); err != nil {
			return err
		}
		list, err := cli.Leases(ctx)
		if err != nil || len(list.Leases) != 1 {
			return errors.Join(errors.New("the pin's lease is not listed"), err)
		}
		l, err := cli.TimeToLive(ctx, pins.HoldLease)
		if err == nil && !fits(l.GrantedTTL) {
			err = fmt.Errorf("the pin's TTL is %d", l.GrantedTTL)
		}
		return err
	}))
}

func awaitClusterVersion(t *testing.T, m *cluster.Member, want string) {
	t.Helper()
	must(t, cluster.Eventually(t, func(context.Context) error {
		v, err := versionsOf(m)
		if err == nil && v.EtcdCluster != want {
			err = fmt.Errorf("the cluster version is %s, want %s", v.EtcdCluster, want)
		}
		return err
	}))
}
