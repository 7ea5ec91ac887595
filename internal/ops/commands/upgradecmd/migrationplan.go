package upgradecmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/observe/discover"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
)

// showProposal prints the members, the plan in outline, and the findings that need a decision.
func (m *migration) showProposal(p proposal) (err error) {
	shown := p.plan
	if shown.Steps, err = rollout.StepsFor(p.plan, m.flags.member); err != nil {
		return m.refused(err)
	}
	defer m.warnOnce(p.local.warnings...) // the draft has printed nothing
	m.emitFindings(p.remarks)
	m.emitPlan(untilFinish(shown))
	w := m.prose()
	if m.verbose {
		return m.showPlan(w, shown, p.remarks)
	}
	if stopsAll(p.plan) {
		return m.showOutage(w, p)
	}
	fmt.Fprintf(w, "\n%s: %s → %s\n", shown.Cluster, shown.From, reachedBy(shown, m.flags.member))
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for i, member := range p.facts.Members {
		_, _ = fmt.Fprintf(table, "  %s\t%s\t%s\n", member.Name, sizeOrState(member), human.Plain(discover.RunBy(m.inv.Members[i].Host, "")))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	for i, line := range m.outline(rollout.UntilFinish(shown.Steps)) {
		fmt.Fprintf(w, "  %d. %s\n", i+1, line)
	}
	m.showWatch(w, "     ", shown.Steps)
	fmt.Fprintln(w, "     Meanwhile, a test client writes temporary keys to measure the effect on clients.")
	for _, line := range rollout.TrapLines(shown, m.manual) {
		fmt.Fprintf(w, "     %s\n", line)
	}
	if lines := rollout.SettingLines(shown); lines != nil {
		fmt.Fprintf(w, "\n%s\n", strings.Join(lines, "\n"))
	}
	fmt.Fprintf(w, "\n%s\n", m.costText(p.facts.Members, rollout.UntilFinish(shown.Steps)))
	for _, line := range m.routeLines(p) {
		fmt.Fprintln(w, line)
	}
	fmt.Fprintln(w)
	text := clientsText(p.remarks) + warningsText(lists.Filter(p.remarks, func(r plan.Remark) bool { // routeLines has said it
		return p.facts.Target.Theseus || r.Code != finding.WayBackEnds.String()
	}))
	if point, _ := p.plan.PointOfNoReturn(); point.Kind == plan.Release { // the outline has no step IDs
		text = strings.ReplaceAll(text, "step "+point.ID, "'theseus upgrade finish'")
	}
	_, err = io.WriteString(w, text)
	return err
}

// reachedBy names what the steps of a plan lead to. If they are those of one member, that may be a release on the way.
func reachedBy(shown plan.Plan, member string) string {
	if last := lastTarget(shown); member != "" && !last.Theseus && !last.Version.IsZero() && last.String() != shown.To {
		return fmt.Sprintf("%s on %s, on the way to %s", last, member, shown.To)
	}
	return shown.To
}

// sizeOrState returns the size of a member's database, or what is known of a member that does not respond.
func sizeOrState(m facts.Member) string {
	switch {
	case m.Err == "":
		return human.Bytes(m.DBSize)
	case m.Offline != nil && !m.Offline.Program.Version.IsZero():
		return "down on " + m.Offline.Program.String()
	}
	return "down"
}

// untilFinish returns p without the steps that only finish runs.
func untilFinish(p plan.Plan) plan.Plan {
	p.Steps = rollout.UntilFinish(p.Steps)
	return p
}

// routeLines states the way back from an etcd target, and offers a shorter way to it.
func (m *migration) routeLines(p proposal) (lines []string) {
	if p.facts.Target.Theseus || onlyRevives(p.plan) {
		return nil
	}
	lines = append(lines, "The way back: "+rollout.WayBackText(p.plan)+".")
	if saves := plan.TheseusSaves(p.facts.Members, p.facts.Target.Version); saves > 0 && m.to != nil && m.to.via == "" {
		lines = append(lines, fmt.Sprintf(
			"With --via theseus, each member restarts twice instead of %d times, and runs Theseus in between.", saves+2))
	}
	return append(lines, catalogueLines(p.facts)...)
}

// warningsText lists the findings that need a decision. Those with the same fix form one entry, and those
// that any healthy cluster has come last, in short.
func warningsText(remarks []plan.Remark) string {
	var b strings.Builder
	left := lists.Filter(rollout.Notable(summarize(remarks)), func(r plan.Remark) bool { return r.Severity != finding.Info })
	usual := lists.Filter(left, isUsual)
	left = slices.DeleteFunc(left, isUsual)
	for len(left) > 0 {
		first := left[0]
		alike := func(r plan.Remark) bool { return r.Code == first.Code && r.Mend == first.Mend }
		var members, reasons []string
		for _, r := range lists.Filter(left, alike) {
			members = lists.AppendNew(members, cmp.Or(r.Member, "cluster"))
			reasons = lists.AppendNew(reasons, r.Why)
		}
		fmt.Fprintf(&b, "%s: %s %s: %s\n    fix: %s\n",
			strings.Join(members, ", "), first.Severity, first.Code, strings.Join(reasons, "\n         "), first.Mend)
		left = slices.DeleteFunc(left, alike)
	}
	if text := b.String() + usualText(usual); text != "" {
		return text + "\n"
	}
	return ""
}

// outline describes the steps, one sentence for each phase.
func (m *migration) outline(steps []plan.Step) []string {
	var lines, members, byHand []string
	passes := passesOf(steps)
	if m.to != nil || m.inv.Target == (inventory.Program{}) || *m.flags.binary != "" {
		lines = append(lines, copyLine(passes))
	}
	if line := pullLine(passes); line != "" && m.to != nil && m.to.kind != imageTarget {
		lines = append(lines, line)
	}
	if slices.ContainsFunc(steps, func(s plan.Step) bool { return s.Kind == plan.Backup }) {
		lines = append(lines, "Take a verified backup into "+m.archivePath()+", and compare the members' data with it.")
	}
	if !m.noRehearsal.Given() {
		lines = append(lines, "Rehearse the "+m.terms().noun+" on this machine, with a copy of the data.")
	}
	for i, s := range steps {
		switch s.Kind {
		case plan.Hold:
			lines = append(lines, "Pin the cluster version at "+s.Version+", so that you can roll back without losing a write.")
		case plan.RemoveV2Keys:
			lines = append(lines, "Save the v2 keys, and remove them.")
		case plan.Lower:
			lines = append(lines, "Lower the cluster version to "+s.Version+".")
		case plan.Swap:
			members = lists.AppendNew(members, s.Member)
			if p, begins := lists.Find(passes, func(p pass) bool { return p.first == i }); begins {
				lines = append(lines, p.text())
			}
		}
	}
	for _, name := range members {
		entry, _ := m.inv.Member(name)
		if entry.Host.Traits().ByHand {
			byHand = append(byHand, name)
			continue
		}
		if entry.Host.Manifest != "" {
			lines = lists.AppendNew(lines, "For that, change the image in "+human.Plain(entry.Host.Manifest)+
				", and keep the old one on the node.\n"+
				"     Under kubeadm, also replace the mirror pod. A node's API server is down while its member restarts.")
		}
		if entry.Host.Unit != "" && entry.Host.Container != "" {
			lines = lists.AppendNew(lines, "For that, change the image's name in the unit "+entry.Host.Unit+" or its script.")
		}
	}
	if len(byHand) > 0 {
		lines = append(lines, "For that, you change and restart "+strings.Join(byHand, ", ")+" yourself. "+
			"This command says how and when, and verifies it.")
	}
	if hasFinish(steps) && rollout.EndsOnEtcd(plan.Plan{Steps: steps}) {
		lines = append(lines, "Hand each member back to its own launcher: put the new etcd in the place of yours, where that is safe.")
	}
	if point, ok := (plan.Plan{Steps: steps}).PointOfNoReturn(); ok && lastTarget(plan.Plan{Steps: steps}).Theseus {
		lines = append(lines, "After the step \""+point.Text()+"\", only a restore of the backup can undo this.")
	}
	return lines
}

func hasFinish(steps []plan.Step) bool {
	return slices.ContainsFunc(steps, func(s plan.Step) bool { return s.Kind == plan.Finish })
}

// pass is a series of restarts with one release.
type pass struct {
	first   int // the index of its first swap
	target  plan.Target
	members []string
	// inPlace says that the members run the target already, and restart for their settings.
	inPlace bool
}

func passesOf(steps []plan.Step) (all []pass) {
	for i, s := range steps {
		if s.Kind != plan.Swap {
			continue
		}
		if len(all) == 0 || !all[len(all)-1].takes(s) {
			same := s.Settings != nil && s.Before != nil && s.Before.String() == s.Target.String()
			all = append(all, pass{first: i, target: *s.Target, inPlace: same})
		}
		last := &all[len(all)-1]
		last.members = append(last.members, s.Member)
	}
	return all
}

func (p pass) takes(swap plan.Step) bool {
	return p.target.String() == swap.Target.String() && !slices.Contains(p.members, swap.Member)
}

func (p pass) text() string {
	program := p.target.String()
	if p.target.Theseus {
		program = "Theseus"
	} else if p.inPlace {
		program += " and changed settings"
	}
	if len(p.members) == 1 {
		return "Restart " + p.members[0] + " with " + program + "."
	}
	return "Restart " + strings.Join(p.members, ", ") + " with " + program + ", one at a time."
}

func copyLine(passes []pass) string {
	programs := lists.AppendNew(nil, lists.Map(passes, func(p pass) string { return p.target.String() })...)
	switch {
	case len(programs) > 1:
		return fmt.Sprintf("Copy %d releases to the hosts, and try each there with each member's settings.", len(programs))
	case len(programs) == 1 && !passes[0].target.Theseus:
		return "Copy " + programs[0] + " to the hosts, and try it there with each member's settings."
	}
	return "Copy Theseus to the hosts, and try it there with each member's settings."
}

// shortPath leaves out the working directory.
func shortPath(name string) string {
	if dir, err := os.Getwd(); err == nil {
		return strings.TrimPrefix(name, dir+"/")
	}
	return name
}
