package recovery

import (
	"testing"

	"theseus/internal/etcd/facts"
)

func TestOnlyABriefStallAtTheEndOfTheOutageIsAccepted(t *testing.T) {
	fits := facts.Member{DBSize: maxDirectBytes}
	for name, c := range map[string]struct {
		justStarted bool
		other       facts.Member
		want        bool
	}{
		"just started":    {true, fits, true},
		"a resumed run":   {false, fits, false},
		"a larger store":  {true, facts.Member{DBSize: maxDirectBytes + 1}, false},
		"an unknown size": {true, facts.Member{Err: "no response"}, false},
	} {
		if got := hashesDirectly(c.justStarted, []facts.Member{fits, c.other}); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
