package clusterops

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// setPriority restarts a member with a leader priority.
func (m *Member) setPriority(priority int) {
	m.Stop()
	m.Spec.Command = append(slices.Clone(m.Spec.Command), "--leader-priority="+strconv.Itoa(priority))
	m.c.WriteInventory()
	m.Start()
}

// writeUntilLedBy writes at one member until another leads. No write may fail.
func (c *Cluster) writeUntilLedBy(leader, at *Member) {
	c.t.Helper()
	client, id := c.Client(at), leader.ID()
	c.must(cluster.Eventually(c.t, func(ctx context.Context) error {
		_, err := client.Put(ctx, "key", "value")
		c.must(err)
		status, err := client.Status(ctx, at.ClientURL())
		if err == nil && status.Leader != id {
			err = fmt.Errorf("the leader is %x, not %s", status.Leader, leader.Name)
		}
		return err
	}))
}

// TestLeaderPriority has two voters at the main site, and one with priority 0 at the other.
func TestLeaderPriority(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Size: 2, Link: NewLink(betweenSites)})
	m1, m2, far := c.Member("m1"), c.Member("m2"), c.Define("s1")
	far.Spec.Command = append(far.Spec.Command, "--leader-priority=0")
	c.WriteInventory()
	c.MustRun("add", "s1", "--yes")
	m1.setPriority(5)
	load := c.Load()
	c.writeUntilLedBy(m1, m2)

	_, err := c.Client(m1).MoveLeader(t.Context(), far.ID())
	c.must(err)
	c.writeUntilLedBy(m2, far) // not m1, which an operator may be about to stop

	c.MustRun("restart", "--yes")
	c.writeUntilLedBy(m1, far)
	m1.Kill()
	m1.Start()
	c.Healthy("m1", "m2", "s1")
	c.writeUntilLedBy(m1, m2)
	load.Verify()
}

// TestLeaderPriorityBesideEtcd has a member with priority 0 give the leadership to etcd, which ignores the reports.
func TestLeaderPriorityBesideEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	setups := []setup{{name: "3.4", etcd: "3.4", tier: tier.Long}, {name: "3.7", etcd: "3.7", tier: tier.Long}}
	forEach(t, setups, func(t *testing.T, o Options) {
		o.Size = 2
		c := New(t, o)
		m3, theseus := c.Define("m3"), cluster.Theseus(t)
		flags := m3.Spec.Command[1+len(o.Binary.Args):]
		m3.Spec.Command = slices.Concat([]string{theseus.Path}, theseus.Args, flags, []string{"--leader-priority=0"})
		c.WriteInventory()
		c.MustRun("add", "m3", "--yes")
		old, other := c.Leader(), c.Member("m1")
		if other == old {
			other = c.Member("m2")
		}
		_, err := c.Client(old).MoveLeader(t.Context(), m3.ID())
		c.must(err)
		c.Healthy(three...)
		c.writeUntilLedBy(other, m3)
		c.Healthy(three...)
	})
}
