package clusterops

import (
	"context"
	"errors"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestRestartUnderAlarms restarts real members, all of which fail their health checks under an alarm.
func TestRestartUnderAlarms(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{{name: "theseus"}, {name: "etcd 3.5", etcd: "3.5"}}, func(t *testing.T, o Options) {
		c := New(t, o)
		ids := map[string]uint64{}
		for _, m := range c.Members {
			ids[m.Name] = m.ID()
		}
		raise := func(name string, kind pb.AlarmType) {
			alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: ids[name], Alarm: kind}
			_, err := pb.NewMaintenanceClient(c.Client(c.Leader()).ActiveConnection()).Alarm(t.Context(), alarm)
			c.must(err)
		}
		raise("m2", pb.AlarmType_NOSPACE)
		start := c.Member("m1").State().ID
		warning := "alarm NOSPACE is active"
		if o.Binary.Path == "" {
			warning = "" // Theseus clears the alarm when it finds that there is space
		}
		c.Expect(0, warning, "restart", "m1", "--yes")
		if c.Member("m1").State().ID == start {
			t.Error("m1 was not restarted")
		}

		raise("m2", pb.AlarmType_CORRUPT)
		raise("m3", pb.AlarmType_CORRUPT)
		c.MustRun("restart", "m1", "--yes") // the hashes are equal, so m1 can be sent nothing wrong
	})
}

// TestRestartWithLearner has a learner that rejects the login, or the read of the health check.
func TestRestartWithLearner(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{
		{name: "theseus", tier: tier.Long},
		{name: "theseus with a login", Options: Options{Auth: true}},
		{name: "etcd 3.5", etcd: "3.5"},
		{name: "etcd 3.5 with a login", etcd: "3.5", Options: Options{Auth: true}, tier: tier.Long},
	}, func(t *testing.T, o Options) {
		o.Size = 1
		c := New(t, o)
		voter, learner := c.Members[0], c.Define("m2")
		_, err := c.Client(voter).MemberAddAsLearner(t.Context(), []string{learner.PeerURL()})
		c.must(err)
		learner.define(c.initial + ",m2=" + learner.PeerURL())
		learner.Spec.Command = append(learner.Spec.Command, "--initial-cluster-state", "existing")
		c.WriteInventory()
		learner.Start()
		client := c.Client(voter)
		c.must(cluster.Eventually(t, func(ctx context.Context) error {
			list, err := client.MemberList(ctx)
			if err == nil && slices.ContainsFunc(list.Members, func(m *pb.Member) bool { return m.Name == "" }) {
				err = errors.New("the learner has not started")
			}
			return err
		}))
		starts := []string{voter.State().ID, learner.State().ID}
		c.MustRun("restart", "--yes")
		for i, m := range c.Members {
			if state := m.State(); !state.Running || state.ID == starts[i] {
				t.Errorf("%s was not restarted: %+v", m.Name, state)
			}
		}
	})
}
