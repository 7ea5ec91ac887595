package report

import (
	"fmt"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/rollout"
)

var markup = strings.NewReplacer(`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "[", `\[`, "<", `\<`, "|", `\|`, "&", `\&`)

// inline keeps a name from a cluster or a host from becoming markup.
func inline(text string) string { return markup.Replace(human.Plain(text)) }

// Markdown returns the report for people.
func (r Report) Markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Report of the %s of %s\n\n", r.Operation, inline(r.Cluster))
	fmt.Fprintf(&b, "- Result: %s\n- Outcome: %s\n", inline(r.Result), r.Outcome)
	fmt.Fprintf(&b, "- Time: %s to %s\n", r.Began.UTC().Format(time.RFC3339), r.Ended.UTC().Format(time.RFC3339))
	fmt.Fprintf(&b, "- Run by: %s\n", inline(strings.Join(r.Operators, ", ")))
	b.WriteString("\n| Member | Before | After | Restarts | Down |\n|---|---|---|---|---|\n")
	for _, m := range r.Members {
		down := rollout.Seconds(m.Down)
		if m.Incomplete {
			down = "at least " + down
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %d | %s |\n", inline(m.Name), inline(m.Before), inline(m.Version), m.Moves, down)
	}
	section(&b, "Left open", strings.Split(strings.TrimSpace(r.Text()), "\n")...)
	section(&b, "Left to do on the hosts", oldinstaller.LeftToDo(r.Traps)...)
	section(&b, "What clients saw", r.clientLines()...)
	section(&b, "SHA-256 of the copied programs", lists.Map(r.Programs, func(p Program) string { return p.SHA256 + "  " + p.Name })...)
	if r.Operation == Rollback {
		section(&b, "Changes of settings that were taken back", r.Settings...)
	} else {
		section(&b, "Changed settings", r.Settings...)
	}
	section(&b, "Backup", r.Backup)
	section(&b, "Earlier data on the hosts", lists.Map(r.Copies, func(c rollout.DataCopy) string { return c.Member + ": " + c.Dir })...)
	section(&b, "The way back", r.WayBack)
	return b.String()
}

// section writes lines as an indented code block, in which nothing is markup. It leaves out an empty section.
func section(b *strings.Builder, title string, lines ...string) {
	if strings.Join(lines, "") == "" {
		return
	}
	fmt.Fprintf(b, "\n## %s\n\n", title)
	for _, line := range lines {
		fmt.Fprintf(b, "    %s\n", human.Plain(line))
	}
}

func (r Report) clientLines() (lines []string) {
	f := r.Clients
	if f.Writes+f.Reads > 0 {
		lines = append(lines,
			fmt.Sprintf("A test client sent %d requests, of which %d failed.", f.Writes+f.Reads, f.Failed),
			fmt.Sprintf("The longest gap in its writes was %s, and its slowest request took %s.", rollout.Seconds(f.LongestGap), rollout.Seconds(f.Slowest)),
			fmt.Sprintf("Its watcher missed %d of %d events, and it lost %s.", f.Missed, f.Events+f.Missed, human.Count(f.LeasesLost, "lease")))
	}
	if f.V2Writes > 0 {
		lines = append(lines, fmt.Sprintf("A v2 test client sent %d writes, of which %d failed.", f.V2Writes, f.V2Failed))
	}
	if f.NotMeasured != "" {
		lines = append(lines, "Some of the time was not measured: "+f.NotMeasured)
	}
	if lines == nil {
		return []string{"This was not measured."}
	}
	return lines
}
