package faults

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/history"
	"theseus/test/harness/tier"
)

// TestFailover runs its clusters side by side, because they mostly wait. In each list, the first member
// is made the leader before each fault.
func TestFailover(t *testing.T) {
	tier.Need(t, tier.Long)
	mixes := []string{"theseus theseus theseus", "theseus theseus 3.5", "theseus 3.7 3.7"}
	if tier.Runs(tier.Long) {
		mixes = append(mixes, "theseus 3.5 3.5", "theseus theseus 3.7", "3.5 theseus theseus", "3.7 theseus theseus", "theseus 3.4 3.4",
			"theseus theseus theseus theseus theseus")
	}
	var wg sync.WaitGroup
	slots := make(chan struct{}, 3)
	wg.Go(func() { t.Run("stalled leader", stalledLeader) })
	for _, mix := range mixes {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			t.Run(mix, func(t *testing.T) { failoverHistory(t, strings.Fields(mix)) })
		})
	}
	wg.Wait()
}

// failoverHistory kills and freezes a leader, and stalls and slows its disk. What the clients see must be
// linearizable, no write may take effect twice, and a lease that is kept alive must survive.
func failoverHistory(t *testing.T, programs []string) {
	var binaries []cluster.Binary
	for _, name := range programs {
		if name == "theseus" {
			binaries = append(binaries, cluster.Theseus(t))
		} else {
			binaries = append(binaries, cluster.Etcd(t, name))
		}
	}
	c := cluster.New(t, cluster.Options{Binaries: binaries})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	victim, witness := c.Members[0], c.Client(1)
	id := victim.ID()
	lease, err := witness.Grant(ctx, 20)
	if err == nil {
		_, err = witness.KeepAlive(ctx, lease.ID)
	}
	if err != nil {
		t.Fatal(err)
	}
	l, watchers := startLoad(t, c), startWatchers(ctx, c)
	faults := []func() (end func()){
		func() func() { victim.Kill(); return victim.Start },
		func() func() { victim.Pause(); return victim.Resume },
	}
	if victim.Binary.Ours() {
		faults = append(faults, func() func() { return delaySyncs(t, victim, stalled) })
		if binaries[2].Ours() || tier.Runs(tier.Long) {
			faults = append(faults, func() func() { return delaySyncs(t, victim, 500*time.Millisecond) })
		}
	}
	for _, begin := range faults {
		makeLeader(t, c, 0)
		l.progress(t, 20)
		end := begin()
		awaitSuccessor(t, c.Members[1], id)
		l.progress(t, 20)
		end()
		victim.WaitHealthy()
	}
	l.end()
	last := catchUp(t, c)
	eventually(t, func(ctx context.Context) error {
		r, err := witness.TimeToLive(ctx, lease.ID)
		if err == nil && r.TTL < 0 {
			t.Error("a lease that was kept alive has expired")
		}
		return err
	})
	streams := watchers.collect(t, last, cancel)
	t.Logf("%d calls answered, %d without an answer, last revision %d", l.done.Load(), l.unknown.Load(), last)
	if err := errors.Join(l.rec.Linearizable(time.Minute), history.CheckWatch(streams, l.rec.Acknowledged())); err != nil {
		t.Error(err)
	}
	writtenOnce(t, c, last)
	sameHash(t, c, last)
}

// writtenOnce checks that no put of the load, each of which has its own value, was applied twice.
func writtenOnce(t *testing.T, c *cluster.Cluster, last int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	seen := map[string]bool{}
	for r := range c.Client(0).Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithRev(1)) {
		for _, e := range r.Events {
			value := string(e.Kv.Value)
			if strings.HasPrefix(value, "c") && seen[value] {
				t.Errorf("put %s was applied again at revision %d", value, e.Kv.ModRevision)
			}
			if seen[value] = true; e.Kv.ModRevision >= last {
				return
			}
		}
	}
	t.Errorf("the history ends before revision %d", last)
}

// startLoad starts two clients at each member. They stop with the test at the latest.
func startLoad(t *testing.T, c *cluster.Cluster) *load {
	s := seed(t)
	t.Logf("THESEUS_SEED=%d", s)
	l := &load{rec: history.NewRecorder(), keys: 20, stop: make(chan struct{}), pause: 25 * time.Millisecond}
	for i := range 2 * len(c.Members) {
		l.start(i, s, c.Client(i%len(c.Members)))
	}
	t.Cleanup(func() {
		select {
		case <-l.stop:
		default:
			l.end()
		}
	})
	return l
}

func makeLeader(t *testing.T, c *cluster.Cluster, i int) {
	t.Helper()
	id := c.Members[i].ID()
	eventually(t, func(ctx context.Context) (err error) {
		if lead := c.Leader(); lead != i {
			_, err = c.Members[lead].Client().MoveLeader(ctx, id)
		}
		return err
	})
}

func term(t *testing.T, m *cluster.Member) (term uint64) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		st, err := m.Status(ctx)
		term = st.GetRaftTerm()
		return err
	})
	return term
}
