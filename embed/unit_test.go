package embed

import (
	"os"
	"strings"
	"testing"
)

// TestUnitNeverGivesUp checks the section too: systemd ignores the setting anywhere else.
func TestUnitNeverGivesUp(t *testing.T) {
	text, err := os.ReadFile("../packaging/files/theseus.service")
	if err != nil {
		t.Fatal(err)
	}
	if unit, _, _ := strings.Cut(string(text), "\n[Service]\n"); !strings.Contains(unit, "\nStartLimitIntervalSec=0\n") {
		t.Errorf("the unit has a start limit:\n%s", unit)
	}
}
