package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/plan"
)

// The steps that protect a member from etcd's installer, and take that back.
const (
	Protect   plan.Kind = "protect"
	unprotect plan.Kind = "unprotect"
)

func protects(s plan.Step) bool {
	return s.Kind == Protect || s.Kind == unprotect || s.Kind == handBack
}

// WithoutProtection returns p without the steps of [WithProtection].
func WithoutProtection(p plan.Plan) plan.Plan {
	p.Steps = slices.DeleteFunc(slices.Clone(p.Steps), protects)
	return p
}

// WithProtection reads the hosts, and adds a step for each member that has traps which the tool can remove. It
// also returns the other traps. The IDs of p's steps stay.
func WithProtection(ctx context.Context, inv *inventory.Inventory, p plan.Plan) (plan.Plan, []oldinstaller.Trap) {
	steps, manual := protectSteps(ctx, inv, p.Steps, p.Steps)
	if last := lastOf(steps, "", func(k plan.Kind) bool { return k == plan.Finish }); last >= 0 && toEtcd(steps) {
		steps[last].Why = handBackWhy
	}
	p.Steps = steps
	return p, manual
}

// protectSteps is WithProtection for the steps of a plan, or of its rollback.
func protectSteps(ctx context.Context, inv *inventory.Inventory, planned, steps []plan.Step) ([]plan.Step, []oldinstaller.Trap) {
	var members []oldinstaller.Member
	for _, name := range inventory.Names(inv) {
		if swap := lastOf(steps, name, isSwap); swap >= 0 {
			to := steps[swap].Target
			m := trapsOf(inv, planned, name, to.Theseus, isFirst(planned, name, to))
			m.Planned, m.Release = program(to), etcdOf(to)
			m.Turn = swap
			members = append(members, m)
		}
	}
	found := oldinstaller.FindAll(ctx, members, searchTimeout)
	namesImage := func(t oldinstaller.Trap) bool { return t.Automatic && t.Kind != oldinstaller.Package }
	var all []plan.Step
	for i, after := range steps {
		all = append(all, after)
		m := lists.First(members, func(m oldinstaller.Member) bool { return m.Name == after.Member })
		s, needed := protection(strings.TrimSuffix(after.ID, string(after.Kind)), m, found)
		s.WayBack = after.WayBack
		switch last := lastOf(steps, after.Member, TakesDown); {
		case m.Name == "":
		case i == last && needed:
			all = append(all, s)
		case i < last && after.Kind == plan.Ready && slices.ContainsFunc(found, namesImage):
			s.Why = hopWhy // the run may end at any hop, and the earlier image cannot start there
			all = append(all, s)
		}
	}
	return protectAfterOutage(all), slices.DeleteFunc(found, oldinstaller.IsAutomatic)
}

const hopWhy = "name this version wherever the member would be created again"

// trapsOf describes a member for package oldinstaller. first says whether it has the release that it had before the plan.
func trapsOf(inv *inventory.Inventory, steps []plan.Step, name string, theseus, first bool) oldinstaller.Member {
	m := oldinstaller.Member{Inventory: inv, Name: name, Theseus: theseus}
	swaps := swapsOf(steps, name)
	m.Compatible = compatible(swaps)
	if theseus || len(swaps) == 0 {
		return m
	}
	m.Route = programsOf(swaps)
	if first && !toEtcd(swaps) {
		return m
	}
	m.Move = oldinstaller.Upgraded
	m.Settings = setting.Join(lists.Map(swaps, func(s plan.Step) *setting.Translation { return s.Settings })...)
	if first {
		m.Move = oldinstaller.Returned
		m.Settings = m.Settings.Reverse()
	}
	return m
}

// etcdOf returns the version of a program, unless that is Theseus.
func etcdOf(t *plan.Target) version.Version {
	if t == nil || t.Theseus {
		return version.Version{}
	}
	return t.Version
}

func swapsOf(steps []plan.Step, name string) []plan.Step {
	return lists.Filter(steps, func(s plan.Step) bool { return s.Kind == plan.Swap && s.Member == name })
}

// isFirst reports whether a program is the one that a member had before a plan, or a copy of it.
func isFirst(steps []plan.Step, name string, t *plan.Target) bool {
	swaps := swapsOf(steps, name)
	if len(swaps) == 0 || t == nil {
		return true
	}
	isTarget := func(s plan.Step) bool { return s.Target != nil && *s.Target == *t }
	sameRelease := matches(facts.Release{Version: t.Version, Theseus: t.Theseus}, swaps[0].Before)
	return t == swaps[0].Before || (sameRelease && !slices.ContainsFunc(swaps, isTarget))
}

// TrapLines returns a line for each trap that a plan removes or leaves to the operator.
func TrapLines(p plan.Plan, manual []oldinstaller.Trap) []string {
	announced := func(s plan.Step) bool { return protects(s) && s.Why != hopWhy }
	removed := lists.Map(lists.Filter(p.Steps, announced), func(s plan.Step) oldinstaller.Trap {
		return oldinstaller.Trap{Member: s.Member, Fix: s.Why}
	})
	return append(oldinstaller.Lines(removed, func(t oldinstaller.Trap) string { return t.Fix }),
		oldinstaller.Lines(manual, leftToOperator)...)
}

// leftToOperator says what the operator will have to do after the run, and why.
func leftToOperator(t oldinstaller.Trap) string {
	switch t.Kind {
	case oldinstaller.Unknown:
		return t.Why + "; the run looks again"
	case oldinstaller.Follows:
		return t.Fix
	}
	return "left to you afterwards: " + t.Why + "\n       fix: " + t.Fix
}

func isSwap(k plan.Kind) bool { return k == plan.Swap }

// lastOf returns the position of a member's last step of some kinds, or -1.
func lastOf(steps []plan.Step, member string, is func(plan.Kind) bool) int {
	for i, s := range slices.Backward(steps) {
		if s.Member == member && is(s.Kind) {
			return i
		}
	}
	return -1
}

// EndsOnEtcd reports whether the target of a plan is etcd.
func EndsOnEtcd(p plan.Plan) bool { return toEtcd(p.Steps) }

func involvesTheseus(steps []plan.Step) bool {
	ours := func(t *plan.Target) bool { return t != nil && t.Theseus }
	return slices.ContainsFunc(steps, func(s plan.Step) bool { return ours(s.Before) || ours(s.Target) })
}

// protection returns the step that makes a member's automatic fixes, if it has any.
func protection(idPrefix string, m oldinstaller.Member, found []oldinstaller.Trap) (plan.Step, bool) {
	own := lists.Filter(found, func(t oldinstaller.Trap) bool { return t.Member == m.Name && t.Automatic })
	kind := unprotect
	if m.Finish && m.Move == oldinstaller.Upgraded {
		kind = handBack
	} else if m.Theseus || m.Move == oldinstaller.Upgraded {
		kind = Protect
	}
	why := strings.Join(lists.Map(own, func(t oldinstaller.Trap) string { return t.Fix }), "; ")
	return plan.Step{ID: idPrefix + string(kind), Kind: kind, Member: m.Name, Why: why}, len(own) > 0
}

// exposed returns the members that may have traps.
func exposed(inv *inventory.Inventory, views []view, steps []plan.Step, p *progress) (members []oldinstaller.Member) {
	for _, v := range views {
		if m := exposure(inv, v, steps, p); m.Theseus || m.Move != oldinstaller.NotMoved || involvesTheseus(steps) {
			members = append(members, m)
		}
	}
	return members
}

// exposure describes one member. The journal speaks for one whose program is unknown.
func exposure(inv *inventory.Inventory, v view, steps []plan.Step, p *progress) oldinstaller.Member {
	swaps := swapsOf(steps, v.Name)
	var has *plan.Target // according to the journal
	first := true
	for i, s := range swaps {
		if p.Done[s.ID] {
			has = s.Target
			first = false
		} else if i == 0 {
			has = s.Before
		}
	}
	theseus := v.Theseus != ""
	switch {
	case !v.ShowsProgram() && len(swaps) == 0: // a plan leaves out the members that have its target
		theseus = involvesTheseus(steps) && !toEtcd(steps)
	case !v.ShowsProgram():
		theseus = has != nil && has.Theseus
	case len(swaps) > 0 && (first || !matches(facts.ReleaseOf(v), has)):
		first = matches(facts.ReleaseOf(v), swaps[0].Before)
	}
	m := trapsOf(inv, steps, v.Name, theseus, first)
	m.Finish = p.Ended != ""
	if m.Release = etcdOf(has); v.ShowsProgram() {
		m.Release = etcdOf(&plan.Target{Version: facts.ReleaseOf(v).Version, Theseus: theseus})
	}
	if v.Err != "" {
		m.Turn = -1 // its host may be down too
	}
	return m
}

// launchers keeps whatever else starts a member in step with its program, and hands the member back to it.
type launchers struct {
	o       *RunOptions
	show    *display.Screen
	check   *health.Checker
	req     *request
	ledger  *ledger
	fleet   *fleet
	walker  *walker
	pin     *versionPin
	promise *promise

	traps []oldinstaller.Trap // those that remain at the end
}

// protect does each of these kinds of step. The member is healthy whatever comes of it, so a failure does not stop the
// run: the trap is named at its end, and by status.
func (l *launchers) protect(ctx context.Context, s plan.Step) (string, error) {
	v := facts.Named(l.check.Observe(ctx), s.Member) // it may have been changed since an interrupted run
	v.Name = s.Member
	m := exposure(l.fleet.inv, v, l.ledger.steps, l.ledger.p)
	m.Finish = strings.HasPrefix(s.ID, sweepPrefix) && l.handsBack() && v.RunsEtcd()
	fixes, err := m.Protect(ctx)
	if err != nil {
		l.show.Note("warning: could not %s %s: %s", s.Kind, s.Member, remote.OneLine(err))
		return "not done", context.Cause(ctx)
	}
	return cmp.Or(strings.Join(fixes, "; "), "nothing to do"), nil
}

// searchTimeout bounds the search of one host for launchers, which takes many calls.
const searchTimeout = 3 * time.Minute

// sweepPrefix begins the IDs of the steps of a sweep.
const sweepPrefix = "p"

// sweep ends a command. It hands the members back after an upgrade to etcd, removes the traps that have appeared or
// stayed since the plan was made, and notes the others. A migration removes traps only if its plan has announced that.
func (l *launchers) sweep(ctx context.Context) error {
	if l.o.Scratch {
		return nil
	}
	members := exposed(l.fleet.inv, l.check.Observe(ctx), l.ledger.steps, l.ledger.p)
	for i := range members {
		members[i].Finish = l.handsBack()
		members[i].First = !l.req.tidies() && !l.req.partial()
	}
	traps := oldinstaller.FindAll(ctx, members, searchTimeout)
	l.adviseOnTools(ctx)
	allowed := l.handsBack() || hasStep(l.ledger.steps, Protect)
	if l.req.rollingBack {
		allowed = l.req.member == "" // a further step would hide from status which member was rolled back
	}
	var steps []plan.Step
	for _, m := range members {
		if s, ok := protection(fmt.Sprintf("%s%d-%s-", sweepPrefix, len(l.ledger.j.Records), m.Name), m, traps); ok && allowed {
			steps = append(steps, s)
		}
	}
	if len(steps) > 0 {
		if err := l.walker.walk(ctx, steps); err != nil {
			return err
		}
		traps = oldinstaller.FindAll(ctx, members, searchTimeout)
	}
	if ctx.Err() != nil && l.handsBack() { // the run stays open, so that the same command completes it
		return l.walker.stopped(ctx.Err())
	}
	l.traps = l.reportLaunchers(traps)
	return nil
}
