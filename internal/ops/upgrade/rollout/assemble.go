package rollout

import (
	"time"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
)

// assemble builds the parts of a run. Each gets only parts that precede it, so the only calls in the other
// direction are the callbacks at the end. The plan and the path of a rollback change during a run: read them from
// the ledger and the request, not from o.
func assemble(o *RunOptions, j *session, w wire, began time.Time) *run {
	show, check := newChecker(o, w)
	watch := &watcher{check: check}
	steps := &stepRunner{Journal: j.Journal, Display: show, ErrorText: remote.OneLine, Ask: o.Ask, Yes: o.Yes}
	req := &request{file: o.File, finish: o.Finish, toEtcd: o.ToEtcd, via: o.Via, member: o.Member}
	ledger := &ledger{j: j, p: j.Progress, plan: o.Plan}
	fleet := &fleet{show: show, check: check,
		inv: o.Inventory, names: check.Names, executors: o.Hosts, w: w, file: o.File,
		undoing: ledger.undoing, idle: map[string]*stopwatch{}}
	walker := &walker{o: o, show: show, check: check, runner: steps, req: req, ledger: ledger, fleet: fleet}
	dialog := &dialog{o: o, show: show, check: check, runner: steps, req: req, ledger: ledger}
	advisor := &advisor{check: check, req: req, ledger: ledger, fleet: fleet}
	routes := &routeKeeper{o: o, show: show, ledger: ledger, fleet: fleet}
	v2 := &v2Keys{o: o, show: show, check: check, ledger: ledger, fleet: fleet, routes: routes}
	pin := &versionPin{o: o, show: show, check: check, req: req, ledger: ledger, fleet: fleet, walker: walker}
	swapper := &swapper{o: o, show: show, ledger: ledger, fleet: fleet}
	programs := &programs{show: show, req: req, ledger: ledger, fleet: fleet, dialog: dialog, routes: routes,
		tried: map[trial]bool{}}
	comparisons := newComparisons(o, show, check.Compared, req, ledger)
	promise := &promise{o: o, show: show, check: check, runner: steps, req: req, ledger: ledger, fleet: fleet,
		walker: walker, v2: v2, comparisons: comparisons, dependents: health.Dependents{}, ending: outcome.Of()}
	releaseGuard := &releaseGuard{o: o, show: show, check: check, runner: steps, ledger: ledger, fleet: fleet, dialog: dialog}
	guard := &guard{o: o, show: show, check: check, req: req, ledger: ledger, fleet: fleet, v2: v2,
		swapper: swapper, programs: programs, releaseGuard: releaseGuard}
	resumer := &resumer{show: show, check: check, ledger: ledger, fleet: fleet, pin: pin, guard: guard}
	changes := &changes{o: o, show: show, check: check, runner: steps, req: req, ledger: ledger, fleet: fleet,
		promise: promise, redone: map[string]bool{}}
	monitor := &monitor{o: o, show: show, check: check, ledger: ledger, fleet: fleet}
	sentry := &sentry{o: o, show: show, watch: watch, ledger: ledger, fleet: fleet}
	gatekeeper := &gatekeeper{o: o, show: show, check: check, ledger: ledger, fleet: fleet, v2: v2, monitor: monitor,
		comparisons: comparisons, filled: map[version.Version]uint64{}}
	restarter := &restarter{o: o, show: show, check: check, watch: watch, ledger: ledger, fleet: fleet, v2: v2, pin: pin,
		promise: promise, sentry: sentry, comparisons: comparisons}
	versions := &versionMover{show: show, check: check, req: req, ledger: ledger, fleet: fleet, sentry: sentry}
	operator := &operator{o: o, show: show, check: check, runner: steps, req: req, ledger: ledger, fleet: fleet,
		walker: walker, pin: pin, promise: promise, releaseGuard: releaseGuard, guard: guard, restarter: restarter}
	outages := &outages{o: o, show: show, check: check, runner: steps, req: req, ledger: ledger, fleet: fleet,
		walker: walker, dialog: dialog, advisor: advisor, routes: routes, v2: v2, swapper: swapper, programs: programs,
		promise: promise, guard: guard}
	launchers := &launchers{o: o, show: show, check: check, req: req, ledger: ledger, fleet: fleet, walker: walker,
		pin: pin, promise: promise}
	actor := &actor{o: o, show: show, ledger: ledger, fleet: fleet, v2: v2, pin: pin, swapper: swapper,
		programs: programs, resumer: resumer, gatekeeper: gatekeeper, restarter: restarter, versions: versions,
		operator: operator, outages: outages, launchers: launchers}
	undoer := &undoer{show: show, check: check, runner: steps, watch: watch, req: req, ledger: ledger,
		fleet: fleet, walker: walker, advisor: advisor, programs: programs, resumer: resumer}
	loader := &loader{o: o, show: show, check: check, req: req, ledger: ledger, fleet: fleet, walker: walker}
	summarizer := &summarizer{o: o, check: check, req: req, ledger: ledger, fleet: fleet, pin: pin, promise: promise,
		monitor: monitor, launchers: launchers, began: began}
	planner := &backPlanner{o: o, show: show, check: check, req: req, ledger: ledger, fleet: fleet, walker: walker,
		dialog: dialog, advisor: advisor, v2: v2, programs: programs, guard: guard, changes: changes, outages: outages}
	rollback := &rollback{o: o, show: show, check: check, req: req, ledger: ledger, fleet: fleet, walker: walker,
		dialog: dialog, advisor: advisor, routes: routes, v2: v2, promise: promise, resumer: resumer, changes: changes,
		outages: outages, launchers: launchers, undoer: undoer, planner: planner}
	rollforward := &rollforward{runner: steps, watch: watch, req: req, ledger: ledger, walker: walker, dialog: dialog,
		advisor: advisor, pin: pin, promise: promise, releaseGuard: releaseGuard, guard: guard, resumer: resumer,
		changes: changes, sentry: sentry, operator: operator, outages: outages, launchers: launchers, undoer: undoer}
	rules := &stepRules{o: o, check: check, watch: watch, req: req, ledger: ledger, fleet: fleet, walker: walker,
		dialog: dialog, pin: pin, programs: programs, releaseGuard: releaseGuard, guard: guard, changes: changes,
		sentry: sentry, operator: operator, outages: outages, undoer: undoer}
	r := &run{show: show, check: check, req: req, ledger: ledger, fleet: fleet, walker: walker,
		promise: promise, changes: changes, monitor: monitor, outages: outages, actor: actor, loader: loader,
		summarizer: summarizer, rollback: rollback, rollforward: rollforward, rules: rules}

	check.Interrupt = sentry.interruptOnCrash
	steps.Describe, steps.Evidence = r.rules.describe, r.rules.evidence
	steps.Before, steps.Requires = r.rules.approach, r.rules.requires
	steps.Do, steps.Hold, steps.Verify = r.actor.act, walker.keepLock, promise.verify
	return r
}

// newChecker returns the screen of a run, and the health checker that reports to it.
func newChecker(o *RunOptions, w wire) (*display.Screen, *health.Checker) {
	show := display.New(o.Out, o.Format)
	show.Brief = o.Brief && o.Format != "json"
	check := &health.Checker{Probe: w, Names: inventory.Names(o.Inventory), Hosts: o.Hosts, Limits: o.Limits, Display: show,
		Compared: o.Compared, ComparesLater: true} // type comparisons says when
	if check.Compared == nil {
		check.Compared = probe.Compared{}
	}
	return show, check
}
