package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/plan"
)

// undoer brings a member back after a step has failed, forward or back.
type undoer struct {
	show     *display.Screen
	check    *health.Checker
	runner   *stepRunner
	watch    *watcher
	req      *request
	ledger   *ledger
	fleet    *fleet
	walker   *walker
	advisor  *advisor
	programs *programs
	resumer  *resumer

	fellBack bool // a member was given its other program; that is tried once
}

// failureAt returns the failed step in err, or else err as a failure of s.
func failureAt(s plan.Step, err error) *stepFailed {
	if failed, ok := errors.AsType[*stepFailed](err); ok {
		return failed
	}
	return &stepFailed{Step: s, Err: err}
}

// earlierFailure is the recorded cause of an undo that an earlier command has begun. It may be gone by now.
type earlierFailure string

func (e earlierFailure) Error() string { return "in an earlier run: " + string(e) }

// retreat ends a walk along the plan that returned err. A member that the walk has left down or
// unhealthy gets its previous program back.
func (u *undoer) retreat(ctx context.Context, err error) error {
	ctx = context.WithoutCancel(ctx) // a member may be down
	if u.walker.lost {
		return err
	}
	failed, isStep := errors.AsType[*stepFailed](err)
	if isStep && critical(failed.Step.Kind) && u.fleet.executors[failed.Step.Member] != nil {
		return u.undo(ctx, failed.Step, failed)
	}
	u.resumer.cancelStops(ctx, u.ledger.steps)
	if stop, ok := u.resumer.stranded(ctx, u.ledger.steps); ok {
		return u.undo(ctx, stop, failureAt(stop, err))
	}
	if !isStep {
		return err
	}
	out := u.advisor.report(failed, u.req.retries())
	out.Block = failed.Step.Kind == plan.Backup && errors.As(failed.Err, new(*verdict.Unmet)) // it is incomplete
	if failed.Step.Kind == plan.Stop {
		if st, err := u.fleet.inspect(ctx, failed.Step.Member); err == nil && st.Running {
			out.Undid = "nothing to undo: " + failed.Step.Member + " is still running its previous version"
		}
	}
	return out
}

// undo takes back the member of the plan's step s, because of cause. It has no health check: the
// member is down or unhealthy, and only it is touched.
func (u *undoer) undo(ctx context.Context, s plan.Step, cause *stepFailed) error {
	group := groupIn(u.ledger.steps, s.ID)
	w := way{undoes: map[string][]string{}}
	w.member(fmt.Sprintf("u%d", len(u.ledger.j.Records)), group, u.programs.previous(ctx, stepOf(group, plan.Swap)), false, u.ledger.p.Broken[s.Member])
	if w.refuse == "" && !hasStep(group, plan.Stop) && !u.fleet.downOrLooping(ctx, s.Member) {
		w.refuse = s.Member + " was down when the plan was made and may be running now, so it is not stopped"
	}
	if w.refuse == "" {
		w.refuse = u.tooNew(ctx, stepOf(group, plan.Swap))
	}
	if w.refuse == "" && u.fleet.byHand(s.Member) != nil {
		w.refuse = fmt.Sprintf("only you can restart %s; it ran %s before", s.Member, program(stepOf(group, plan.Swap).Before))
	}
	if w.refuse != "" {
		out := u.advisor.report(cause, u.req.retries())
		out.Undid = "nothing: " + w.refuse
		return out
	}
	u.beginUndo(w, cause)
	return u.walkUndo(ctx, cause)
}

// tooNew says why the program that a swap replaced would refuse the directory: the cluster version rose.
func (u *undoer) tooNew(ctx context.Context, swap plan.Step) string {
	switch cluster := health.ClusterVersion(u.check.Observe(ctx)); {
	case !highestBefore(swap).Less(cluster):
		return ""
	case swap.Before.Version.IsZero():
		return fmt.Sprintf("the version of %s is unknown, so it may not start at cluster version %s",
			program(swap.Before), cluster.MinorString())
	default:
		return fmt.Sprintf("the cluster version is already %s and must be downgraded before %s can start again",
			cluster.MinorString(), program(swap.Before))
	}
}

// beginUndo records the steps that bring a member back. They replace a way back that is in progress.
func (u *undoer) beginUndo(w way, cause *stepFailed) {
	rec := record{Kind: journal.Back, Cause: cause.Step.ID, Text: remote.OneLine(cause.Err),
		Steps: w.steps, Undoes: w.undoes}
	if u.ledger.note(rec) != nil {
		u.runner.BestEffort = true // the member is brought back without the journal
	}
}

// resumeUndo goes on with the undo in the journal.
func (u *undoer) resumeUndo(ctx context.Context) error {
	b := u.ledger.p.Back
	u.resumer.recheck(ctx, b.Steps)
	return u.walkUndo(ctx, &stepFailed{Step: u.ledger.step(b.Cause), Err: earlierFailure(b.Text)})
}

// deferToRollback refuses to go forward while a rollback is unfinished. A member that the rollback has
// left stopped completes its way back first.
func (u *undoer) deferToRollback(ctx context.Context) error {
	if stop, down := u.resumer.stranded(ctx, u.ledger.p.Back.Steps); down {
		group := groupIn(u.ledger.p.Back.Steps, stop.ID)
		u.resumer.recheck(ctx, group)
		err := u.walker.walk(context.WithoutCancel(ctx), group)
		if u.walker.lost {
			return err
		}
		if err != nil {
			return u.abort(ctx, failureAt(stop, err))
		}
	}
	return u.advisor.rollbackInProgress()
}

// walkUndo walks the undo in the journal. Since cause remains, the result is always a *runner.Stop.
func (u *undoer) walkUndo(ctx context.Context, cause *stepFailed) error {
	ctx = context.WithoutCancel(ctx) // a member is down
	b := u.ledger.p.Back
	u.show.Note("undoing %s", cause.Step.ID)
	err := u.walker.walk(ctx, b.Steps)
	if err == nil {
		_ = u.ledger.note(record{Kind: journal.Backed}) // without it, the next run finds all steps done
		out := u.advisor.report(cause, u.req.retries())
		if out.Undid = u.undone(b); u.fleet.noQuorum {
			out.SetAdvice(
				advice.Orf("%s, or %s", startOrRepair("the other members"),
					advice.Stepsf("roll them back too: %s", u.req.command("rollback"))))
		}
		return out
	}
	if u.walker.lost {
		return err
	}
	failed := failureAt(b.Steps[0], err)
	failed.Err = fmt.Errorf("%w (while undoing %s: %s)", failed.Err, cause.Step.ID, remote.OneLine(cause.Err))
	if len(failed.Seen) == 0 {
		failed.Seen = cause.Seen
	}
	return u.abort(ctx, failed)
}

// undone says how an undo has left its member.
func (u *undoer) undone(b *record) string {
	name, which := b.Steps[0].Member, "previous"
	if len(b.Undoes) == 0 {
		which = "new"
	}
	switch {
	case u.fleet.noQuorum:
		return fmt.Sprintf("%s runs its %s version again, but the cluster has no quorum", name, which)
	case hasStep(b.Steps, plan.Ready):
		return fmt.Sprintf("%s runs its %s version again and is healthy", name, which)
	case hasStep(b.Steps, plan.Start), u.ledger.owesStart(b.Steps):
		return fmt.Sprintf("%s was started on its %s version; it was not healthy before the run, and was not checked",
			name, which)
	}
	return name + " has its previous version again, and is down"
}

// abort ends a rollback or undo whose step has failed. A member that does not come up with the one
// program is given the other. Unless a member stays down, the way back is closed, so that the
// operator can go in either direction.
func (u *undoer) abort(ctx context.Context, failed *stepFailed) error {
	ctx = context.WithoutCancel(ctx) // a member may be down
	b, s := u.ledger.p.Back, failed.Step
	u.resumer.cancelStops(ctx, b.Steps)
	stop, down := u.resumer.stranded(ctx, b.Steps)
	if down {
		s = stop
	}
	group := groupIn(b.Steps, s.ID)
	if (down || u.failsToServe(ctx, failed)) && hasStep(group, plan.Start) && !u.fellBack {
		if w, ok := u.otherProgram(ctx, stepOf(group, plan.Swap)); ok {
			u.fellBack = true
			u.beginUndo(w, failed)
			return u.walkUndo(ctx, failed)
		}
	}
	if down && u.fellBack && failed.Step.Kind == plan.Swap {
		down = !u.resumer.startAsDefined(ctx, s.Member)
	}
	if down || u.mayBeDown(ctx, failed) {
		return u.advisor.report(failed, u.advisor.resumesBack())
	}
	if s.Kind == plan.Ready { // the member may have its program, if not its health
		if st, err := u.fleet.inspect(ctx, s.Member); err == nil && st.Program == program(s.Target) {
			u.ledger.redo(b.Undoes[s.ID])
		}
	}
	_ = u.ledger.note(record{Kind: journal.Backed, Step: s.ID}) // without it, the next run tries the step again
	out := u.advisor.report(failed, u.req.retries())
	if u.req.rollingBack && s.Member == "" {
		out.SetAdvice(advice.Cases(out.Advice, u.advisor.withoutMembers(ctx)))
	}
	return out
}

// startAsDefined starts a member for which no step does, such as one whose program cannot be changed on a
// full disk. It reports whether the member was started.
func (r *resumer) startAsDefined(ctx context.Context, name string) bool {
	err := runner.Verify(ctx, []runner.Precondition{r.guard.sameMember(name)})
	if err == nil {
		_, err = r.fleet.control().Start(ctx, name)
	}
	if err != nil {
		r.show.Note("could not start %s with the program that it has: %s", name, remote.OneLine(err))
	}
	return err == nil
}

// mayBeDown reports whether a way back has stopped a member that is not known to run, or has asked one
// to stop that has not ended yet.
func (u *undoer) mayBeDown(ctx context.Context, failed *stepFailed) bool {
	stops := u.ledger.midway(u.ledger.p.Back.Steps)
	if u.ledger.undoing() && !slices.Contains(ids(u.ledger.steps), u.ledger.p.Back.Cause) {
		// The way back that these steps replace has stopped the member, and only they remember it.
		stops = append(stops, failed.Step)
	}
	for _, s := range stops {
		if st, err := u.fleet.inspect(ctx, s.Member); err != nil || !st.Running {
			return true
		}
	}
	return errors.Is(failed.Err, executor.ErrStillRunning)
}

// failsToServe reports whether a failed step has left its member in a crash loop, or outside a cluster
// that works without it.
func (u *undoer) failsToServe(ctx context.Context, failed *stepFailed) bool {
	if !critical(failed.Step.Kind) || u.fleet.byHand(failed.Step.Member) != nil {
		return false
	}
	if _, ok := errors.AsType[*executor.StartError](failed.Err); ok {
		return true
	}
	views := u.check.Observe(ctx)
	_, led := facts.Leader(views)
	v := facts.Named(views, failed.Step.Member)
	return led && !v.Cause.Unknown() && (v.Err != "" || v.Leader == 0)
}

// otherProgram returns the steps that reverse a swap of a way back. A rollback never passes the point
// of no return for that.
func (u *undoer) otherProgram(ctx context.Context, swap plan.Step) (w way, ok bool) {
	w, id := way{undoes: map[string][]string{}}, fmt.Sprintf("u%d", len(u.ledger.j.Records))
	retraces := false // the swap reverses one of the plan
	for _, s := range u.ledger.steps {
		if s.Kind != plan.Swap || s.Member != swap.Member || s.Before == nil {
			continue
		}
		group := groupIn(u.ledger.steps, s.ID)
		retraces = retraces || (*swap.Before == *s.Target && u.ledger.replaces(s, program(swap.Target)))
		switch {
		case u.ledger.replaces(s, program(swap.Before)) && *swap.Target == *s.Target:
			w.member(id, group, u.programs.previous(ctx, s), false, false)
			return w, true
		case *swap.Before != *s.Target || !u.ledger.replaces(s, program(swap.Target)):
		case program(s.Target) == executor.Program{}: // a rebuilt plan does not know it
		case u.req.rollingBack && stepOf(group, plan.Start).Point:
		default:
			if !u.ledger.p.Done[s.ID] { // a later rollback must know that the member has moved
				_ = u.ledger.note(record{Kind: journal.Intent, Step: s.ID}) // beginUndo meets the error too
			}
			u.ledger.redo([]string{stepOf(u.ledger.steps, plan.Finish).ID}) // the swaps have saved definitions again
			w.move(id, s, plan.Stop, plan.Swap, plan.Start, plan.Ready)
			return w, true
		}
	}
	if retraces || !(fromhosts.Run{Plan: u.ledger.plan}).BetweenEtcds() || program(swap.Before) == (executor.Program{}) {
		return w, false
	}
	w.member(id, []plan.Step{swap}, swap.Before, false, false)
	clear(w.undoes)
	return w, true
}
