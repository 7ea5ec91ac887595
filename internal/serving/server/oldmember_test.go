package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"

	"theseus/internal/consensus/clusterversion"
	"theseus/internal/etcd/api"
	"theseus/internal/etcd/version"
	"theseus/internal/statemachine/applied"
	"theseus/test/harness/short"
)

// newer are the entries that a server of 3.4 cannot apply and that this member, whose
// metrics are its own, has applied since it runs.
func (m *testMember) newer() (n uint64) {
	m.t.Helper()
	all, err := m.o.Registerer.(*prometheus.Registry).Gather()
	must(m.t, err)
	for _, f := range all {
		if f.GetName() != "etcd_server_apply_duration_seconds" {
			continue
		}
		for _, x := range f.GetMetric() {
			for _, l := range x.GetLabel() {
				switch l.GetValue() {
				case api.OpNames[api.FieldClusterMemberAttrSet], api.OpNames[api.FieldClusterVersionSet], api.OpNames[api.FieldDowngradeInfoSet]:
					n += x.GetHistogram().GetSampleCount()
				}
			}
		}
	}
	return n
}

// runAs makes the member one of the given version, with metrics of its own.
func (m *testMember) runAs(version string) *testMember {
	m.o.EmulateVersion, m.o.Registerer = version, prometheus.NewRegistry()
	return m
}

// TestOldMemberOutlivesJoin lets a cluster of one 3.4 grow by another one and, once its
// first member is newer, by a third member that has read the first entry of the log only:
// it proposes nothing before it has heard of the second one.
func TestOldMemberOutlivesJoin(t *testing.T) {
	short.SkipSlow(t)
	c := newCluster(t, 1, func(_ int, o *Options) { o.EmulateVersion = "3.4" })
	first := c.members[0]
	<-first.Ready()
	old, _ := c.join("old", false, func(m *testMember) { m.runAs("3.4") })
	<-old.Ready()
	first.stop()
	first.runAs("").start()
	c.eventually("leadership of the first", func() bool { // the one that the third hears of first
		_, _ = old.MoveLeader(old.context(), &pb.MoveLeaderRequest{TargetID: first.ID()})
		return c.leader() == first
	})
	third, _ := c.join("third", false, func(m *testMember) {
		m.opened = func(s *Server) {
			s.healing.Valve.Close()
			s.healing.Valve.OpenTo(1)
		}
	})
	c.eventually("the log", func() bool {
		return third.state.Applied.Current() == 1 && third.node.Commit() >= first.state.Applied.Current()
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if f, err := third.gate.Look(ctx, api.FieldClusterMemberAttrSet); err == nil {
		t.Errorf("with one entry read it takes %+v for what there is", f)
	}
	third.healing.Valve.Open()
	<-third.Ready()
	c.agree()
	if n := old.newer(); n > 0 {
		t.Errorf("the old member was given %d entries that it cannot apply", n)
	}
}

// TestNoProposalPassesTheGate hands entries straight to where all are proposed.
func TestNoProposalPassesTheGate(t *testing.T) {
	c := newCluster(t, 2, func(i int, o *Options) {
		if i == 1 {
			o.EmulateVersion = "3.4"
		}
	})
	for _, m := range c.members {
		<-m.Ready()
	}
	body := api.Canonical(&membershippb.ClusterVersionSetRequest{Ver: "3.7.0"})
	for _, m := range c.members {
		unseeing := clusterversion.NewGate(m.forVersions(), clusterversion.Options{Version: m.version})
		if _, ok := unseeing.Admits(api.FieldLeaseCheckpoint); !ok {
			t.Error("a checkpoint waits for a look at the members, which nobody takes for it")
		}
		if _, ok := unseeing.Admits(api.FieldClusterVersionSet); ok {
			t.Error("a cluster version passes without a look at the members")
		}
		for _, field := range []int{api.FieldClusterVersionSet, api.FieldClusterMemberAttrSet, api.FieldDowngradeInfoSet, 1013, 9999} {
			w := newCall()
			m.proposeIn(0, m.RootHeader(), field, body, w)
			if o, _ := w.wait(m.context()); o.Err != api.ErrNotCapable {
				t.Errorf("%s proposes field %d: %v", m.o.Name, field, o.Err)
			}
			if o := m.requestAs(m.context(), m.RootHeader(), field, body, nil); o.Err != api.ErrNotCapable {
				t.Errorf("%s requests field %d: %v", m.o.Name, field, o.Err)
			}
		}
		if _, err := m.Put(m.context(), &pb.PutRequest{Key: []byte("a")}, nil); err != nil {
			t.Error(err)
		}
		if m.allowed(version.ClusterEntries) || !m.allowed(version.Learner) {
			t.Error("features are not those of the lowest member")
		}
	}
}

// TestAddedBetweenLookAndProposal has the leader take the addition of a member after this
// one, the leader itself, has looked who there is, and before it proposes by that look. It
// has not applied the addition, so that only its log knows.
func TestAddedBetweenLookAndProposal(t *testing.T) {
	c := newCluster(t, 1, func(_ int, o *Options) { o.Registerer = prometheus.NewRegistry() })
	m := c.leader()
	<-m.Ready()
	before, looks := m.failed(), 0
	added := make(chan error, 1)
	looked := func(*applied.Store, *pb.RequestHeader) error {
		if looks++; looks > 1 {
			return nil
		}
		m.healing.Valve.Close()
		go func() {
			_, err := m.MemberAdd(m.context(), &pb.MemberAddRequest{PeerURLs: []string{"http://127.0.0.1:1"}, IsLearner: true})
			added <- err
		}()
		c.eventually("the addition", func() bool { return m.node.Commit() > m.state.Applied.Current() })
		return nil
	}
	done := make(chan error, 1)
	go func() {
		body := api.Canonical(&membershippb.ClusterMemberAttrSetRequest{
			Member_ID: m.ID(), MemberAttributes: &membershippb.Attributes{Name: "renamed"},
		})
		done <- m.requestAs(m.context(), m.RootHeader(), api.FieldClusterMemberAttrSet, body, looked).Err
	}()
	c.eventually("the drop of what was proposed by the look of before", func() bool { return m.failed() > before })
	m.healing.Valve.Open()
	if err := errors.Join(<-added, <-done); err != nil {
		t.Fatal(err)
	}
	if self, _ := m.members().Member(m.ID()); self.Name != "renamed" || looks != 2 {
		t.Errorf("after %d looks its name is %q", looks, self.Name)
	}
}

// failed are the proposals that were dropped, by the member's own metrics.
func (m *testMember) failed() float64 {
	m.t.Helper()
	all, err := m.o.Registerer.(*prometheus.Registry).Gather()
	must(m.t, err)
	for _, f := range all {
		if f.GetName() == "etcd_server_proposals_failed_total" {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	return 0
}
