package failover

import (
	"slices"
	"time"
)

// surveyEvery is the time between two rounds of probes.
const surveyEvery = 500 * time.Millisecond

// Survey counts the voters that a follower reaches, for a leader that would hand over to it. The zero
// value has reached none.
type Survey struct {
	until    time.Duration // the end of the current round
	answered []uint64
}

// Begin reports whether a new round of probes is due, and if so starts it.
func (s *Survey) Begin(now time.Duration) bool {
	if now < s.until {
		return false
	}
	s.until, s.answered = now+surveyEvery, s.answered[:0]
	return true
}

// Answered records a voter's response to a probe.
func (s *Survey) Answered(id uint64) {
	if !slices.Contains(s.answered, id) {
		s.answered = append(s.answered, id)
	}
}

// Reached is the number of voters that have responded during the current round.
func (s *Survey) Reached(now time.Duration) int {
	if now >= s.until {
		return 0
	}
	return len(s.answered)
}
