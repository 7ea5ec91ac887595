package health

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/storage/storehash"
)

func TestNewWritesDoNotHideALowerRevision(t *testing.T) {
	want := safety.Result{Cluster: 1, Revision: 10, Members: []safety.Expected{{Name: "m1", State: safety.Serving}}}
	for name, c := range map[string]struct {
		perLook  int64
		verified bool
	}{"it was applying its log": {5, true}, "clients write to an older copy": {1, false}} {
		synctest.Test(t, func(t *testing.T) {
			view := facts.Member{Name: "m1", ID: 1, Leader: 1, ClusterID: 1, Healthy: true}
			v := Verifier{Hosts: survey.Hosts{Inventory: new(inventory.Inventory)}, Limits: facts.Limits{Catchup: time.Minute}}
			v.Look = func(context.Context) survey.Cluster {
				view.Revision += c.perLook
				return survey.Cluster{Views: []facts.Member{view}, Leader: survey.Member{View: view}}
			}
			if err := v.Verify(t.Context(), want); (err == nil) != c.verified {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestAMemberThatDiffersIsNotVerified(t *testing.T) {
	var views []facts.Member
	for i, name := range []string{"m1", "m2", "m3"} {
		views = append(views, facts.Member{Name: name, ID: uint64(i + 1), Leader: 1, Healthy: true, Applied: 20, Revision: 10})
	}
	views[2].Revision--
	v := Verifier{Hosts: survey.Hosts{Inventory: new(inventory.Inventory)}, Limits: facts.Limits{Catchup: time.Minute}}
	v.Look = func(context.Context) survey.Cluster { return survey.Cluster{Views: views} }
	for name, verified := range map[string]bool{"m1": true, "m3": false} {
		want := safety.Result{Members: []safety.Expected{{Name: name, State: safety.Serving}}}
		if err := v.Verify(t.Context(), want); (err == nil) != verified {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// modelCluster has the members m1 to m3, of which m1 leads. It notes whose data is read.
type modelCluster struct {
	Probe
	views   []facts.Member
	hashes  map[string]uint32
	refuses map[string]error
	writes  int64 // between two looks

	mu   sync.Mutex
	read []string
}

func newModelCluster() *modelCluster {
	c := &modelCluster{hashes: map[string]uint32{}, refuses: map[string]error{}}
	peers := []facts.Peer{{ID: 1, Name: "m1"}, {ID: 2, Name: "m2"}, {ID: 3, Name: "m3"}}
	for _, p := range peers {
		c.views = append(c.views, facts.Member{
			Name: p.Name, ID: p.ID, Leader: 1, ClusterID: 1, Healthy: true, Applied: 20, Revision: 10, Sees: peers, Theseus: "1.0.0",
		})
	}
	return c
}

func (c *modelCluster) Look(_ context.Context, name string) View {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &c.views[slices.Index(Names(c.views), name)]
	m.Applied, m.Revision = m.Applied+uint64(c.writes), m.Revision+c.writes
	return *m
}

func (c *modelCluster) Count(context.Context, string, int64) (int64, error) { return 1, nil }

func (c *modelCluster) Hash(_ context.Context, name string, rev int64) (facts.Hash, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read = lists.AppendNew(c.read, name)
	return facts.Hash{Revision: rev, Hash: c.hashes[name]}, c.refuses[name]
}

func (c *modelCluster) each(change func(*facts.Member)) {
	for i := range c.views {
		change(&c.views[i])
	}
}

func (c *modelCluster) down(i int, cause facts.Cause) {
	c.views[i] = facts.Member{Name: c.views[i].Name, Err: "no response", Cause: cause}
}

func (c *modelCluster) verifier() Verifier {
	v := Verifier{Hosts: survey.Opened(new(inventory.Inventory), nil), Limits: facts.Limits{Catchup: time.Minute}, Probe: c}
	v.Look = func(ctx context.Context) survey.Cluster {
		return survey.Match(lists.Map(Names(c.views), func(name string) View { return c.Look(ctx, name) }), nil)
	}
	return v
}

func TestConclude(t *testing.T) {
	all := safety.Result{Cluster: 1, Others: []string{"m1", "m2", "m3"}}
	onM1, onM3, withoutM3 := all, all, safety.Result{Others: []string{"m1", "m2"}}
	onM1.Expect(safety.Expected{Name: "m1", State: safety.Serving})
	onM3.Expect(safety.Expected{Name: "m3", State: safety.Serving})
	m3Down := func(c *modelCluster) { c.down(2, facts.Unreachable) }
	m3Differs := func(c *modelCluster) { c.hashes["m3"] = 7 }
	for name, row := range map[string]struct {
		goal    safety.Result
		arrange func(*modelCluster)
		want    outcome.Outcome
		says    string
	}{
		"all is well":                     {all, func(*modelCluster) {}, outcome.Complete, ""},
		"another member is down":          {onM1, m3Down, outcome.Incomplete, "m3 does not answer"},
		"the plan's member is down":       {onM3, m3Down, outcome.Failed, "m3 does not answer"},
		"one outside the goal is down":    {withoutM3, m3Down, outcome.Complete, ""},
		"another has a wrong value":       {onM1, m3Differs, outcome.Incomplete, "the data of m3 differs"},
		"the plan's has a wrong value":    {onM3, m3Differs, outcome.Failed, "the data of m3 differs"},
		"one outside the goal has":        {withoutM3, m3Differs, outcome.Complete, ""},
		"another serves a second cluster": {onM1, func(c *modelCluster) { c.views[2].ClusterID = 2 }, outcome.Incomplete, "cluster 2"},
		"no quorum": {all, func(c *modelCluster) {
			c.views[0].Leader = 0
			c.down(1, facts.Unreachable)
			m3Down(c)
		}, outcome.Incomplete, "m1 sees no leader"},
		"one is down, and the rest differ": {all, func(c *modelCluster) {
			c.down(1, facts.Unreachable)
			m3Differs(c)
		}, outcome.Incomplete, "no majority"},
		"one has left the cluster": {all, func(c *modelCluster) {
			c.each(func(m *facts.Member) { m.Sees = m.Sees[:2] })
			m3Down(c)
		}, outcome.Complete, ""},
		"one cannot be asked": {all, func(c *modelCluster) { c.down(2, facts.ForwardBroken) }, outcome.Unknown, "could not be asked"},
		"one needs a login":   {all, func(c *modelCluster) { c.down(2, facts.LoginRequired) }, outcome.Unknown, "auth.user"},
		"the login may not ask for a hash": {all, func(c *modelCluster) {
			c.refuses["m3"] = rpctypes.ErrPermissionDenied
		}, outcome.Unknown, safety.LoginAdvice.String()},
		"one gives no hash": {all, func(c *modelCluster) {
			c.refuses["m3"] = context.DeadlineExceeded
		}, outcome.Unknown, "m3 returned no hash"},
		"writes leave room for a missing one": {onM3, func(c *modelCluster) {
			c.views[2].Revision--
			c.writes = 5
		}, outcome.Unknown, "may differ"},
		"an old learner gives no hash": {all, func(c *modelCluster) {
			c.views[2].Learner, c.views[2].Healthy = true, false
			c.refuses["m3"] = rpctypes.ErrPermissionDenied
		}, outcome.Complete, ""},
		"etcd 3.2 has no hashes": {all, func(c *modelCluster) {
			c.each(func(m *facts.Member) {
				m.Theseus, m.Server = "", version.V(3, 2, 32)
				c.refuses[m.Name] = storehash.ErrTooOld
			})
		}, outcome.Complete, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newModelCluster()
			row.arrange(c)
			gaps, err := c.verifier().Conclude(t.Context(), row.goal)
			if err != nil {
				gaps = append(gaps, outcome.Gap{Outcome: outcome.Failed, Why: err.Error()})
			}
			if got := outcome.Of(gaps...); got.Outcome != row.want || !strings.Contains(got.Text(), row.says) {
				t.Errorf("%s: got %s, want %s with %q\n%s", name, got.Outcome, row.want, row.says, got.Text())
			}
		})
	}
}

func TestConcludeReadsALargeStoreOnceAfterItsRestart(t *testing.T) {
	for restarted, want := range map[string]string{"": "", "m3": "m1 m3", "m2 m3": "m1 m2 m3"} {
		c := newModelCluster()
		c.each(func(m *facts.Member) { m.DBSize = storehash.SmallBytes + 1 })
		v := c.verifier()
		v.Compared = probe.Compared{}
		v.Compared.Add(c.views, time.Now())
		restarts := map[string]time.Time{"m1": time.Now().Add(-time.Minute)}
		for name := range strings.FieldsSeq(restarted) {
			restarts[name] = time.Now()
		}
		v.Compared.ForgetRestarted(restarts)
		gaps, err := v.Conclude(t.Context(), safety.Result{Others: Names(c.views)})
		if got := strings.Join(slices.Sorted(slices.Values(c.read)), " "); got != want || len(gaps) > 0 || err != nil {
			t.Errorf("after a restart of %q, it read %q, want %q: %v, %v", restarted, got, want, gaps, err)
		}
	}
}
