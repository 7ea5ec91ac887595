package nightly

import (
	"os/exec"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// TestOnlyOnePackageReadsTheTier looks for the variables' names as strings, and as expansions of a shell or make.
func TestOnlyOnePackageReadsTheTier(t *testing.T) {
	const reading = `("|\$[({]?)THESEUS_(TIER|FULL)([^=A-Z_]|$)`
	cmd := exec.CommandContext(t.Context(), "git", "grep", "--untracked", "-InE", reading, "--", ":!*.md")
	cmd.Dir = cluster.Root()
	cmd.Stderr = t.Output()
	found, err := cmd.Output()
	if err != nil { // also if nothing matches, not even test/harness/tier
		t.Fatalf("git grep: %v", err)
	}
	for line := range strings.Lines(string(found)) {
		if !strings.HasPrefix(line, "test/harness/tier/") {
			t.Errorf("use tier.Need or tier.Runs instead: %s", line)
		}
	}
}
