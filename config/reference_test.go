package config

import (
	"strings"
	"testing"

	"theseus/test/harness/generated"
)

// TestReferenceFlags keeps docs/reference/flags.md equal to the flag table.
func TestReferenceFlags(t *testing.T) {
	var b strings.Builder
	group := ""
	for _, f := range New().fields() {
		if f.idle || f.older != "" {
			continue
		}
		if f.group != group {
			group = f.group
			b.WriteString("\n## " + group + "\n\n" + generated.Header("Flag", "Default", "Description"))
		}
		b.WriteString(generated.Row(generated.Code("--"+f.name), generated.Code(f.value.String()), generated.Text(f.help)))
	}
	generated.Section(t, "flags.md", "flags", b.String())
}
