package help

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// manTitles are the usual names of sections in man pages.
var manTitles = map[string]string{flagsTitle: "OPTIONS", exitCodesTitle: "EXIT STATUS"}

// Man returns the man page of cmd. Package cobra/doc is not used, because it reads descriptions
// as Markdown and has no place for exit codes or groups of flags.
func Man(cmd *cobra.Command, version string, day time.Time) string {
	var b strings.Builder
	p, name := describe(cmd), ManName(cmd)
	fmt.Fprintf(&b, ".TH %s 1 %s %q %q\n.nh\n.ad l\n",
		roff(strings.ToUpper(name)), day.Format(time.DateOnly), "Theseus "+version, "Theseus Manual")
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n.SH SYNOPSIS\n", roff(name), roff(p.summary))
	paragraphs(&b, strings.Join(p.usage, "\n"), true)
	if p.description != "" {
		b.WriteString(".SH DESCRIPTION\n")
		paragraphs(&b, p.description, false)
	}
	for _, s := range p.sections {
		fmt.Fprintf(&b, ".SH %s\n", roff(cmp.Or(manTitles[s.title], s.title)))
		paragraphs(&b, s.text, s.title == examplesTitle)
		for _, e := range s.entries {
			if e.term == "" {
				fmt.Fprintf(&b, ".SS %s\n", roff(e.text))
			} else {
				fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", roff(e.term), roff(strings.Join(strings.Fields(e.text), " ")))
			}
		}
	}
	if related := seeAlso(cmd); len(related) > 0 {
		fmt.Fprintf(&b, ".SH SEE ALSO\n%s\n", strings.Join(related, ",\n"))
	}
	return b.String()
}

// ManName returns the name of the man page of cmd: its command line with dashes.
func ManName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// seeAlso returns references to the pages of the parent and the subcommands of cmd.
func seeAlso(cmd *cobra.Command) []string {
	var refs []string
	refer := func(to *cobra.Command) { refs = append(refs, ".BR "+roff(ManName(to))+" (1)") }
	if cmd.HasParent() {
		refer(cmd.Parent())
	}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			refer(sub)
		}
	}
	return refs
}

// paragraphs writes text. A paragraph keeps its line breaks if verbatim is set, or if it is
// indented or aligned with spaces.
func paragraphs(b *strings.Builder, text string, verbatim bool) {
	text = strings.TrimRight(text, " \n")
	if text == "" {
		return
	}
	for i, paragraph := range strings.Split(text, "\n\n") {
		if i > 0 {
			b.WriteString(".PP\n")
		}
		var lines strings.Builder
		for line := range strings.SplitSeq(paragraph, "\n") {
			lines.WriteString(roff(line) + "\n")
		}
		if verbatim || strings.Contains(paragraph, "  ") {
			fmt.Fprintf(b, ".nf\n%s.fi\n", &lines)
		} else {
			b.WriteString(lines.String())
		}
	}
}

// roff escapes a line, so that it is text and no request.
func roff(s string) string {
	s = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`).Replace(s)
	if strings.HasPrefix(s, ".") {
		return `\&` + s
	}
	return s
}
