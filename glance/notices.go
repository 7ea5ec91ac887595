package glance

import (
	"cmp"
	"slices"
	"strings"

	"theseus/internal/ops/condition"
	"theseus/internal/ops/lists"
	"theseus/internal/shared/advice"
)

// ordered returns the members' states and the problems in the order of display. It starts from those and not from
// c.Found, which a Cluster that was read from JSON lacks. An unfinished command comes first, because it may be why
// members are down.
func (c Cluster) ordered() []condition.Found {
	var commands, all []condition.Found
	for _, m := range c.Members {
		n := condition.Found{Code: m.Code, Who: m.Name, Text: m.Condition(), Why: m.Why}
		if found, ok := condition.StateOf(c.Found, m.Name); ok && found.Evidence() == m.Why {
			n = found
		}
		n.Fix = cmp.Or(m.Advice, advice.Action(m.Next))
		if n.Evidence() != "" || !n.Fix.IsZero() {
			all = append(all, n)
		}
	}
	for _, p := range c.Problems {
		n := condition.Found{Code: p.Code, Who: p.Who, Text: p.Text, Why: p.Why}
		n.Fix = cmp.Or(p.Advice, advice.Action(p.Next))
		if p.Kind == CommandProblem {
			commands = append(commands, n)
			continue
		}
		n.Warning = p.Warning
		all = append(all, n)
	}
	slices.SortStableFunc(all, condition.Compare)
	return append(commands, all...)
}

// notices explains each problem. Members with the same one share a notice, and no fix is printed twice.
func (c Cluster) notices(width int) string {
	var b strings.Builder
	var printed []advice.Next
	for rest := c.ordered(); len(rest) > 0; {
		first := rest[0]
		alike := func(n condition.Found) bool {
			return n == first || (n.Code.IsCause() && n.Text == first.Text && n.Fix == first.Fix)
		}
		b.WriteString(notice(lists.Filter(rest, alike), width))
		if !slices.Contains(printed, first.Fix) {
			b.WriteString(fixText(first.Fix, width))
		}
		printed = append(printed, first.Fix)
		rest = slices.DeleteFunc(rest, alike)
	}
	if c.NeedsInventory() {
		b.WriteString("\n" + wrap(Plain(c.inventoryHint()), width))
	}
	return b.String()
}

func notice(group []condition.Found, width int) string {
	head := group[0]
	head.Who = condition.Names(lists.Map(group, func(n condition.Found) string { return n.Who }))
	lines := []string{head.Title()}
	if head.Warning {
		lines[0] = "warning: " + lines[0]
	}
	for _, n := range group {
		if n.Why != "" {
			lines = lists.AppendNew(lines, "  why: "+n.Why)
		}
	}
	if quoted, ok := lists.Find(group, func(n condition.Found) bool { return n.Quote != "" }); ok {
		lines = append(lines, "  log: "+quoted.Quote)
	}
	return "\n" + strings.Join(lists.Map(lines, func(line string) string { return wrap(Plain(line), width) }), "")
}

// fixText never breaks a command, so that it can be copied.
func fixText(fix advice.Next, width int) string {
	var b strings.Builder
	for _, line := range fix.Lines() {
		text := "  " + string(line.Label) + ": " + Plain(line.Text)
		if line.Command {
			b.WriteString(text + "\n")
		} else {
			b.WriteString(wrap(text, width))
		}
	}
	return b.String()
}

// pinText has a line of its own, because a narrow terminal cuts the first one.
func (c Cluster) pinText(width int) string {
	if !c.Pinned {
		return ""
	}
	return "\n" + wrap("pinned at cluster version "+c.Version+": a rollback is possible until theseus upgrade finish", width)
}
