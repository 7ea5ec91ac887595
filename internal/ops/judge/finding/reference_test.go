package finding

import (
	"testing"

	"theseus/test/harness/generated"
)

// TestReferenceFindingCodes keeps docs/reference/finding-codes.md equal to the two code tables.
func TestReferenceFindingCodes(t *testing.T) {
	row := func(h Hazard) string {
		return generated.Row(generated.Code(h.Code), string(h.Severity), generated.Text(h.Title), generated.Text(h.Mend))
	}
	header := generated.Header("Code", "Severity", "Finding", "Fix")
	checks, reviews := header, header
	for _, h := range Preflight() {
		checks += row(h)
	}
	for _, h := range Review() {
		reviews += row(h)
	}
	generated.Section(t, "finding-codes.md", "check", checks)
	generated.Section(t, "finding-codes.md", "review", reviews)
}
