package backup

import (
	"testing"
	"time"
)

func TestSuccessorOfAPrunedBase(t *testing.T) {
	t.Parallel()
	taken := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	base := authBase(&Manifest{ID: "base", Log: "log", Taken: taken, Revision: 9})
	for _, c := range []struct {
		other    Manifest
		replaces bool
	}{
		{Manifest{ID: "same second", Log: "log", Taken: taken, Revision: 9}, true},
		{Manifest{ID: "later", Log: "log", Taken: taken.Add(time.Hour), Revision: 20}, true},
		{Manifest{ID: "lower revision", Log: "log", Taken: taken, Revision: 8}, false},
		{Manifest{ID: "earlier", Log: "log", Taken: taken.Add(-time.Second), Revision: 9}, false},
		{Manifest{ID: "without a log", Taken: taken.Add(time.Hour), Revision: 20}, false},
	} {
		if got := successorOf(base, []Manifest{c.other}); (got == c.other.ID) != c.replaces {
			t.Errorf("%s: got %q", c.other.ID, got)
		}
	}
}
