// Package catchup decides when a leader sends a snapshot to a follower although it still has the log.
//
// A follower that returns gets whichever is smaller. One that stayed connected, or has had a snapshot and
// still lags, gets one only while it is gaining on the leader. If writes arrive faster than it takes them,
// it would fall behind again at once, and get one snapshot after another.
//
// The package is pure. Times are Raft ticks.
package catchup

// Durations, in election timeouts.
const (
	trendTimeouts = 2  // over which a follower's lag is compared
	restTimeouts  = 30 // after a snapshot, in which a follower that stays connected gets no other
)

// State is how the leader replicates to a follower.
type State int

// The states of raft's progress tracker.
const (
	Probing      State = iota // after lost messages, or under a new leader
	Replicating               // entries flow
	Snapshotting              // a snapshot is on its way
)

// Sample is what the leader knows when a follower responds to a heartbeat.
type Sample struct {
	Tick, ElectionTicks uint64
	State               State
	// LogBytes is the size of the entries that a snapshot would replace and that are not sent yet.
	LogBytes int64
	// SnapshotBytes is the cost of a snapshot.
	SnapshotBytes int64
}

// Follower is a leader's memory of one follower, for one term. The zero value is ready for use.
type Follower struct {
	heard uint64
	// sent and failed describe the snapshots since the follower was last seen to keep up.
	sent, failed bool
	restUntil    uint64
	trendFrom    Sample // zero unless the lag is being compared
}

// Failed records that a snapshot did not arrive. The follower then catches up by the log, which needs
// neither a new connection nor space for a second database.
func (f *Follower) Failed() { f.failed = true }

// WantsSnapshot reports whether the follower should get a snapshot now, and assumes that it will.
func (f *Follower) WantsSnapshot(s Sample) bool {
	if wasAway := s.Tick > f.heard+s.ElectionTicks; wasAway && !f.sent {
		f.restUntil = 0
	}
	f.heard = s.Tick
	switch {
	case s.State == Snapshotting:
		f.sending(s)
	case s.LogBytes <= s.SnapshotBytes:
		f.trendFrom = Sample{}
		if s.State == Replicating {
			f.sent, f.failed = false, false
		}
	case f.failed || s.Tick < f.restUntil:
	case (s.State == Probing && !f.sent) || f.gains(s):
		f.sending(s)
		return true
	}
	return false
}

func (f *Follower) sending(s Sample) {
	f.sent, f.trendFrom = true, Sample{}
	f.restUntil = s.Tick + restTimeouts*s.ElectionTicks
}

// gains reports whether a period has ended in which the lag has shrunk.
func (f *Follower) gains(s Sample) bool {
	from := f.trendFrom
	if from.LogBytes > 0 && s.Tick < from.Tick+trendTimeouts*s.ElectionTicks {
		return false
	}
	f.trendFrom = s
	return s.LogBytes < from.LogBytes
}
