package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
)

// This file connects an outage with the run whose steps it does.

// givenUp is the text of the last record of a plan whose outage has failed. The next command makes a new plan.
const givenUp = "given up"

// outages builds the [outage] of a plan or a rollback, walks it, and reports its failure.
type outages struct {
	o        *RunOptions
	show     *display.Screen
	check    *health.Checker
	runner   *stepRunner
	req      *request
	ledger   *ledger
	fleet    *fleet
	walker   *walker
	dialog   *dialog
	advisor  *advisor
	routes   *routeKeeper
	v2       *v2Keys
	swapper  *swapper
	programs *programs
	promise  *promise
	guard    *guard
}

// outageOf returns the outage of the plan or the rollback in progress. If that has none, it is never unfinished.
func (r *outages) outageOf() outage { return r.newOutage(r.ledger.walking()) }

func (r *outages) newOutage(route []plan.Step) outage {
	if end := slices.Index(ids(route), stepOf(route, plan.VerifyData).ID); end >= 0 {
		route = route[:end+1] // later steps may take a member back by itself
	}
	stops := func(name string) bool { return Swaps(route, name) || !staysDown(route, name) }
	return outage{
		log: outageLog{route: route, names: lists.Filter(r.fleet.names, stops), removed: r.ledger.removed,
			journal: r.ledger.j, progress: r.ledger.p},
		hosts: r.fleet.hosts(), control: r.fleet.control(), check: r.check, wire: r.fleet.w, show: r.show, dependents: r.promise.dependents,
		rules: r.fleet.rules, judge: r.fleet.judge, gate: r.fleet.startGate, startable: r.guard.allStartable,
		removedV2: r.v2.removedV2,
		serving: func(ctx context.Context, views []view) {
			r.promise.enforceAuth(ctx, views) // the end of the command tries again, and reports
		},
	}
}

// protectAfterOutage moves the edits of the launchers behind an outage, which may yet put the earlier programs back.
func protectAfterOutage(steps []plan.Step) []plan.Step {
	end := 1 + slices.IndexFunc(steps, func(s plan.Step) bool { return s.Kind == plan.VerifyData })
	edits := lists.Filter(steps[:end], protects)
	for i := range edits {
		edits[i].WayBack = steps[end-1].WayBack
	}
	return slices.Concat(slices.DeleteFunc(slices.Clone(steps[:end]), protects), edits, steps[end:])
}

// ofOutage makes an act of a step of an outage.
func (r *outages) ofOutage(step func(outage, context.Context) (string, error)) stepFunc {
	return func(ctx context.Context, _ plan.Step) (string, error) { return step(r.outageOf(), ctx) }
}

// permitOutage checks all that can be known before the members stop for a rollback, says what will change, and asks.
func (r *outages) permitOutage(ctx context.Context, route []plan.Step, views []view) error {
	o := r.newOutage(route)
	err := runner.Verify(ctx, o.requires())
	if err == nil {
		err = o.examine(ctx, views, !r.o.readOnly)
	}
	if ctx.Err() != nil {
		return r.walker.stopped(context.Cause(ctx))
	}
	if unmet, ok := errors.AsType[*verdict.Unmet](verdict.Of("all members can be stopped", err)); ok {
		return runner.Stop{Block: true, What: unmet.Error() + ". Nothing was changed", State: r.check.State()}.WithAdvice(
			advice.Stepsf("%s; %s retries", cmp.Or(unmet.Next, verdict.FixCause), r.req.command(r.req.words()...)))
	}
	switch {
	case r.o.readOnly:
		return nil
	case stepOf(route, plan.StopAll).OnlyIfDown: // it needs no consent to an outage
		return r.dialog.review(route, "Roll "+r.ledger.plan.Cluster+" back now?")
	}
	question := "Stop all members, and start them with their earlier programs?"
	if o.log.rebuilds() {
		question = fmt.Sprintf("Stop all members, and rebuild their data for etcd %s?", o.job().Etcd.MinorString())
	}
	if r.dialog.reviews() {
		question = r.dialog.stepsText(route) + question
	}
	return r.walker.explainEnd(r.runner.Confirm(o.log.id(), question))
}

// failOutage ends a plan or a rollback whose outage cannot go on, and says how the members stand. Unless they need
// this run's records to get further, it closes the run, so that the operator can go in any direction.
func (r *outages) failOutage(ctx context.Context, cause error) error {
	ctx = context.WithoutCancel(ctx) // the members are down
	o := r.outageOf()
	failed := failureAt(lists.First(o.log.route, r.ledger.pending), cause)
	undo := outageUndo{outage: o, log: o.log, hosts: o.hosts, check: r.check, show: r.show,
		swap: r.swapper.swap, previous: r.programs.previous}
	after, undid := undo.settle(ctx, failed.Err)
	next := advice.Stepsf("%s resumes it", r.req.command("apply"))
	switch back := r.ledger.p.Back != nil; {
	case back && after == halfUndone:
		next = advice.Stepsf("%s brings back the other members", r.req.command("rollback"))
	case back && (after == halfPlanned || (after == asPlanned && o.log.rebuilds())):
		next = r.advisor.resumesBack()
	case back:
		next = advice.Stepsf("%s retries", r.req.command(r.req.words()...))
		if o.log.rebuilds() && !stepOf(o.log.route, plan.StopAll).OnlyIfDown {
			next = advice.Stepsf("%s retries", r.req.command(viaWords(plan.ViaSnapshot)...))
		}
		r.giveUpRollback(o, failed.Step, after)
	case after == halfUndone:
		next = advice.Stepsf("%s brings back the other members", r.req.command("apply"))
	case after != halfPlanned:
		next = advice.Orf("%s, or %s", advice.Retry, advice.Stepsf("name another release: %s", toRelease(r.req.file)))
		o.log.note(record{Kind: journal.End, Text: givenUp})
		if r.ledger.moved(r.ledger.steps) {
			r.routes.writeRoutes(ctx)
		}
	}
	if stop, ok := errors.AsType[*runner.Stop](cause); ok && after == untouched && stop.Block {
		return stop // it has its own advice
	}
	stop := r.advisor.report(failed, next)
	stop.Undid = undid
	stop.Block = after == untouched && errors.As(failed.Err, new(*verdict.Unmet))
	return stop
}

// giveUpRollback records that a rollback was given up at a step.
func (r *outages) giveUpRollback(o outage, at plan.Step, after outageEnd) {
	ended := journal.Replay(r.ledger.j.Records[:o.log.begin()]).Ended
	o.log.note(record{Kind: journal.Backed, Step: at.ID})
	if o.log.attempted(plan.Swap) || after == asPlanned {
		r.ledger.redo([]string{stepOf(r.ledger.steps, plan.Finish).ID}) // the swaps have saved definitions again
	} else if ended != "" {
		o.log.note(record{Kind: journal.End, Text: ended})
	}
}

// walkOutage walks a plan up to the end of its outage, and then reads the cluster afresh.
func (r *outages) walkOutage(ctx context.Context) error {
	o := r.outageOf()
	if !o.log.unfinished() {
		return nil
	}
	if r.req.member != "" {
		return refuseMemberOfOutage()
	}
	err := o.log.resume()
	if at := slices.IndexFunc(r.ledger.steps, func(s plan.Step) bool { return s.Point }); err == nil && at >= 0 && !o.log.stopped() {
		err = r.walker.explainEnd(r.dialog.confirmPoint(r.ledger.steps, at)) // not while the members wait
	}
	if err == nil {
		r.req.turn = r.ledger.steps
		r.promise.announce()
		err = r.walker.walk(ctx, r.ledger.steps[:slices.Index(ids(r.ledger.steps), stepOf(r.ledger.steps, plan.VerifyData).ID)+1])
	}
	if err != nil && !r.walker.lost {
		return r.failOutage(ctx, err)
	}
	if err == nil {
		r.routes.writeRoutes(ctx)
		r.promise.renew(ctx)
	}
	return err
}

// afterUndoneOutage returns a rollback that first ends the outage of an interrupted plan. Only members that then keep
// their new programs are left to back.
func (r *outages) afterUndoneOutage(back func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		stop, _ := errors.AsType[*runner.Stop](r.failOutage(ctx, errors.New("a rollback was requested")))
		switch {
		case r.ledger.p.Ended != givenUp:
			return stop
		case r.ledger.moved(r.ledger.steps), hasLeader(r.check.Observe(ctx)):
			r.show.Note("undone: %s", stop.Undid)
			return back(ctx)
		}
		stop.Step, stop.What = "", "the repair is undone, and the cluster is down as it was before"
		return stop.WithAdvice(advice.Orf("%s undoes an upgrade before the repair, %s repairs the cluster",
			r.req.command("rollback"), toRelease(r.req.file)))
	}
}

func toRelease(file string) advice.Next {
	return advice.Command("upgrade", "-f", cmp.Or(file, advice.Inventory), "--to", "VERSION")
}
