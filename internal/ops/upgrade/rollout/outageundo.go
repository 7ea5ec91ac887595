package rollout

import (
	"context"
	"errors"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/viasnapshot"
)

// outageEnd is how a failed outage has left the members.
type outageEnd int

const (
	untouched   outageEnd = iota // none was stopped
	asBefore                     // they have their data and programs from before
	asPlanned                    // they keep the planned programs and data, which may have accepted writes
	halfUndone                   // the next command must go on putting them back
	halfPlanned                  // the next command must give the rest of them the rebuilt data
)

// outageUndo brings the members back after a step of an outage has failed.
type outageUndo struct {
	outage outage // stops, starts and awaits them
	log    outageLog
	hosts  survey.Hosts
	check  *health.Checker
	show   *display.Screen

	swap     func(context.Context, plan.Step) (string, error)
	previous func(context.Context, plan.Step) *plan.Target // the program that undoes a swap
}

// settle ends an outage that cannot go on. The members start again as they were, unless they may have accepted a write
// with their new programs. It returns what was undone, in words too.
func (o outageUndo) settle(ctx context.Context, cause error) (outageEnd, string) {
	if !o.log.stopped() {
		return untouched, "nothing to undo: no member was stopped"
	}
	if o.inUse(ctx) {
		return o.keep(ctx)
	}
	if !errors.As(cause, new(earlierFailure)) { // that is recorded already
		_ = saveNote(o.log, recordAbandoned, remote.OneLine(cause)) // the hosts tell a later command what was undone
	}
	defer o.show.Blocking("starting the members as they were")()
	failed, err := o.revertData(ctx)
	if errors.Is(err, dataswap.ErrInUse) {
		return o.keep(ctx)
	}
	if err != nil {
		return halfUndone, "not everything: " + remote.OneLine(err)
	}
	dataBack := !slices.ContainsFunc(o.log.names, func(name string) bool { return failed[name] != nil })
	served := slices.ContainsFunc(o.log.ranBefore(), func(m runningMember) bool { return m.Healthy })
	switch err := o.putBack(ctx, failed); {
	case err == nil && served:
		return asBefore, "the members have their programs and data from before"
	case err == nil:
		return asBefore, "the members have their programs from before, and keep their data; the cluster was down already"
	case dataBack && !served: // a new plan starts from whatever programs they have
		return asBefore, "the members keep their data, but not all have their programs from before: " + remote.OneLine(err)
	default:
		return halfUndone, "not everything: " + remote.OneLine(err)
	}
}

// keep leaves the members as planned, and starts those that it can.
func (o outageUndo) keep(ctx context.Context) (outageEnd, string) {
	_ = saveNote(o.log, recordAbandoned, "") // without it, the next command finds the same
	if !o.log.rebuilds() {
		if !o.log.progress.Done[stepOf(o.log.route, plan.StartAll).ID] {
			_, _ = o.outage.startAll(ctx) // the report shows which members run
		}
		return asPlanned, "nothing: the members have had a quorum with their new programs, which they keep"
	}
	after, undid := asPlanned, "nothing: "+dataswap.ErrInUse.Error()
	switched := o.outage.job().Switched(ctx)
	if len(switched) < len(o.log.names) {
		after = halfPlanned
	}
	if err := o.outage.startEach(ctx, switched); err != nil {
		undid += "; " + remote.OneLine(err)
	}
	return after, undid
}

// inUse reports whether the members have had a leader since they were changed, for which it waits a while. The cluster
// version may have risen then, so that their earlier programs would refuse the data.
func (o outageUndo) inUse(ctx context.Context) bool {
	leads := func(v view) bool { return v.Leader != 0 }
	hasQuorum := func(up []string) bool { return len(up) >= facts.Quorum(len(o.check.Names)) }
	switch up := o.log.staged(); {
	case o.log.rebuilds() && o.log.attempted(plan.SwitchData):
		leads = func(v view) bool { return v.Leader != 0 && v.ID == uint64(up.Members[v.Name].ID) }
		hasQuorum = up.HasQuorum
	case o.log.rebuilds(), !o.log.attempted(plan.Swap) && !o.log.attempted(plan.StartAll):
		return false
	case loadNote(o.log, recordElected, new(bool)):
		return true
	}
	return health.Poll(ctx, minElection, o.show, func() error {
		// A member that refuses this client may have a leader too.
		if slices.ContainsFunc(o.check.Observe(ctx), func(v view) bool { return leads(v) || v.Cause.Barred() }) {
			return nil
		}
		mayRun := lists.Filter(o.hosts.Some(ctx, survey.Process, o.log.names), func(h survey.Host) bool { return h.StateErr != nil || h.State.Running })
		if !hasQuorum(lists.Map(mayRun, func(h survey.Host) string { return h.Name })) {
			return health.Final(errNoQuorum)
		}
		return errNoQuorum
	}) == nil
}

// revertData gives the members their data from before, and returns the error of each one that may lack it. A copy is
// never put back, because the data in place may have later writes.
func (o outageUndo) revertData(ctx context.Context) (map[string]error, error) {
	if !o.log.rebuilds() {
		return map[string]error{}, nil
	}
	var up viasnapshot.Staged
	if o.log.attempted(plan.SwitchData) {
		up = o.log.staged()
	}
	failed, err := o.outage.job().Revert(ctx, up)
	if copies := o.log.copies(); err == nil && len(copies) > 0 {
		_ = saveNote(o.log, recordCopies, lists.Filter(copies, func(c DataCopy) bool { return failed[c.Member] != nil })) // only the summary reads it
	}
	return failed, err
}

// putBack gives the members their settings and programs from before, and starts those that ran. One that fails, or
// has failed, does not keep the others down. It may be repeated.
func (o outageUndo) putBack(ctx context.Context, failed map[string]error) error {
	for _, swap := range o.log.swaps() {
		if failed[swap.Member] != nil || !attempted(o.log.journal.Records, swap) {
			continue
		}
		if failed[swap.Member] = o.swapBack(ctx, swap); failed[swap.Member] == nil {
			o.log.forget([]string{swap.ID})
		}
	}
	ran := lists.Filter(o.log.ranBefore(), func(m runningMember) bool { return failed[m.Name] == nil })
	healthy := memberNames(lists.Filter(ran, func(m runningMember) bool { return m.Healthy }))
	start := func(name string) error {
		if _, err := o.outage.control.Start(ctx, name); slices.Contains(healthy, name) {
			return err
		}
		return nil // it was broken before
	}
	gate := o.outage.control.UndoGate(memberNames(ran), len(healthy) > 0 && !o.log.resumed())
	err := errors.Join(control.Each(o.log.names, func(name string) error { return failed[name] }),
		gate.StartEach(ctx, memberNames(ran), start))
	if err != nil {
		return err
	}
	_, err = o.outage.await(ctx, healthy, func([]view) {})
	return err
}

// swapBack reverses a swap. A member that has its program and settings from before already may go on running.
func (o outageUndo) swapBack(ctx context.Context, swap plan.Step) error {
	h := o.hosts.One(ctx, survey.Process, swap.Member)
	if h.StateErr != nil {
		return h.StateErr
	}
	back := o.previous(ctx, swap)
	if h.State.Program != program(back) || (!o.log.rebuilds() && o.log.attempted(plan.StartAll)) {
		if _, err := o.outage.control.Stop(ctx, swap.Member); err != nil {
			return err
		}
	}
	swap.Before, swap.Target = swap.Target, back
	swap.Settings = swap.Settings.Reverse()
	_, err := o.swap(ctx, swap)
	return err
}
