package faults

import (
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// slowSync is above twice the election timeout. Two such syncs fit well into the request timeout.
const slowSync = 2200 * time.Millisecond

// TestSlowDisks: slow syncs make requests late, not failed. The cases mostly sleep, so they all run at once.
func TestSlowDisks(t *testing.T) {
	tier.Need(t, tier.Long)
	var wg sync.WaitGroup
	defer wg.Wait()
	for name, test := range map[string]func(*testing.T){
		"the only member":             slowOnlyMember,
		"the leader, with one down":   slowLeaderWithOneDown,
		"the survivors of a leader":   slowSurvivors,
		"a leader and etcd followers": slowBesideEtcd,
	} {
		wg.Go(func() { t.Run(name, test) })
	}
}

// serves checks that a member serves a put, a read and a keep-alive at the first attempt, and is ready.
func serves(t *testing.T, m *cluster.Member, lease clientv3.LeaseID) {
	t.Helper()
	cli := m.Client()
	if _, err := cli.Put(t.Context(), "key", m.Name, clientv3.WithLease(lease)); err != nil {
		t.Errorf("put at %s: %v", m.Name, err)
	}
	if r, err := cli.Get(t.Context(), "key"); err != nil || r.Count != 1 {
		t.Errorf("get at %s: %v, %v", m.Name, r, err)
	}
	if _, err := cli.KeepAliveOnce(t.Context(), lease); err != nil {
		t.Errorf("keep-alive at %s: %v", m.Name, err)
	}
	if strings.Contains(m.Log(), "disk is stalled") {
		t.Errorf("%s has reported that it is not ready", m.Name)
	}
}

func grant(t *testing.T, m *cluster.Member) clientv3.LeaseID {
	t.Helper()
	lease, err := m.Client().Grant(t.Context(), 600)
	if err != nil {
		t.Fatal(err)
	}
	return lease.ID
}

func slowOnlyMember(t *testing.T) {
	m := cluster.New(t, cluster.Options{Size: 1}).Members[0]
	lease := grant(t, m)
	delaySyncs(t, m, 3*time.Second)
	serves(t, m, lease)
}

func slowLeaderWithOneDown(t *testing.T) {
	c := cluster.New(t, cluster.Options{Size: 3})
	i := c.Leader()
	lead, follower := c.Members[i], c.Members[(i+1)%3]
	lease := grant(t, lead)
	c.Members[(i+2)%3].Kill()
	delaySyncs(t, lead, slowSync)
	serves(t, follower, lease)
	serves(t, lead, lease)
	if strings.Contains(lead.Log(), "handing over leadership") {
		t.Error("the leader has handed over to a member that needs its vote")
	}
}

func slowSurvivors(t *testing.T) {
	c := cluster.New(t, cluster.Options{Size: 3})
	i := c.Leader()
	old, first, second := c.Members[i], c.Members[(i+1)%3], c.Members[(i+2)%3]
	lease, oldID := grant(t, old), old.ID()
	delaySyncs(t, first, slowSync)
	delaySyncs(t, second, slowSync)
	old.Kill()
	awaitSuccessor(t, first, oldID)
	serves(t, first, lease)
}

// slowBesideEtcd: etcd followers respond to no heartbeat during a sync, which must not cost the leader its quorum.
func slowBesideEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	etcd := cluster.Etcd(t, "3.7")
	c := cluster.New(t, cluster.Options{Binaries: []cluster.Binary{cluster.Theseus(t), etcd, etcd}})
	makeLeader(t, c, 0)
	lead := c.Members[0]
	lease, before := grant(t, lead), term(t, lead)
	for i := range c.Members {
		delaySyncs(t, c.Members[2-i], slowSync)
	}
	for range 3 {
		serves(t, lead, lease)
	}
	if after := term(t, lead); after != before {
		t.Errorf("the term has gone from %d to %d", before, after)
	}
}
