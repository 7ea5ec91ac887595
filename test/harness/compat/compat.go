// Package compat writes the lists in docs/reference/compatibility.md. A test that compares
// Theseus with real etcd binaries passes its results to [Table], which fails the test if
// the page differs. With THESEUS_REWRITE=1 it updates the page instead.
package compat

import (
	"strings"
	"testing"

	"theseus/test/harness/generated"
)

// The values of Row.Is.
const (
	Same    = "same"
	Better  = "differs" // supported, with a deliberate difference
	Refused = "refused"
)

// Row is the result for one feature of etcd: a flag, a metric, a command.
type Row struct {
	Name string
	Is   string // Same, Better or Refused
	Note string // how it differs or why it is refused; empty for Same
}

// Table checks the section called name: a table of the rows that differ, headed by
// column, and then a folded list of the rest.
func Table(t testing.TB, name, column string, rows []Row) {
	t.Helper()
	var differs, same string
	for _, r := range rows {
		if (r.Is == Same) != (r.Note == "") {
			t.Errorf("%s: %q is %s, with the note %q: exactly the rows that differ need a note", name, r.Name, r.Is, r.Note)
		}
		if r.Is == Same {
			same += "- " + generated.Code(r.Name) + "\n"
		} else {
			differs += generated.Row(generated.Code(r.Name), r.Is+": "+r.Note)
		}
	}
	var parts []string
	if differs != "" {
		parts = append(parts, generated.Header(column, "in Theseus")+differs)
	}
	if same != "" {
		parts = append(parts, "<details><summary>Same as in etcd</summary>\n\n"+same+"\n</details>\n")
	}
	generated.Section(t, "compatibility.md", name, strings.Join(parts, "\n")+"\n")
}
