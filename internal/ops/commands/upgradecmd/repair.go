package upgradecmd

// This file has what the commands do differently for a plan that stops all members, and for a cluster that is down.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/observe/discover"
	"theseus/internal/ops/observe/hostfacts"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
)

// stopsAll reports whether a plan is run during an outage.
func stopsAll(p plan.Plan) bool {
	return slices.ContainsFunc(p.Steps, func(s plan.Step) bool { return s.Kind == plan.StopAll })
}

// onlyRevives reports whether a plan replaces only programs with which members are down. No rollback reverses that.
func onlyRevives(p plan.Plan) bool {
	swaps := lists.Filter(p.Steps, func(s plan.Step) bool { return s.Kind == plan.Swap })
	return len(swaps) > 0 && !slices.ContainsFunc(swaps, func(s plan.Step) bool { return !s.Unfit })
}

// question returns the verb with which to ask for a plan.
func (p proposal) question(usual string) string {
	if plan.NeedsRepair(p.facts.Members) {
		return "Repair"
	}
	return usual
}

func serves(m facts.Member) bool { return survey.Serves(facts.ExcuseAlarm(m)) }

// inRounds calls round, and calls it again if its run has only prepared the way to the target. That takes up to
// three rounds: an earlier run's data swap, a repair, and the upgrade.
func (v *verb) inRounds(round func() error) error {
	const most = 3
	inv, chosen := *v.inv, v.chosenTarget
	err := round()
	var open []outcome.Gap
	for n := 1; err == nil && v.goesOn; n++ {
		done := v.storedPlan()
		if n == most {
			return runcli.Refusal(command.CodeFailure, "the cluster was repaired, but keeps going down on "+done.To,
				advice.Stepsf("%s shows why", advice.Command("top", "-f", v.file)))
		}
		_, _ = fmt.Fprintf(v.prose(), "\n%s serves again on %s; checking it for the rest of the way\n", v.inv.Cluster, done.To)
		open = append(open, v.left.Gaps...)
		v.inv.Target, v.inv.Hops, v.chosenTarget = inv.Target, inv.Hops, chosen
		v.repaired = true
		err = afterRepair(done, round())
		open = lists.Filter(open, v.leavesOpen)
	}
	if err != nil || len(open) == 0 {
		return err
	}
	report := outcome.Of(open...)
	return command.Exit{Code: report.ExitCode(), Text: "the first run has left this open:\n" + strings.TrimSpace(report.Text())}
}

// leavesOpen reports whether an earlier round's gap outlasts this round. Every round checks its goal, and a run
// checks again what could not be checked.
func (r rounds) leavesOpen(g outcome.Gap) bool {
	return !g.OfGoal && (g.Outcome != outcome.Unknown || r.left.Outcome == "")
}

// rounds is what one round of [verb.inRounds] has found out.
type rounds struct {
	superseded bool // the stored run is unfinished, and is set aside
	detour     bool // the stored run must be completed first, and leads to another target
	repaired   bool // an earlier round has had a run
	goesOn     bool // the run has ended, and another must follow

	left outcome.Report // of the round's run; zero if it has had none
}

// afterRepair corrects the error of a later round, which may say that nothing was changed.
func afterRepair(done plan.Plan, err error) error {
	if err == nil {
		return nil
	}
	explain := func(text string) string {
		return fmt.Sprintf("the repair is done, and has left the cluster on %s. Of the upgrade after it: %s", done.To, text)
	}
	if reported, ok := errors.AsType[runcli.Reported](err); ok {
		if reported.Exit.Text != "" {
			reported.Exit.Text = explain(reported.Exit.Text)
		}
		return reported
	}
	if exit, ok := errors.AsType[command.Exit](err); ok {
		if exit.Text != "" {
			exit.Text = explain(exit.Text)
		}
		return exit
	}
	return fmt.Errorf("%s%w", explain(""), err)
}

// checkServes refuses to call a cluster done that has the target's version, but does not serve or keeps crashing.
func (v *verb) checkServes(ctx context.Context, members []facts.Member) error {
	troubles := lists.Map(lists.Filter(members, func(m facts.Member) bool { return !serves(m) }), facts.Trouble)
	if len(troubles) == 0 {
		for _, h := range hostfacts.Read(ctx, v.inv, hostfacts.Look) {
			if h.Restarting && h.Restarts > 1 {
				troubles = append(troubles, fmt.Sprintf("%s keeps crashing (%s)", h.Name, h.LastExit.Line))
			}
		}
	}
	if len(troubles) == 0 {
		return nil
	}
	why := human.Plain("no member needs another release, but " + strings.Join(troubles, "; "))
	return runcli.Refusal(command.CodeBlocked, why, advice.Cases(
		advice.Stepsf("%s shows the cause", advice.Command("top", "-f", v.file)),
		advice.Whenf("if the release is at fault, run %s with another", rollout.Command("", "--to", "VERSION", "-f", v.file))))
}

// showOutage prints what was found on each member, what will happen, and where the copies go.
func (m *migration) showOutage(w io.Writer, p proposal) error {
	heading := fmt.Sprintf("%s: %s → %s, with an outage", p.plan.Cluster, p.plan.From, p.plan.To)
	if plan.NeedsRepair(p.facts.Members) {
		heading = p.plan.Cluster + " is down:"
	}
	_, _ = fmt.Fprintf(w, "\n%s\n", heading)
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for i, member := range p.facts.Members {
		_, _ = fmt.Fprintf(table, "  %s\t%s\t%s\n", member.Name, human.Plain(discover.RunBy(m.inv.Members[i].Host, "")),
			human.Plain(foundOn(member)))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(w)
	for i, line := range outageOutline(p) {
		_, _ = fmt.Fprintf(w, "  %d. %s\n", i+1, human.Plain(line))
	}
	for _, line := range rollout.TrapLines(p.plan, m.manual) {
		_, _ = fmt.Fprintf(w, "     %s\n", line)
	}
	if lines := rollout.SettingLines(p.plan); lines != nil {
		_, _ = fmt.Fprintf(w, "\n%s\n", strings.Join(lines, "\n"))
	}
	_, err := io.WriteString(w, "\n"+warningsText(lists.Filter(p.remarks, func(r plan.Remark) bool {
		return r.Code != finding.NoQuorum.String() && r.Code != finding.NoResponse.String() // the table has said it
	})))
	return err
}

// foundOn describes a member's program and data in one line.
func foundOn(m facts.Member) string {
	o := m.Offline
	switch {
	case m.HostErr != "":
		return "its host cannot be read"
	case o == nil:
		return m.Runs() + ", " + human.Bytes(m.DBSize)
	}
	program, data := o.Program.String(), "data of version "+o.Cluster.MinorString()
	if o.ProgramErr != "" {
		program = "its program does not run"
	}
	if o.Damage != "" || o.Cluster.IsZero() {
		data = "no usable data"
	}
	if o.Damage == "" && o.Cluster.IsZero() && o.Log.Known() {
		data = "started empty, and has never served"
	}
	state := "stopped"
	switch {
	case o.ProgramErr != "":
		state = o.ProgramErr
	case m.Err == "" || (m.Running && o.Exit == nil):
		state = "running, without a leader"
	case o.Exit != nil && o.Exit.Cause != facts.LogStopped:
		state = "has exited: " + o.Exit.Line
	}
	return program + ", " + data + "; " + state
}

// outageOutline describes the steps of a plan that stops all members, one sentence for each phase.
func outageOutline(p proposal) []string {
	steps := p.plan.Steps
	passes := passesOf(steps)
	const aside = "a folder .theseus-aside-* in its data directory"
	var lines []string
	if len(passes) > 0 {
		lines = append(lines, copyLine(passes))
	}
	for _, s := range steps {
		switch s.Kind {
		case plan.StopAll:
			lines = append(lines, "Stop all members.")
		case plan.CopyAside:
			lines = append(lines, "Copy each member's data and WAL into "+aside+".")
		case plan.Rebuild:
			lines = append(lines, "Rebuild the newest data for "+p.plan.To+", with every write. The members get new IDs.")
		case plan.SwitchData:
			lines = append(lines, "Move each member's data and WAL into "+aside+", and put the new data in place.")
		case plan.StartAll:
			lines = append(lines, "Start "+startedText(steps)+", and verify that no write is lost.")
		}
	}
	if p.plan.Then != "" {
		lines = append(lines, "Then check the cluster, and show the plan that takes it to "+p.plan.Then+".")
	}
	return lines
}

// startedText names the members of an outage with their programs.
func startedText(steps []plan.Step) string {
	var programs []string
	members := map[string][]string{}
	start := lists.First(steps, func(s plan.Step) bool { return s.Kind == plan.StartAll })
	for _, s := range steps {
		if s.Kind == plan.Swap && !slices.Contains(start.Without, s.Member) {
			programs = lists.AppendNew(programs, s.Target.String())
			members[s.Target.String()] = append(members[s.Target.String()], s.Member)
		}
	}
	if len(programs) == 0 {
		return "the members"
	}
	return strings.Join(lists.Map(programs, func(p string) string { return strings.Join(members[p], ", ") + " with " + p }), "; ")
}
