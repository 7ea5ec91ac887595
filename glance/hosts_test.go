package glance

import (
	"strings"
	"testing"

	"theseus/internal/ops/leftover"
	"theseus/internal/shared/advice"
)

func TestRemovalCommandIsWholeOrAbsent(t *testing.T) {
	const line = "later: ssh host 'rm -r /var/lib/theseus/aside-1 /var/lib/theseus/aside-2'"
	c := Cluster{Hosts: &Hosts{Leftovers: []leftover.Item{{Next: advice.Action(line)}}}}
	if text := c.hostsText(60); strings.Contains(text, "rm -r") || !strings.Contains(text, "--once") {
		t.Errorf("on a narrow screen:%s", text)
	}
	for _, width := range []int{0, 100} {
		if text := c.hostsText(width); !strings.Contains(text, line) {
			t.Errorf("width %d:%s", width, text)
		}
	}
}
