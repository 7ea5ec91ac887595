package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/peercheck"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
)

// guard has the preconditions of a run's steps. It changes nothing.
type guard struct {
	o            *RunOptions
	show         *display.Screen
	check        *health.Checker
	req          *request
	ledger       *ledger
	fleet        *fleet
	v2           *v2Keys
	swapper      *swapper
	programs     *programs
	releaseGuard *releaseGuard
}

// startOrRepair is the advice for members that do not serve. The command adds a line on each of them.
func startOrRepair(who string) advice.Next {
	return advice.Action("start or repair " + who).As(advice.StartMember)
}

// destructive reports whether a step stops or redefines a member, or changes the cluster version.
func destructive(k plan.Kind) bool {
	return k == plan.Stop || k == plan.Swap || k == plan.Lower || k == plan.Release || k == plan.StopAll || k == plan.SwitchData
}

// requires returns what must be true immediately before a step, forward or back.
func (g *guard) requires(s plan.Step) []runner.Precondition {
	switch {
	case g.ledger.removed[s.Member]:
		return nil
	case s.Kind == plan.Stop:
		return g.stopRequires(s)
	case s.Kind == plan.Swap:
		return g.swapRequires(s)
	case s.Kind == plan.Start:
		return g.startRequires(s)
	case s.Kind == plan.Lower:
		return g.lowerRequires(s)
	case s.Kind == plan.Release && g.ledger.endsOnEtcd():
		return []runner.Precondition{{What: "an etcd member keeps the cluster version down", Check: g.releaseGuard.etcdRemains}}
	case s.Kind == plan.Release:
		return []runner.Precondition{
			{What: "all members run Theseus and are healthy", Check: g.releaseGuard.allUpgraded},
			{What: "all members have the same data", Check: g.releaseGuard.sameData},
		}
	}
	return nil
}

// inspected returns the precondition that reads the state of a swap's member into st. On the way
// forward, the member must have one of the swap's two programs.
func (g *guard) inspected(swap plan.Step, st *executor.State) runner.Precondition {
	check := func(ctx context.Context) error {
		var err error
		if *st, err = g.fleet.inspect(ctx, swap.Member); err != nil {
			return verdict.Unknown(remote.OneLine(err),
				advice.Action("make its host reachable").As(advice.RestoreLogin, swap.Member))
		}
		before := program(swap.Before)
		known := g.ledger.replaces(swap, st.Program) || st.Program == program(swap.Target)
		if known || g.ledger.p.Back != nil || before == (executor.Program{}) {
			return nil
		}
		return verdict.No(fmt.Sprintf("%s runs %s, but the plan expects %s", swap.Member, st.Program, before),
			advice.Actionf("put %s back, or roll back and create a new plan", before))
	}
	return runner.Precondition{What: swap.Member + " is as the plan expects", Check: check}
}

// stopRequires returns the preconditions of a stop: the member can come back, and the cluster can do
// without it. A member that is down already has nothing to lose.
func (g *guard) stopRequires(s plan.Step) []runner.Precondition {
	swap := stepOf(groupIn(g.ledger.walking(), s.ID), plan.Swap)
	if swap.Target == nil {
		return nil // the runner refuses the step
	}
	var st executor.State
	all := []runner.Precondition{g.inspected(swap, &st)}
	for _, p := range g.comesBack(swap) {
		all = append(all, runner.Precondition{What: p.What, Check: func(ctx context.Context) error {
			if !st.Running {
				return nil
			}
			return p.Check(ctx)
		}})
	}
	return all
}

// comesBack returns the preconditions of restarting a running member with the program of a swap.
func (g *guard) comesBack(swap plan.Step) []runner.Precondition {
	name := swap.Member
	return []runner.Precondition{
		g.startable(g.ledger.walking(), swap, false),
		{What: name + " can open its v2 data", Check: func(ctx context.Context) error { return g.v2.fitsV2(ctx, swap) }},
		{What: "the cluster can do without " + name, Check: func(ctx context.Context) error {
			return g.spare(ctx, swap)
		}},
	}
}

// swapRequires returns the preconditions of a swap. Whether the program can start was asked before
// the stop. Now that the member is down, trying it is faster than asking again.
func (g *guard) swapRequires(s plan.Step) []runner.Precondition {
	var st executor.State
	stopped := func(ctx context.Context) error {
		switch {
		case !st.Running || st.Program == program(s.Target) || g.fleet.downOrLooping(ctx, s.Member):
			return nil
		case !hasStep(groupIn(g.ledger.walking(), s.ID), plan.Stop):
			return verdict.No(s.Member+" was down when the plan was made, and is running now",
				advice.Or(Replan(g.req.file), advice.Actionf("stop %s yourself", s.Member)))
		}
		return verdict.No(s.Member+" is running, although it should be stopped",
			advice.Action("find out what started it"))
	}
	return []runner.Precondition{g.inspected(s, &st), {What: s.Member + " is stopped", Check: stopped}}
}

// lowerRequires returns the preconditions of a downgrade, which is of no use unless the programs
// that follow it can start.
func (g *guard) lowerRequires(s plan.Step) []runner.Precondition {
	led := func(ctx context.Context) error {
		j := g.fleet.judge(ctx)
		if _, ok := facts.Leader(j.Views); !ok {
			return verdict.Unknown("no member answers as the leader", startOrRepair("the members"))
		}
		if name := g.stoppedMember(ctx, j.Views); name != "" && j.Version.MinorString() != s.Version {
			return verdict.No(name+" is not running, and a downgrade needs every member", startOrRepair("it"))
		}
		return j.May(safety.ChangeVersion)
	}
	steps := g.ledger.walking()
	later := steps[slices.IndexFunc(steps, func(t plan.Step) bool { return t.ID == s.ID }):]
	return append(g.allStartable(later), runner.Precondition{What: "the members can lower the cluster version", Check: led})
}

// stoppedMember returns a member that its host shows as stopped, or "". One that only this machine cannot reach may
// still respond to its peers.
func (g *guard) stoppedMember(ctx context.Context, views []view) string {
	for _, v := range views {
		if v.Err == "" || g.ledger.removed[v.Name] {
			continue
		}
		if st, err := g.fleet.inspect(ctx, v.Name); err == nil && !st.Running {
			return v.Name
		}
	}
	return ""
}

// allStartable returns the preconditions that each swap among steps that is to come and is followed by a start
// brings its member back, and that the healthy ones will accept each other in the end.
func (g *guard) allStartable(steps []plan.Step) (all []runner.Precondition) {
	last := map[string]plan.Step{}
	for _, s := range steps {
		if s.Kind == plan.Swap && !g.ledger.p.Done[s.ID] && !g.ledger.removed[s.Member] && hasStep(groupIn(steps, s.ID), plan.Start) {
			all, last[s.Member] = append(all, g.startable(steps, s, true)), s
		}
	}
	accept := func(ctx context.Context) error {
		var starts []peercheck.Start
		views := g.check.Observe(ctx)
		for _, v := range views {
			if swap, ok := last[v.Name]; ok && facts.Fine(v) {
				starts = append(starts, startOf(swap))
			}
		}
		return g.peers().Accept(ctx, views, starts...)
	}
	return append(all, runner.Precondition{What: "the members will accept each other afterwards", Check: accept})
}

func (g *guard) peers() peercheck.Checker {
	return peercheck.Checker{Inventory: g.fleet.inv, Hosts: g.fleet.executors, Undo: g.req.rollingBack || g.ledger.p.Back != nil}
}

func startOf(swap plan.Step) peercheck.Start {
	release := facts.Release{Version: swap.Target.Version, Theseus: swap.Target.Theseus}
	return peercheck.Start{Name: swap.Member, Release: release}
}

// startable is the precondition that a member comes back with a swap's program. If that is asked ahead of its
// turn, the cluster version may still change.
func (g *guard) startable(steps []plan.Step, swap plan.Step, ahead bool) runner.Precondition {
	name, p, hosts := swap.Member, program(swap.Target), g.fleet.hosts()
	hosts.Swapping = true
	check := func(ctx context.Context) error {
		h := hosts.One(ctx, survey.Program, name)
		if h.StateErr == nil {
			h.Release.Version, h.StartErr = swap.Target.Version, g.tryStart(ctx, steps, swap)
		}
		j, action := g.fleet.judge(ctx), safety.Restart
		if ahead {
			j.Version = version.Version{}
		}
		if !g.ledger.undoing() { // an undo is what stops a member that has come up in another cluster
			action |= safety.Observe | safety.Identify
		}
		if g.ledger.p.Back != nil && !facts.Fine(j.View(name)) && h.State.DataDir == h.Settings.DataDir {
			h.Usage.Idle = false // the new program may never open the data
		}
		return j.Check(action, g.subject(h))
	}
	return runner.Precondition{What: fmt.Sprintf("%s can start with %s", name, p), Check: check}
}

// tryStart asks a member's host whether a program is of the planned version, and accepts the member's settings.
func (g *guard) tryStart(ctx context.Context, steps []plan.Step, swap plan.Step) error {
	name, t := swap.Member, swap.Target
	err := g.swapper.checkStart(ctx, steps, swap)
	if no, ok := errors.AsType[*executor.StartError](err); ok {
		return verdict.Refuse(g.makeStartable(name, t, no), "%s would not start with %s: %s", name, program(t), no.Why)
	}
	if err != nil {
		return err
	}
	if err := g.programs.wrongProgram(ctx, name, t); err != nil {
		return verdict.Refuse(g.orOnNewHost(advice.Actionf("install %s as %s", t, program(t)), t), "%s: %v", name, err)
	}
	if g.req.rollingBack && g.ledger.canReplan() && g.programs.mayBeNewBuild(ctx, name) {
		return verdict.Refuse(g.applyOld(), "%s has %s already, which is the new build if its host was set up since "+
			"the upgrade: both report the same version, and the host has no copy to compare it with", name, program(t))
	}
	return nil
}

// makeStartable is the advice for a program that would not start.
func (g *guard) makeStartable(name string, t *plan.Target, no *executor.StartError) advice.Next {
	fix := advice.Action(no.Next).As(advice.FixCause, name)
	if no.Cause != executor.ProgramMissing {
		return fix
	}
	return g.orOnNewHost(fix, t)
}

// orOnNewHost adds the way back for a host that was set up after the upgrade, and has never had the old program.
func (g *guard) orOnNewHost(fix advice.Next, old *plan.Target) advice.Next {
	if !g.req.rollingBack || (old.Theseus && !g.ledger.canReplan()) {
		return fix
	}
	instead := advice.Action(`see "In a migrated cluster" in docs/operate/membership.md`)
	if old.Theseus {
		instead = g.applyOld()
	}
	return advice.Orf("%s (%s)", fix, advice.Whenf("if its host was set up since the upgrade, %s", instead))
}

func (g *guard) applyOld() advice.Next {
	return advice.Stepsf("apply the old program instead, with %s", g.req.command("apply", "--binary", "FILE"))
}

// sameMember is the precondition that a member's definition starts that member, and no new cluster.
func (g *guard) sameMember(name string) runner.Precondition {
	return runner.Precondition{What: name + " will start on its own data", Check: func(ctx context.Context) error {
		return g.fleet.rules(ctx).Check(safety.Launch, g.subject(g.fleet.hosts().One(ctx, survey.Data, name)))
	}}
}

// subject prepares a host for the rules, and says so if its set-up hides the data from them.
func (g *guard) subject(h survey.Host) safety.Subject {
	computed := errors.Is(h.HostErr, launch.ErrOpaque)
	if h = h.AsVisible(); computed {
		g.show.Note("the data directory of %s is not checked: its definition is not fully understood", h.Name)
	} else if h.DataHidden() {
		g.show.Note("the data directory of %s is not checked: it %s", h.Name, executor.ErrUnreachable)
	}
	return safety.Subject{Host: h, WasBroken: g.ledger.p.Broken[h.Name]}
}

// spare answers whether the cluster can do without a swap's member. On the way back it can also if
// the member is part of no quorum, since the old program may be what restores one.
func (g *guard) spare(ctx context.Context, swap plan.Step) error {
	answer := g.othersStand(ctx, swap)
	if answer != nil && g.ledger.p.Back != nil && g.fleet.outOfQuorum(ctx, swap.Member) {
		return nil
	}
	return answer
}

// othersStand answers whether the other voters are a quorum that can connect anew, and whether
// they and the member will accept each other once it runs the swap's program.
func (g *guard) othersStand(ctx context.Context, swap plan.Step) error {
	name := swap.Member
	j := g.fleet.judge(ctx)
	j.Members = nil // every member's own list counts, not only the leader's
	views := j.Views
	m := survey.Member{View: j.View(name), Listed: true}
	switch without := j.Without(m); {
	case j.MayLose(safety.Interrupt, m) != nil:
		next := startOrRepair("the other members")
		if g.ledger.p.Back != nil {
			next = advice.Orf("%s, or %s", next, advice.Actionf("stop %s yourself if the cluster has no quorum", name))
		}
		return verdict.No("not stopped: "+without.String(), next)
	case g.ledger.unannounced(without) && !g.o.Yes && !g.ledger.p.Yes[outageID]:
		return verdict.No("not stopped: the cluster would be unavailable, which was not confirmed",
			advice.Action("confirm it"))
	}
	return g.peers().Restart(ctx, views, startOf(swap))
}

// allUpgraded answers whether the cluster version can rise. While one member does not report its
// version, or runs etcd, removing the pin would only give up its protection.
func (g *releaseGuard) allUpgraded(ctx context.Context) error {
	const stays = "the cluster version stays pinned: "
	j := g.fleet.judge(ctx)
	for _, v := range j.Views {
		if bad := facts.Trouble(v); bad != "" {
			return verdict.No(stays+bad, startOrRepair("it"))
		}
		if v.Theseus == "" && v.Server.Trunc().Less(lastVersion(g.ledger.steps)) {
			return verdict.No(fmt.Sprintf("%s%s runs etcd %s", stays, v.Name, v.Server),
				advice.Action("upgrade it by hand, or roll back and create a new plan"))
		}
	}
	for _, h := range g.fleet.hosts().All(ctx, survey.Process) { // the last step must not remove another member's copies
		if err := j.MayOn(safety.Identify, h); err != nil {
			return err
		}
	}
	return j.May(safety.ChangeAll | safety.ChangeVersion)
}

func (g *releaseGuard) sameData(ctx context.Context) error {
	views := g.check.Observe(ctx)
	g.check.Compared.ForgetCheap(views)
	_, err := g.check.VerifyData(ctx, views, func(string) bool { return false })
	if errors.Is(err, health.ErrDiffer) {
		return verdict.No(err.Error(), advice.Next{})
	}
	return err
}

// etcdRemains answers whether a return to etcd can remove the pin without letting the cluster version rise.
func (g *releaseGuard) etcdRemains(ctx context.Context) error {
	if slices.ContainsFunc(g.check.Observe(ctx), view.RunsEtcd) {
		return nil
	}
	return verdict.Unknown("no member answers as etcd", startOrRepair("the members"))
}
