package interop

import (
	"context"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// fill writes enough for a member that joins to be some time behind.
func fill(t *testing.T, cli *clientv3.Client, n int) {
	t.Helper()
	ctx, cancel := within(minute)
	defer cancel()
	value := strings.Repeat("x", 2000)
	for i := range n {
		_, err := cli.Put(ctx, fmt.Sprint("fill/", i), value)
		must(t, err)
	}
}

// swap stops a member and starts another binary on its directory.
func swap(m *cluster.Member, b cluster.Binary, args ...string) {
	m.Stop()
	m.Binary = b
	m.Args = append(m.Args, args...)
	m.Start()
}

// published waits until every member has a name and client URLs.
func published(t *testing.T, c *cluster.Cluster, want int) {
	t.Helper()
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		all, err := c.Client(0).MemberList(ctx)
		if err != nil {
			return err
		}
		for _, m := range all.Members {
			if m.Name == "" || len(m.ClientURLs) == 0 {
				return fmt.Errorf("member %x is not published", m.ID)
			}
		}
		if len(all.Members) != want {
			return fmt.Errorf("%d members", len(all.Members))
		}
		return nil
	}))
}

// TestOldMemberOutlivesJoin: a cluster of one etcd 3.4 grows by another one and, once its
// first member is Theseus, by a Theseus that has all of the log before it: what that one
// proposes, the etcd 3.4 that it has not heard of yet can apply.
func TestOldMemberOutlivesJoin(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	etcd, ours := cluster.Etcd(t, "3.4"), cluster.Theseus(t)
	c := cluster.New(t, cluster.Options{Binaries: []cluster.Binary{etcd}})
	fill(t, c.Client(0), 3000)
	c.Join(etcd, false).WaitHealthy()
	swap(c.Members[0], ours)
	c.WaitHealthy()
	c.Join(ours, false).WaitHealthy()
	published(t, c, 3)
	alive(t, c)
	for _, m := range c.Members { // and at each start again
		m.Stop()
		m.Start()
		c.WaitHealthy()
		published(t, c, 3)
		alive(t, c)
	}
	sameEverywhere(t, c)
}

// TestOldMemberOutlivesRestart: a member of etcd 3.4 was removed and is back as a new one;
// another member restarts as Theseus from a snapshot that is older than that.
func TestOldMemberOutlivesRestart(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	etcd, ours := cluster.Etcd(t, "3.4"), cluster.Theseus(t)
	c := cluster.New(t, cluster.Options{Binaries: []cluster.Binary{ours, etcd, etcd}, Args: []string{"--snapshot-count", "500"}})
	lead(t, c, true)
	ctx, cancel := within(minute)
	defer cancel()
	gone := c.Members[2].ID()
	must(t, cluster.Change(t, func(ctx context.Context) error {
		_, err := c.Client(0).MemberRemove(ctx, gone)
		return err
	}))
	must(t, c.Members[2].WaitExit())
	c.Members = c.Members[:2]
	for i := range 1200 {
		_, err := c.Client(0).Put(ctx, "k", fmt.Sprint(i))
		must(t, err)
	}
	c.Join(etcd, false).WaitHealthy()
	swap(c.Members[1], ours)
	c.WaitHealthy()
	published(t, c, 3)
	alive(t, c)
	sameEverywhere(t, c)
}

// TestOldMemberJoinsAfterDowngrade: a cluster of Theseus was founded at 3.7, so its log
// begins with what 3.4 cannot apply. Lowered to 3.4, it takes a new and empty 3.4 in.
func TestOldMemberJoinsAfterDowngrade(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	etcd := cluster.Etcd(t, "3.4")
	c := cluster.New(t, cluster.Options{Size: 2})
	waitVersions(t, c, "3.7")
	fill(t, c.Client(0), 50)
	lower(t, c, c.Client(), "3.4")
	c.Join(etcd, false).WaitHealthy()
	published(t, c, 3)
	alive(t, c)
	sameEverywhere(t, c)
}
