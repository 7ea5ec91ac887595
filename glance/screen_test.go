package glance

import (
	"strings"
	"testing"
)

func TestSmallTerminal(t *testing.T) {
	var c Cluster
	for range 30 {
		m := Member{Well: true}
		m.Name = "ip-10-120-130-140.eu-central-1.compute.internal"
		m.Version = "3.7.3 (Theseus 0.6.0)"
		c.Members = append(c.Members, m)
	}
	lines := fit(c.Text(80, false), "press q to quit", 24)
	if len(lines) != 24 || !strings.HasSuffix(lines[2], "STATE") || !strings.Contains(lines[23], "10 more lines") {
		t.Errorf("the screen is\n%s", strings.Join(lines, "\n"))
	}
}

func TestQuits(t *testing.T) {
	// Down and F2 begin with Escape, and F2 ends with Q.
	for input, want := range map[string]bool{"q": true, "xQ": true, "\x1b": true, "x": false, "\x1b[B": false, "\x1bOQ": false} {
		if got := quits(input); got != want {
			t.Errorf("quits(%q) = %v", input, got)
		}
	}
}
