package members

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/api"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/output/progress"
	"theseus/internal/ops/run/display"
	"theseus/internal/storage/storehash"
)

// learnerClient connects to the step's member. A learner rejects logins but accepts a token, so the
// login goes to the leader.
func (s *step) learnerClient(ctx context.Context, r roster) (*clientv3.Client, error) {
	options := s.env.Inventory.Connection()
	var token string
	if user := options.Login.User; user != "" {
		password, err := options.Login.ReadPassword()
		if err != nil {
			return nil, err
		}
		err = s.atLeader(ctx, r, func(ctx context.Context, c *clientv3.Client) error {
			login, err := c.Authenticate(ctx, user, password)
			if err == nil {
				token = login.Token
			}
			return err
		})
		if err != nil && !api.IsError(err, rpctypes.ErrAuthNotEnabled) {
			return nil, fmt.Errorf("log in: %w", err)
		}
	}
	options.Login = connect.Login{Token: token}
	entry, _ := s.env.Inventory.Member(s.name)
	return options.Client(entry.Endpoint)
}

// learnerLags returns nil if the step's member is the given learner, follows the leader, and has
// applied the log up to index.
func (s *step) learnerLags(ctx context.Context, c *clientv3.Client, id, index uint64) error {
	var status *pb.StatusResponse
	err := remote.Bounded(ctx, probe.LookTimeout, func(ctx context.Context) (err error) {
		status, err = pb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("%s is not serving yet: %w", s.name, err)
	case status.GetHeader().GetMemberId() != id:
		return fmt.Errorf("the endpoint of %s reaches member %x, not the learner %x",
			s.name, status.GetHeader().GetMemberId(), id)
	case status.Leader == 0:
		return fmt.Errorf("%s sees no leader", s.name)
	case status.RaftAppliedIndex < index:
		return fmt.Errorf("%s is catching up: applied %d of %d entries", s.name, status.RaftAppliedIndex, index)
	}
	return nil
}

// withLearner calls f with a client of the step's member, if that is the learner and has applied
// the log up to index.
func (s *step) withLearner(ctx context.Context, r roster, id, index uint64, f func(*clientv3.Client) error) error {
	if failure := s.probe.Unreachable(ctx, s.name); failure != nil {
		return fmt.Errorf("%s is not serving yet: %s", s.name, failure.Cause)
	}
	client, err := s.learnerClient(ctx, r)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	if err := s.learnerLags(ctx, client, id, index); err != nil {
		return err
	}
	return f(client)
}

// awaitLearner waits until the step's member, a learner, has caught up, and compares its keys with a
// voter's. rule must accept each roster meanwhile. If they differ, the error is a differenceError.
func (s *step) awaitLearner(ctx context.Context, id uint64, rule func(roster) error) (string, error) {
	var r roster
	look := func() error {
		return s.retry(ctx, func(now roster) error {
			r = now
			return rule(now)
		})
	}
	if err := look(); err != nil {
		return "", err
	}
	revision := r.Leader.View.Revision // the commit index of any later roster includes it
	var index uint64
	var c comparison
	starts := map[string]bool{}
	for began := time.Now(); ; {
		if err := look(); err != nil {
			return "", err
		}
		if err := s.alive(ctx, starts); err != nil {
			return "", err
		}
		// Under load, a standby at another site is always a little behind.
		if index == 0 || !s.env.Inventory.IsStandby(s.name) {
			index = r.Leader.View.Index
		}
		before, caughtUp := c.keys, false
		err := s.withLearner(ctx, r, id, index, func(learner *clientv3.Client) error {
			caughtUp = true
			return s.compareWith(ctx, &c, learner, r, revision)
		})
		switch {
		case err == nil:
			return fmt.Sprintf("caught up, %d keys equal", c.keys), nil
		case errors.As(err, new(differenceError)):
			return "", err
		case caughtUp && remote.Denied(err) && s.restarts(): // a restart does not need the root role
			return "caught up; the login may not read its keys, so they were not compared", nil
		case c.keys > before:
			began = time.Now()
		case time.Since(began) > s.env.Limits.Catchup:
			if _, isPod := podOf(s); isPod && !caughtUp { // the peer check cannot probe from a pod
				err = fmt.Errorf("%w; check that no NetworkPolicy or firewall blocks the peer port between the pods", err)
			}
			return "", fmt.Errorf("timed out after %s: %s", display.Short(time.Since(began)), remote.OneLine(err))
		}
		s.run.Waiting("%s", remote.OneLine(err))
		if err := probe.Pause(ctx, probe.PollEvery); err != nil {
			return "", err
		}
	}
}

// compareWith compares the learner with a voter, and spares the leader if it can.
func (s *step) compareWith(ctx context.Context, c *comparison, learner *clientv3.Client, r roster, rev int64) error {
	sound := func(m member) bool { return m.Healthy() && !r.Corrupt(m) }
	m := append(lists.Filter(r.Voters(uint64(s.Old), r.Leader.ID), sound), r.Leader)[0]
	voter, err := s.env.Inventory.Client(m.View.Endpoint)
	if err != nil {
		return err
	}
	defer func() { _ = voter.Close() }()
	learnerKV, voterKV := pb.NewKVClient(learner.ActiveConnection()), pb.NewKVClient(voter.ActiveConnection())
	if storehash.Stalls(m.View) && r.Version.AtLeast(version.V3_5) {
		done := s.run.Screen.Blocking("comparing a snapshot of " + s.name + " with one of " + m.Label())
		same := c.bySnapshots(ctx, replica{learnerKV, s.digestOf(s.name, learner)}, replica{voterKV, s.digestOf(m.View.Name, voter)}, rev)
		if done(); same {
			view := r.View(s.name)
			s.kept.note(view)
			s.run.Compared.Add([]facts.Member{view}, time.Now())
			return nil
		}
	}
	return c.run(ctx, learnerKV, voterKV, rev, func() {
		s.run.Waiting("comparing the keys of %s with those of %s: %d are equal", s.name, m.Label(), c.keys)
	})
}

// digestOf returns the function that reads a member's snapshot through its client.
func (s *step) digestOf(name string, c *clientv3.Client) func(context.Context) (*storehash.Digest, error) {
	return func(ctx context.Context) (*storehash.Digest, error) {
		count := func(bytes int64) io.Writer { return progress.Begin(ctx, "reading the snapshot of "+name, bytes) }
		return storehash.Member{Client: c, Endpoint: s.probe.Endpoint(name), HTTP: s.probe.HTTP, Count: count}.Digest(ctx)
	}
}
