package replica

import (
	"testing"
	"time"
)

var noon = time.Date(2027, 1, 10, 12, 0, 0, 0, time.UTC)

func TestNoRevisionIsUsedTwice(t *testing.T) {
	first := NextRevision(40, noon)
	for name, known := range map[string]int64{
		"a state that has never jumped": 40,
		"one that has just jumped":      first + 7,
		"one ahead of the clock":        3 * first,
	} {
		seen := known
		for seconds := range time.Duration(5) { // the same state is restored each second, and takes 500,000 writes
			start := NextRevision(known, noon.Add((1+seconds)*time.Second))
			if start <= seen+1 || start >= 1<<53 {
				t.Errorf("%s: restore %d starts at %d, and clients have seen %d", name, seconds, start, seen)
			}
			if !JumpedFrom(known, start) || JumpedFrom(known-1, start) {
				t.Errorf("%s: the jump to %d does not show that it was from %d", name, start, known)
			}
			seen = start + 500_000
		}
	}
	if WrittenSince(40, first) || !WrittenSince(40, first+1) || !WrittenSince(first, first+jumpUnit) {
		t.Error("a jump is not told from writes")
	}
	later := NextRevision(first+7, noon.Add(time.Second))
	if again := NextRevision(40, noon.Add(2*time.Second)); again <= later {
		t.Errorf("an earlier state starts at %d, after a later one at %d", again, later)
	}
	if got := NextRevision(40, time.Unix(0, 0)); got != 40+RevisionGap || !JumpedFrom(40, got) {
		t.Errorf("without a clock, it starts at %d", got)
	}
}

func TestReachedClock(t *testing.T) {
	first, taken := NextRevision(40, noon), noon.Add(time.Minute)
	for later, want := range map[int64]bool{
		NextRevision(first, taken.Add(time.Second)): true,
		first + 5_000_000: false,
		first:             false,
	} {
		if ReachedClock(first, taken, later) != want {
			t.Errorf("from %d to %d: want %v", first, later, want)
		}
	}
	if ReachedClock(3*first, taken, 3*first+5_000_000) {
		t.Error("the writes of a cluster that is ahead of the clock count as a jump")
	}
}
