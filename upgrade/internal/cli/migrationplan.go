package cli

import (
	"fmt"
	"os"
	"strings"
	"text/tabwriter"

	"theseus/glance"
	"theseus/internal/cli/bytesize"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
	"theseus/upgrade/internal/rollout"
	"theseus/upgrade/plan"
)

// showProposal prints the members, the plan in outline, and the findings that need a decision.
func (m *migration) showProposal(p proposal) (err error) {
	shown := p.plan
	if shown.Steps, err = rollout.StepsFor(p.plan, m.flags.member); err != nil {
		return m.refused(err)
	}
	if m.verbose {
		return m.showPlan(m.Stdout, shown, p.remarks)
	}
	fmt.Fprintf(m.Stdout, "\n%s: %s → %s\n", shown.Cluster, shown.From, shown.To)
	table := tabwriter.NewWriter(m.Stdout, 0, 0, 2, ' ', 0)
	for i, member := range p.facts.Members {
		fmt.Fprintf(table, "  %s\t%s\t%s\n", member.Name, bytesize.Text(member.DBSize), glance.Plain(runBy(m.inv.Members[i].Host, "")))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(m.Stdout)
	for i, line := range m.outline(untilFinish(shown.Steps)) {
		fmt.Fprintf(m.Stdout, "  %d. %s\n", i+1, line)
	}
	for _, line := range rollout.TrapLines(shown, m.manual) {
		fmt.Fprintf(m.Stdout, "     %s\n", line)
	}
	fmt.Fprintln(m.Stdout)
	if notable := rollout.Notable(p.remarks); len(notable) > 0 {
		return rollout.ShowRemarks(m.Stdout, notable)
	}
	return nil
}

// outline describes the steps, one sentence for each phase.
func (m *migration) outline(steps []plan.Step) []string {
	var lines, members []string
	if m.inv.Target == (inventory.Program{}) || *m.flags.binary != "" {
		lines = append(lines, "Copy Theseus to the hosts, and try it there with each member's settings.")
	}
	if !m.noRehearsal {
		lines = append(lines, "Rehearse the migration on this machine, with a copy of the data.")
	}
	for _, s := range steps {
		switch s.Kind {
		case plan.Backup:
			lines = append(lines, "Take a verified backup into "+shortPath(strings.TrimPrefix(m.inv.Backup.Archive, "dir:"))+".")
		case plan.Hold:
			lines = append(lines, "Pin the cluster version at "+s.Version+", so that you can roll back without losing a write.")
		case plan.Lower:
			lines = append(lines, "Lower the cluster version to "+s.Version+".")
		case plan.Swap:
			members = lists.AppendNew(members, s.Member)
		}
	}
	switch len(members) {
	case 0:
	case 1:
		lines = append(lines, "Restart "+members[0]+" with the new program.")
	default:
		lines = append(lines, "Restart "+strings.Join(members, ", ")+" with the new program, one at a time.")
	}
	if point, ok := (plan.Plan{Steps: steps}).PointOfNoReturn(); ok {
		lines = append(lines, "After the step \""+point.Text()+"\", only a restore of the backup can undo this.")
	}
	return lines
}

// shortPath leaves out the working directory.
func shortPath(name string) string {
	if dir, err := os.Getwd(); err == nil {
		return strings.TrimPrefix(name, dir+"/")
	}
	return name
}
