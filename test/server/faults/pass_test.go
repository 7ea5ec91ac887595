package faults

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"theseus/internal/etcd/api"
	"theseus/test/harness/cluster"
	"theseus/test/harness/history"
	"theseus/test/harness/tier"
)

// TestOnePass replaces the members of a real cluster by Theseus one by one, on
// their data directories, under load from a client with all endpoints. Nothing may
// be lost or reordered, watchers miss nothing, and the cluster ends on the newest
// version, however old it was.
func TestOnePass(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, minor := range []string{"3.1", "3.2", "3.3", "3.4", "3.5", "3.6", "3.7"} {
		if !tier.Runs(tier.Long) && minor != "3.1" && minor != "3.4" {
			continue // etcd from 3.5 on takes 8 s to stop
		}
		t.Run(minor, func(t *testing.T) {
			c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, minor)})
			ours := cluster.Theseus(t)
			l := &load{rec: history.NewRecorder(), keys: 5, stop: make(chan struct{}), pause: 2 * time.Millisecond, trace: &trace{}}
			l.trace.begin("before")
			go l.trace.watchClock(l.stop)
			const clients = 8
			for i := range clients {
				l.start(i, 1, tracedClient(t, c))
			}
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			watchers := startWatchers(ctx, c)
			l.progress(t, 50)
			for n, i := range followersFirst(c) {
				m := c.Members[i]
				giveWay(t, c, l.trace, i)
				l.trace.begin("%s: stopping %s", m.Name, minor)
				took := m.Stop()
				l.trace.begin("%s: starting theseus", m.Name)
				m.Binary = ours
				m.Start()
				m.WaitHealthy()
				l.trace.begin("%s: replaced", m.Name)
				t.Logf("%s stopped in %s, replaced; leader is now m%d", m.Name, took.Round(time.Millisecond), c.Leader()+1)
				l.trace.waitFor(t, m.Name, clients)
				if n < 2 && !strings.Contains(version(t, m), `"etcdcluster":"`+minor) {
					t.Errorf("the cluster version moved before the last member: %s", version(t, m))
				}
			}
			l.trace.begin("raising the version")
			newest(t, c)
			l.progress(t, 50)
			l.end()
			last := catchUp(t, c)
			streams := watchers.collect(t, last, cancel)
			t.Logf("%d calls answered, %d without an answer, last revision %d", l.done.Load(), l.unknown.Load(), last)
			l.trace.show(t)
			l.trace.judge(t)
			if err := l.rec.Linearizable(time.Minute); err != nil {
				t.Error(err)
			}
			if err := history.CheckWatch(streams, l.rec.Acknowledged()); err != nil {
				t.Error(err)
			}
			sameHash(t, c, last)
		})
	}
}

func version(t *testing.T, m *cluster.Member) string {
	t.Helper()
	v, err := m.HTTP("/version")
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// newest waits until every member says that the cluster is at the newest version
// and has its storage there.
func newest(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	err := cluster.Eventually(t, func(context.Context) error {
		for _, m := range c.Members {
			if v := version(t, m); !strings.Contains(v, `"etcdcluster":"3.7.0","storage":"3.7.0"`) {
				return fmt.Errorf("%s: %s", m.Name, v)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// followersFirst is the order in which an operator goes: the leader last.
func followersFirst(c *cluster.Cluster) []int {
	lead := c.Leader()
	return []int{(lead + 1) % 3, (lead + 2) % 3, lead}
}

// giveWay has the member, if it leads, hand its leadership to one that is replaced,
// after the others were told to keep proposals back meanwhile. Before 3.3 nobody can ask
// for that: such a leader hands over by itself when it is stopped.
func giveWay(t *testing.T, c *cluster.Cluster, tr *trace, i int) {
	t.Helper()
	if c.Members[i].Binary.Minor() < 3 {
		if c.Leader() == i {
			tr.mute = c.Members[i].Name
		}
		return
	}
	to := c.Members[(i+1)%3]
	err := cluster.Eventually(t, func(ctx context.Context) error {
		now := c.Leader()
		if now != i {
			return nil
		}
		tr.begin("%s: moving the leadership to %s", c.Members[i].Name, to.Name)
		ahead := metadata.AppendToOutgoingContext(ctx, api.TransferAhead, "1")
		for j, m := range c.Members {
			if j == i || !m.Binary.Ours() {
				continue
			}
			if _, err := c.Client(j).MoveLeader(ahead, to.ID()); err == nil {
				t.Errorf("%s moves the leadership of another member", m.Name)
			}
		}
		if _, err := c.Client(now).MoveLeader(ctx, to.ID()); err != nil {
			return err
		}
		return fmt.Errorf("%s still leads", c.Members[i].Name)
	})
	if err != nil {
		t.Fatal(err)
	}
}
