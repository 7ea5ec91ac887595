package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
)

// recordReached is the kind of record that holds the cluster's ID and revision before a stop.
const recordReached journal.Kind = "reached"

// promise is what a command must preserve. It is observed anew by each command, because the operator may
// change the cluster while the version is pinned.
type promise struct {
	o      *RunOptions
	show   *display.Screen
	check  *health.Checker
	runner *stepRunner
	req    *request
	ledger *ledger
	fleet  *fleet
	walker *walker
	v2     *v2Keys

	comparisons *comparisons

	keeps safety.Result
	found survey.Cluster // at the start of the command

	dependents health.Dependents

	ending outcome.Report // what the command has left open so far
}

// begin observes the cluster. If an earlier command has left a member halfway, its revision still counts.
func (r *promise) begin(ctx context.Context, c survey.Cluster) {
	r.found = c
	r.keeps = safety.Keep(c)
	if r.o.wire == nil {
		auth, warnings := survey.KeptAuth(ctx, r.fleet.inv, c)
		r.keeps.Auth = auth
		r.ending.NotChecked = warnings
	}
	var earlier safety.Result
	for _, rec := range r.ledger.j.Records {
		if rec.Kind == recordReached {
			_ = json.Unmarshal([]byte(rec.Text), &earlier) // the record has a checksum
		}
	}
	halfway := r.ledger.undoing() || len(r.ledger.midway(r.ledger.walking())) > 0
	if restored := c.ID != 0 && r.keeps.Cluster != earlier.Cluster; halfway && !restored {
		r.keeps.Revision = max(r.keeps.Revision, earlier.Revision)
	}
}

// renew observes a cluster that was down at the start of the command, once it serves.
func (r *promise) renew(ctx context.Context) {
	if r.found.ID != 0 {
		return
	}
	if c := r.fleet.judge(ctx).Cluster; c.ID != 0 {
		revision := r.keeps.Revision
		r.begin(ctx, c)
		r.keeps.Revision = max(r.keeps.Revision, revision)
	}
}

// advance adds the writes that the cluster has before a stop.
func (r *promise) advance(ctx context.Context) {
	now := safety.Keep(r.fleet.judge(ctx).Cluster)
	if now.Cluster == 0 || r.ledger.undoing() {
		return
	}
	r.keeps.Cluster, r.keeps.Voters = cmp.Or(r.keeps.Cluster, now.Cluster), now.Voters
	r.keeps.Revision = max(r.keeps.Revision, now.Revision)
	text, _ := json.Marshal(r.keeps.For())                                 // it has only numbers
	_ = r.ledger.j.Append(record{Kind: recordReached, Text: string(text)}) // the step's own record reports the error
}

// result returns the state in which this command must leave the cluster. It follows from the request, so that
// a member which the steps leave out is noticed.
func (r *promise) result() safety.Result {
	want := r.keeps
	names := slices.Clone(r.fleet.names)
	for _, s := range r.ledger.steps {
		if s.Kind == plan.Swap && !r.ledger.removed[s.Member] {
			names = lists.AppendNew(names, s.Member)
		}
	}
	if r.req.member != "" {
		names = []string{r.req.member}
	}
	want = want.Including(MustServe(r.fleet.inv, r.req.member)...)
	goal := r.upgraded
	if r.req.rollingBack {
		goal = r.rolledBack
	}
	for _, name := range names {
		release, promised := goal(name)
		if !promised || staysDown(r.latestSteps(), name) {
			continue
		}
		want.Expect(safety.Expected{Name: name, State: safety.Serving, Release: release})
	}
	return want
}

// MustServe returns the members that must serve after a command, even if they were down before it: the one that it
// names, or else all but the standbys.
func MustServe(inv *inventory.Inventory, member string) []string {
	if member != "" {
		return []string{member}
	}
	return lists.Map(inv.Voters(), func(m inventory.Member) string { return m.Name })
}

// latestSteps returns the steps of the plan, or for a rollback those of the latest way back.
func (r *promise) latestSteps() []plan.Step {
	for _, rec := range slices.Backward(r.ledger.j.Records) {
		if r.req.rollingBack && rec.Kind == journal.Back {
			return rec.Steps
		}
	}
	return r.ledger.steps
}

// upgraded returns what a member must run after apply or finish. That includes one that has joined since the plan.
func (r *promise) upgraded(name string) (release facts.Release, promised bool) {
	if hasStep(r.ledger.steps, plan.StopAll) || r.ledger.plan.Then != "" { // each member may end on another release
		return releaseOf(finalTarget(swapsOf(r.ledger.steps, name))), true
	}
	if r.req.partial() { // it may go over one hop only
		return releaseOf(finalTarget(swapsOf(r.req.turn, name))), true
	}
	release = releaseOf(finalTarget(r.ledger.steps))
	if r.req.finish { // a newer Theseus may have been installed under the pin
		release.Product = ""
	}
	return release, Swaps(r.ledger.steps, name) || survey.Serves(r.found.View(name))
}

// rolledBack returns what a member that the run has swapped must run after a rollback.
func (r *promise) rolledBack(name string) (release facts.Release, promised bool) {
	first := r.ledger.firstSwap(name)
	var last plan.Step // of the undos and rollbacks
	for _, rec := range r.ledger.j.Records {
		for _, s := range rec.Steps {
			if s.Member == name && critical(s.Kind) {
				last = s
			}
		}
	}
	_, moved := r.ledger.lastSwap(name)
	switch {
	case !moved && last.ID == "":
		return release, false
	case r.ledger.p.Broken[name] && last.ID != "" && last.Kind != plan.Ready: // it need not become healthy
		return release, false
	case r.req.member != "": // one member goes back by one hop at a time
		return releaseOf(last.Target), true
	}
	return releaseOf(first.Before), true
}

// finalTarget returns the program at which a plan ends, or nil if it swaps none.
func finalTarget(steps []plan.Step) (last *plan.Target) {
	for _, s := range steps {
		if s.Kind == plan.Swap {
			last = s.Target
		}
	}
	return last
}

// announce shows the result, and where it falls short of what the command's name suggests.
func (r *promise) announce() {
	r.show.Note("expected result: %s", r.result())
	if text := hopText(r.ledger.steps, r.req.turn, r.req.member); text != "" {
		r.show.Note("%s", text)
	}
	for _, name := range r.fleet.names {
		if r.req.rollingBack && r.req.member == "" && r.ledger.firstSwap(name).ID == "" {
			r.show.Note("warning: %s keeps its program, because this upgrade did not change it", name)
		}
	}
}

// verify implements runner.Runner.Verify.
func (r *promise) verify(ctx context.Context, after *plan.Step) error {
	if after == nil {
		v := health.Verifier{Hosts: r.fleet.hosts(), Judge: r.fleet.rules(ctx), Limits: r.check.Limits, Screen: r.show}
		v.Probe = r.check.Probe
		v.Look = func(ctx context.Context) survey.Cluster { return r.fleet.judge(ctx).Cluster }
		if r.o.Scratch { // a rehearsal compares its members itself
			return cmp.Or(v.Verify(context.WithoutCancel(ctx), r.result()), r.noneLeftOut())
		}
		r.comparisons.forgetRestarted()
		v.Compared = r.check.Compared
		gaps, err := v.Conclude(ctx, r.result())
		r.ending.Add(gaps...)
		return cmp.Or(err, r.noneLeftOut())
	}
	// Waiting would let new writes hide lost ones, but the first status may be from before the log was applied.
	want := r.keeps.For(safety.Expected{Name: after.Member, State: safety.Running, Release: releaseOf(after.Target)})
	err := r.fleet.judge(ctx).Reached(want, safety.Outcome{})
	if err != nil {
		err = r.fleet.judge(ctx).Reached(want, safety.Outcome{})
	}
	if err == nil {
		r.renew(ctx)
	}
	return err
}

// noneLeftOut fails an upgrade of all members if one that the inventory lacks is not known to run the target.
func (r *promise) noneLeftOut() error {
	if r.req.rollingBack || r.req.member != "" {
		return nil
	}
	for _, p := range (safety.Judge{Cluster: r.found}).Unlisted() {
		m, known := r.found.ByID(p.ID)
		if known && (m.View.Err != "" || !matches(facts.ReleaseOf(m.View), finalTarget(r.ledger.steps))) {
			return verdict.Refuse(advice.Action("add it to the inventory"),
				"the member %s has no entry, and was left out", m.Label())
		}
	}
	return nil
}

// complete verifies the result of a command whose steps are done.
func (r *promise) complete(ctx context.Context) error {
	r.ending.Add(r.enforceAuth(ctx, r.check.Observe(ctx))...)
	err := r.runner.Complete(ctx, nil)
	if m, ok := errors.AsType[*runner.Mismatch](err); ok {
		return runner.Stop{What: "the result is not as planned: " + m.Error(), State: r.check.State()}.WithAdvice(
			advice.Stepsf("%s; %s", m.Next, r.req.continues()))
	}
	if err == nil {
		r.settleV2(ctx)
	}
	return err
}

// releaseOf returns the release of a program, or zero if the plan does not know it.
func releaseOf(t *plan.Target) facts.Release {
	if t == nil || t.Version.IsZero() || (!t.Theseus && t.Version.Patch == 0) { // that may stand for any patch
		return facts.Release{}
	}
	return facts.Release{Version: t.Version, Theseus: t.Theseus, Product: t.Product}
}

// matches reports whether a release is the wanted one, as far as the plan knows that.
func matches(is facts.Release, want *plan.Target) bool {
	if exact := releaseOf(want); exact != (facts.Release{}) {
		return is.Is(exact)
	}
	return want == nil || want.Version.IsZero() || (!is.Theseus && is.Version.SameMinor(want.Version))
}
