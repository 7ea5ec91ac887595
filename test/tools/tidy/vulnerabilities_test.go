package tidy

import (
	"os/exec"
	"strings"
	"testing"
)

func TestScanRefusesAnEmptyDatabase(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "make", "-C", "../../..", "vulnerabilities", "VULNDB="+t.TempDir()).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "data/osv") {
		t.Fatalf("want a failure that names the right directory, got %v:\n%s", err, out)
	}
}
