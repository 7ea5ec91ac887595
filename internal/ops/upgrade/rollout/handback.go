package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/plan"
)

// This file makes sure that each member would come back from its own launcher, during a run and after it.

// FlagStaleLauncher accepts a launcher that this tool cannot edit, and that would not bring its member back.
const FlagStaleLauncher = "allow-stale-launcher"

// handBack is the step that leaves a member on etcd to the site's own launcher. It follows the verification of the
// result, so a plan announces it in its last step.
const handBack plan.Kind = "hand-back"

const handBackWhy = "hand each member back to its own launcher, and remove this tool's overrides and saved definitions"

// complete reports whether a command has brought all members to the target, with no version pin left.
func (l *launchers) complete() bool {
	return !l.req.rollingBack && !l.req.partial() && l.pin.held == nil
}

// handsBack reports whether the command's sweep also removes what an upgrade to etcd has left on the hosts.
func (l *launchers) handsBack() bool {
	return l.req.tidies() || (l.complete() && toEtcd(l.ledger.steps))
}

// keepInStep changes a member's launchers together with it. It comes after each step that has succeeded.
func (l *launchers) keepInStep(ctx context.Context, s plan.Step) error {
	entry, _ := l.fleet.inv.Member(s.Member)
	_, settles := l.fleet.executors[s.Member].(executor.Settler)
	_, contained := l.fleet.executors[s.Member].(executor.Contained)
	process := settles && entry.Host.Traits().InInventory
	protected := slices.ContainsFunc(l.ledger.steps, func(t plan.Step) bool { return t.Kind == Protect && t.Member == s.Member })
	var do func(context.Context) error
	switch {
	case l.o.Scratch:
	case s.Kind == plan.Stage && process:
		do = oldinstaller.Member{Inventory: l.fleet.inv, Name: s.Member}.NoteLaunchers
	case s.Kind == plan.Swap && (process || (contained && protected && !s.Target.Theseus && !involvesTheseus(l.ledger.steps))):
		do = l.swapped(s).Follow
	case s.Kind == plan.Ready && protected && l.ledger.undoing(): // a rollback has steps for that
		do = l.swapped(s).Restore
	}
	if do == nil {
		return nil
	}
	err := remote.Bounded(ctx, health.StageTimeout, do)
	if err != nil && s.Kind == plan.Swap && l.ledger.p.Back == nil {
		return fmt.Errorf("change the start script of %s: %w", s.Member, err)
	}
	if err != nil { // the way back must not leave the member down for that
		l.show.Note("warning: the launcher of %s may not start it: %s", s.Member, remote.OneLine(err))
	}
	return nil
}

// swapped describes a member that has just been given the program of a step.
func (l *launchers) swapped(s plan.Step) oldinstaller.Member {
	m := oldinstaller.Member{Inventory: l.fleet.inv, Name: s.Member, Theseus: releaseOf(s.Target).Theseus,
		Move: oldinstaller.Upgraded, Route: programsOf(swapsOf(l.ledger.steps, s.Member)),
		Settings: s.Settings, Release: etcdOf(s.Target)}
	if isFirst(l.ledger.steps, s.Member, s.Target) {
		m.Move = oldinstaller.Returned
	}
	return m
}

// programsOf returns the program before a member's swaps, and that of each.
func programsOf(swaps []plan.Step) []executor.Program {
	if len(swaps) == 0 {
		return nil
	}
	targets := lists.Map(swaps, func(s plan.Step) executor.Program { return program(s.Target) })
	return append([]executor.Program{program(swaps[0].Before)}, targets...)
}

// compatible reports whether a member's earlier program and settings still work after its swaps.
func compatible(swaps []plan.Step) bool {
	if len(swaps) == 0 || swaps[0].Before == nil || swaps[0].Before.Theseus {
		return false
	}
	edits := func(s plan.Step) bool { return s.Settings != nil && len(s.Settings.Changes) > 0 }
	return swaps[0].Before.Version.SameMinor(finalTarget(swaps).Version) && !slices.ContainsFunc(swaps, edits)
}

// StaleLaunchers returns what the operator has to accept before a plan begins, given the traps that it leaves to them.
// Under a version pin the old etcd can still start, so there it is finish that asks.
func StaleLaunchers(p plan.Plan, manual []oldinstaller.Trap) (consent.Loss, bool) {
	if hasStep(p.Steps, plan.Hold) || (!toEtcd(p.Steps) && releaseOf(stepOf(p.Steps, plan.Swap).Before).Theseus) {
		return consent.Loss{}, false
	}
	return staleLaunchers(manual)
}

func staleLaunchers(traps []oldinstaller.Trap) (consent.Loss, bool) {
	stale := lists.Filter(traps, oldinstaller.Blocks)
	why := oldinstaller.Lines(stale, func(t oldinstaller.Trap) string { return t.Why })
	fixes := lists.AppendNew(nil, lists.Map(stale, func(t oldinstaller.Trap) string { return t.Fix })...)
	return consent.Loss{
		Why:      "a member would not come back from a launcher that this tool cannot edit: " + strings.Join(why, "; "),
		Question: "You must then edit it before the next reboot: " + strings.Join(fixes, "; ") + ". Go on?",
		Instead:  advice.Action(strings.Join(fixes, "; ")),
	}, len(stale) > 0
}

// reportLaunchers says which members have no known launcher, and returns the other traps. Those that make the result
// of a complete upgrade, or of a rollback, less than complete become gaps.
func (l *launchers) reportLaunchers(traps []oldinstaller.Trap) []oldinstaller.Trap {
	missing := func(t oldinstaller.Trap) bool { return t.Kind == oldinstaller.NoLauncher }
	for _, line := range oldinstaller.Lines(lists.Filter(traps, missing), func(t oldinstaller.Trap) string { return t.Why + "; " + t.Fix }) {
		l.show.Note("%s", line)
	}
	traps = slices.DeleteFunc(traps, missing)
	if l.complete() || l.req.rollingBack {
		l.promise.ending.Add(gapsOf(traps, l.req.tidies() || toEtcd(l.ledger.steps), l.req)...)
	}
	return traps
}

// gapsOf returns a gap for each member that may not come back from its launcher, or that was not handed back,
// and one for all that would harm kubeadm.
// handsBack says that the command owes a check of every host.
func gapsOf(traps []oldinstaller.Trap, handsBack bool, req *request) (gaps []outcome.Gap) {
	again := advice.Stepsf("%s tries again", req.command("finish"))
	if req.rollingBack {
		again = req.retries()
	}
	if req.rollingBack && req.member != "" { // the rest is owed only when all members are back
		traps = lists.Filter(traps, func(t oldinstaller.Trap) bool {
			return t.Member == req.member && (t.Fatal || t.Kind == oldinstaller.Unknown)
		})
	}
	if slices.ContainsFunc(traps, func(t oldinstaller.Trap) bool { return t.Kind == oldinstaller.Kubeadm }) {
		gaps = append(gaps, outcome.Missing("the next kubeadm join or kubeadm upgrade may fail, or change etcd",
			advice.Stepsf("do what is left to do on the hosts; %s lists it again", req.command("status"))))
	}
	for _, t := range traps {
		switch why := t.Member + ": " + t.Why; {
		case t.Automatic && (t.Fatal || t.Kind == oldinstaller.Leftover):
			gaps = append(gaps, outcome.Missing(why, again))
		case t.Fatal:
			gaps = append(gaps, outcome.Missing(why, advice.Action(t.Fix)))
		case t.Kind == oldinstaller.Unknown && handsBack:
			gaps = append(gaps, outcome.Unverified(why, again))
		}
	}
	return gaps
}
