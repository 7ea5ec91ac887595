package rollout

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
	stages "theseus/internal/ops/output/progress"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/storage/vfs"
)

// RunOptions say what Run does and with what. Everything but Inventory, Hosts and Dir
// has a zero value that works.
type RunOptions struct {
	Inventory *inventory.Inventory
	Hosts     map[string]executor.Executor // by member's name; the caller closes them
	Plan      plan.Plan                    // taken for a new run; an unfinished one goes on with the plan that it has
	Dir       string                       // state directory: plan, journal, summary, lock
	File      string                       // the inventory's path, for the commands that messages name
	Limits    facts.Limits                 // zero: the inventory's
	FS        vfs.FS                       // nil: the operating system's
	Out       io.Writer                    // nil: nobody reads
	Format    string                       // text (default), live or json
	Yes       bool                         // pass the point of no return, and accept a changed cluster, without asking
	Finish    bool                         // end the hold, before which a run stops else
	Anew      bool                         // set a run that waits for its 'finish' aside, and begin another under the same hold
	ToEtcd    bool                         // Rollback also undoes the updates of Theseus since the migration
	Ask       func(question string) bool
	Backup    func(ctx context.Context) (id string, err error) // takes and proves one; nil: none can be made
	Changing  func()                                           // called before each step that changes a member or the cluster; may be nil
	NoCanary  bool
	Compared  probe.Compared // members whose data was just found equal, which the run keeps up to date; may be nil
	// Scratch says that the cluster is a rehearsal's copy. Nothing else starts its members, and the caller compares
	// large ones at the end.
	Scratch bool

	Observe time.Duration // how long the first member on each new release is watched; 0: the run does not wait

	Member  string // Run upgrades only this member; empty: all
	Brief   bool   // text shows only the main steps, warnings and failures
	Verbose bool   // text also explains what the members log

	// Review makes a rollback, or an apply that resumes, show its steps and ask, if there is an Ask.
	Review   bool
	Consents map[string]*consent.Consent // by flag, such as [FlagUnkept]; one that is missing is not given

	Via plan.Via // the path that Rollback is to take; empty: one that needs no consent
	// InstallTheseus puts Theseus on the hosts, if a rollback has to pass through it.
	InstallTheseus func(ctx context.Context) (plan.Target, error)

	PauseClients bool     // of a real leader, while it hands over
	TakeOver     bool     // the cluster's lock, from a run with another state directory
	Flags        []string // those that select the plan, for the advice to repeat a command that was locked out

	readOnly    bool // the journal is neither locked nor written
	pointAgreed bool // the operator has agreed to the plan's point of no return

	routes routeStore        // tests; with their wire, nil means none
	wire   wire              // tests; nil: the cluster itself
	hook   func(what string) // tests: every point where the program can be killed
}

// The journal's and the runner's types for the steps of an upgrade.
type (
	record     = journal.Record[plan.Step]
	progress   = journal.Progress[plan.Step]
	stepRunner = runner.Runner[plan.Plan, plan.Step]
	session    = runner.Session[plan.Plan, plan.Step]
	stepFailed = runner.Failed[plan.Step]
)

// run is one walk along a plan, forward or back. It connects the parts that do the work, none of which refers to it.
type run struct {
	show        *display.Screen
	check       *health.Checker
	req         *request
	ledger      *ledger
	fleet       *fleet
	walker      *walker
	promise     *promise
	changes     *changes
	monitor     *monitor
	outages     *outages
	actor       *actor
	loader      *loader
	summarizer  *summarizer
	rollback    *rollback
	rollforward *rollforward
	rules       *stepRules
}

// openRun opens the journal and everything that a walk needs.
func openRun(o RunOptions) (*run, error) {
	if o.FS == nil {
		o.FS = o.Inventory.FS()
	}
	if o.Limits == (facts.Limits{}) {
		l, err := o.Inventory.ParseLimits()
		if err != nil {
			return nil, err
		}
		o.Limits = l
	}
	began := time.Now()
	for _, m := range o.Inventory.Members {
		if o.Hosts[m.Name] == nil {
			return nil, fmt.Errorf("member %s has no host entry: add one to the inventory", m.Name)
		}
	}
	j, err := runner.Open[plan.Plan, plan.Step](o.FS, o.Dir, "", o.readOnly)
	if err != nil {
		return nil, err
	}
	if err := ClusterIdle(o.FS, o.Dir); err != nil {
		j.Close()
		return nil, err
	}
	j.Hook = o.hook
	w := o.wire
	if w == nil {
		if w, err = newLiveWire(o.Inventory); err != nil {
			j.Close()
			return nil, err
		}
	}
	return assemble(&o, j, w, began), nil
}

func (r *run) close() {
	r.monitor.canary.end()
	r.ledger.j.Unlock()
	r.show.Clear()
	r.fleet.w.Close()
	r.ledger.j.Close()
}

// Ended is the text of the last record of a run that went to its end.
const Ended = fromhosts.Finished

// Run carries a plan out, or goes on with the run that the state directory holds. The
// error is a *Stop when the run ended in good order before its end.
//
// Before each step its intent is durable in the journal, after it its result. So Run may
// be killed at any instruction and called again: a step with an intent and no result is
// done again, and each asks first whether it is done. Between a member's stop and its
// being ready again the end of ctx does not interrupt: the member is brought back first.
func Run(ctx context.Context, o RunOptions) (Summary, error) {
	r, err := openRun(o)
	if err != nil {
		return Summary{}, err
	}
	defer r.close()
	if err := r.walker.acquire(ctx); err != nil {
		return Summary{}, err
	}
	if err := r.loader.adopt(ctx); err != nil {
		return Summary{}, err
	}
	if err := r.loader.prepare(ctx); err != nil {
		return Summary{}, err
	}
	return r.perform(ctx, r.rollforward.forward)
}

// perform walks, with the canary and the table at work meanwhile, and sums up.
func (r *run) perform(ctx context.Context, walk func(context.Context) error) (Summary, error) {
	defer r.ledger.dropGivenUp()
	r.fleet.ending, r.fleet.allGoBack = ctx.Done(), r.req.rollingBack && r.req.member == ""
	if r.req.rollingBack && r.ledger.p.Back == nil && inOutage(r.ledger.steps, r.ledger.p) {
		walk = r.outages.afterUndoneOutage(walk)
	}
	if err := r.changes.identify(ctx); err != nil {
		return r.summarizer.finish(err), err
	}
	stopPainter := r.fleet.w.Spectate(func() func() {
		if !inOutage(r.ledger.walking(), r.ledger.p) || r.promise.found.ID != 0 { // a cluster that is down has no clients
			r.monitor.startCanary()
		}
		r.show.Extra = r.monitor.canary.now
		return r.monitor.painter(ctx)
	})
	err := walk(stages.With(ctx, func(line string) { r.show.Waiting("%s", line) }))
	stopPainter()
	return r.summarizer.finish(err), err
}

// SameSteps reports whether two plans do the same things in the same order.
func SameSteps(a, b plan.Plan) bool {
	a = WithoutProtection(a)
	b = WithoutProtection(b)
	return slices.EqualFunc(WithFinish(a).Steps, WithFinish(b).Steps, func(s, t plan.Step) bool {
		return s.ID == t.ID && s.Kind == t.Kind && s.Member == t.Member
	})
}

// WithPointAgreed returns options for a plan whose point of no return the operator has seen and accepted.
func WithPointAgreed(o RunOptions) RunOptions {
	o.pointAgreed = true
	return o
}
