package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"theseus/internal/ops/cli/help"
	"theseus/test/harness/generated"
)

// sharedFlagsHint is the pointer to the parent's flags that every subcommand's help repeats.
var sharedFlagsHint = regexp.MustCompile(`\n[A-Z ]+\n  '[a-z ]+ --help' lists them\.\n`)

// TestReferenceCommands keeps docs/reference/commands.md equal to the help pages. The
// flags of serve have a page of their own.
func TestReferenceCommands(t *testing.T) {
	var contents, body strings.Builder
	for _, cmd := range help.Documented(rootCommand()) {
		path := cmd.CommandPath()
		if path == "theseus serve" {
			continue
		}
		heading, page := "###", sharedFlagsHint.ReplaceAllString(help.Text(cmd), "")
		if len(strings.Fields(path)) <= 2 {
			fmt.Fprintf(&contents, "- [%s](#%s)\n", path, help.ManName(cmd))
			heading = "##"
		}
		fmt.Fprintf(&body, "\n%s %s\n\n```text\n%s```\n", heading, path, page)
	}
	generated.Section(t, "commands.md", "commands", contents.String()+body.String())
}
