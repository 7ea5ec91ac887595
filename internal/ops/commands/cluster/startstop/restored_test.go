package startstop

import (
	"testing"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/judge/safety"
)

func TestStartAfterARestore(t *testing.T) {
	stoppedAt := time.Unix(1000, 0)
	for _, c := range []struct {
		data, want string // for each member: untouched, copied, or restored after or before the stop
		revision   int64
	}{
		{"aaa", "m1 m2 m3", 0},
		{"bbb", "m1 m2 m3", 0},
		{"aau", "m1 m2", 0},
		{"auu", "m2 m3", 7},
		{"sss", "m1 m2 m3", 0}, // restored, and started by hand since
		{"ccc", "m1 m2 m3", 7},
	} {
		all := membersOf("ddd")
		judge := judgeOf("ddd", nil)
		judge.Last.Revision = 7
		for i, kind := range c.data {
			stopped := safety.Expected{Name: all[i].Name, State: safety.Stopped, Written: stoppedAt, RestoreTerm: 5000}
			judge.Last.Expect(stopped)
			all[i].Usage.RestoreTerm = map[rune]uint64{'u': 5000, 'c': 5000, 's': 6000}[kind]
			all[i].Usage.Restored = kind == 'a' || kind == 'b'
			later := map[rune]time.Duration{'a': time.Hour, 'b': -time.Minute, 'c': time.Hour, 's': time.Hour}
			all[i].Usage.Written = stoppedAt.Add(later[kind])
			if err := judge.MayOn(safety.Continue, all[i]); err != nil {
				t.Errorf("%s: %v", c.data, err)
			}
		}
		p, err := planStart(&frame.Env{Inventory: env.Inventory, Last: judge.Last}, judge, all)
		if got := outcome(p, err); got != c.want || p.Result.Revision != c.revision {
			t.Errorf("%+v: got %q and revision %d", c, got, p.Result.Revision)
		}
	}
}

func TestLogsAreReadUnlessAServingClusterWasStopped(t *testing.T) {
	for _, c := range []struct {
		views []facts.Member
		later time.Duration
		want  bool
	}{{servedBy("m1", "m1"), 0, true}, {servedBy("m1", "m1"), time.Hour, false}, {nil, 0, false}} {
		for i := range c.views {
			c.views[i].ClusterID = 9
		}
		stop, err := planStop(env, judgeOf("u", c.views), membersOf("u"), false)
		if err != nil {
			t.Fatal(err)
		}
		all, stoppedAt := membersOf("d"), time.Unix(1000, 0)
		stop.Result.Members[0].Written, all[0].Usage.Written = stoppedAt, stoppedAt.Add(c.later)
		if got := (sinceStop{stop.Result, all}).intact(); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
