package sim

import (
	"testing"
	"time"
)

// TestPrioritySeeds checks safety and liveness while priorities move the leadership between faults.
func TestPrioritySeeds(t *testing.T) { seeds(t, priorityKind, 4, "handovers: priority") }

// preferring plays a script with three and five members. Member 1 has the highest priority and leads, and
// member 2 has priority 0.
func preferring(t *testing.T, name string, script func(s *scene, first *host)) {
	plannedScenes(t, name, []int{3, 5}, plan{priorities: []int{5, 0}}, func(s *scene) {
		s.runUntil(s.now + 3*time.Second)
		s.ledBy(1)
		s.term = s.leader().Status().Term
		script(s, s.members[1])
	})
}

func (s *scene) ledBy(id uint64) {
	s.t.Helper()
	if got := s.leader().ID; got != id {
		s.t.Errorf("at %v the leader is %d, expected %d", s.now, got, id)
	}
}

// newTerms checks the number of elections since the script began.
func (s *scene) newTerms(want uint64) {
	s.t.Helper()
	if got := s.leader().Status().Term - s.term; got != want {
		s.t.Errorf("at %v there were %d new terms, expected %d", s.now, got, want)
	}
}

func TestLeaderPriority(t *testing.T) {
	preferring(t, "it returns after a crash, and the last does not lead meanwhile", func(s *scene, first *host) {
		s.kill(first)
		s.runUntil(s.now + 400*time.Millisecond)
		s.ledBy(3)
		s.unharmed(s.load(15*time.Second, s.members[2], s.members[3]))
		s.ledBy(1)
		s.newTerms(2)
	})
	preferring(t, "an operator's move lasts for a minute", func(s *scene, first *host) {
		first.Transfer(2)
		s.runUntil(s.now + 59*time.Second)
		s.newTerms(2) // the last passes it on, but not back
		s.runUntil(s.now + 3*time.Second)
		s.ledBy(1)
	})
	preferring(t, "it stays away from a slow disk", func(s *scene, first *host) {
		first.weak.slow = 70 * time.Millisecond
		s.load(5*time.Second, s.members[3])
		s.newTerms(1)
		s.runUntil(s.now + 2*time.Minute)
		s.newTerms(1)
		first.weak.slow = 0
		s.unharmed(s.load(6*time.Second, s.members[3]))
		s.ledBy(1)
	})
	preferring(t, "it must reach more than the leader", func(s *scene, first *host) {
		first.Transfer(3)
		s.runUntil(s.now + time.Second)
		for _, id := range s.order[1:] {
			s.net.cut[[2]uint64{1, id}], s.net.cut[[2]uint64{id, 1}] = id != 3, id != 3
		}
		s.runUntil(s.now + 80*time.Second)
		s.newTerms(1)
	})
	preferring(t, "the last leads if only it has the whole log", func(s *scene, first *host) {
		if len(s.order) > 3 {
			return
		}
		s.net.cut[[2]uint64{1, 3}] = true
		s.load(100*time.Millisecond, first)
		first.lost = true
		s.kill(first)
		s.runUntil(s.now + time.Second)
		s.ledBy(2)
		s.unharmed(s.load(3*time.Second, s.members[2]))
		s.ledBy(3)
	})
}
