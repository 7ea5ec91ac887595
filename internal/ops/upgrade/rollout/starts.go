package rollout

// This file applies the rules of package election: who may start, and when it makes sense to wait for a member.

import (
	"context"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/judge/election"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/run/control"
)

// startGate returns a gate for which the logs of some members count.
func (f *fleet) startGate(names []string) *control.Gate {
	gate := f.control().Gate(names)
	gate.Interrupted = f.interrupted
	return gate
}

// interrupted reports whether the command was asked to end, which the context of a critical step does not show.
func (f *fleet) interrupted() bool {
	select {
	case <-f.ending:
		return true
	default:
		return false
	}
}

// logsThatCount returns the members whose logs decide the order in which some of an outage's members start.
func (o outage) logsThatCount(starting []string) []string {
	switch {
	case !o.log.rebuilds():
		return lists.Filter(o.check.Names, func(name string) bool { return !o.log.removed[name] })
	case o.log.resumed(): // they may have run on the rebuilt data since
		return starting
	}
	return nil
}

// startInTurn starts a member that was down before this command, unless that could make a quorum that lacks writes.
func (r *restarter) startInTurn(ctx context.Context, name string) (text string, err error) {
	var logs []string
	if !slices.Contains(r.stopped, name) && !r.ledger.puttingBack() && !hasLeader(r.check.Observe(ctx)) {
		logs = r.ledger.current(r.fleet.names)
	}
	err = r.fleet.startGate(logs).Start(ctx, []string{name}, func([]string) (err error) {
		text, err = r.fleet.control().Start(ctx, name)
		return err
	})
	return text, err
}

// current leaves out the members that have left the cluster.
func (l *ledger) current(names []string) []string {
	return lists.Filter(names, func(name string) bool { return !l.removed[name] })
}

func (l *ledger) puttingBack() bool {
	_, unfinished := unfinishedPutBack(l.j.Records)
	return unfinished
}

// waitsInVain reports whether a member that has gone back cannot serve before the others have. That is so at once if
// the quorum needs a stopped member whose turn is yet to come, and otherwise after the time for an election.
func (r *restarter) waitsInVain(ctx context.Context, name string, views []view, leaderless *stopwatch) bool {
	if hasLeader(views) {
		return leaderless.lasted(false)
	}
	down := r.fleet.downAmong(ctx, views)
	voters := lists.Filter(views, func(v view) bool {
		entry, _ := r.fleet.inv.Member(v.Name)
		return !entry.Standby && !r.ledger.removed[v.Name]
	})
	lost := safety.NoQuorum(views, down)
	if len(facts.MemberList(views)) == 0 { // etcd answers nobody until it has had a leader
		lost = !election.Quorate(len(lists.Filter(voters, func(v view) bool { return !down[v.Name] })), len(voters))
	}
	later := lists.Filter(voters, func(v view) bool {
		_, moved := r.ledger.lastSwap(v.Name)
		return v.Name != name && moved && (r.ledger.puttingBack() || r.fleet.allGoBack)
	})
	if lost && slices.ContainsFunc(later, func(v view) bool { return down[v.Name] }) {
		return true
	}
	return leaderless.lasted(lost || len(later) > 0 || r.fleet.interrupted())
}

// outvoting returns those of some stopped members whose start would make a quorum without the newest log.
func (b putBack) outvoting(ctx context.Context, views []view, stopped []string) []string {
	if len(stopped) < 2 || hasLeader(views) {
		return nil
	}
	field := b.fleet.startGate(b.ledger.current(b.fleet.names)).Look(ctx)
	return lists.Filter(stopped, func(name string) bool {
		start, _ := field.Admit([]string{name})
		return len(start) == 0
	})
}
