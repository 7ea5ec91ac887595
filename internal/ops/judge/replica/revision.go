package replica

import (
	"time"

	"theseus/internal/storage/timeline"
)

const (
	// RevisionGap is the least jump if the clock is of no use, and was every jump up to 0.9.0: a week at 1,650
	// writes a second.
	RevisionGap = 1_000_000_000
	// jumpUnit divides a jump, which lets [JumpedFrom] recognize it. It is a prime, which writes hardly ever add up to.
	jumpUnit = 99_991
	// perSecond is more revisions than a cluster writes.
	perSecond = 1_000_000
)

// clockRevision returns the microseconds since 2026 began. A float64, as in JSON, holds them until the year 2311.
func clockRevision(now time.Time) int64 {
	seconds := int64(timeline.ClockTerm(now))
	if seconds == 0 {
		return 0
	}
	return seconds*perSecond + int64(now.Nanosecond())/1000
}

// NextRevision returns the first revision of a cluster that may have lost writes. known is the highest on record.
//
// Clients may have seen far higher ones, as after an earlier restore of the same state that left no trace. So it is
// taken from the clock, which no cluster overtakes. It gets no margin on top: a cluster that is ahead of the clock
// could be ahead of the next restore. If known is ahead already, the clock is added to it.
func NextRevision(known int64, now time.Time) int64 {
	clock := clockRevision(now)
	if jump := (clock - known) / jumpUnit * jumpUnit; jump > 0 {
		return known + jump
	}
	return known + RevisionGap + clock/jumpUnit*jumpUnit
}

// JumpedFrom reports whether start is a result of [NextRevision] for known, so that no revision lies between the two.
func JumpedFrom(known, start int64) bool {
	jump := start - known
	return start > RevisionGap && jump > 0 && (jump%jumpUnit == 0 || (jump >= RevisionGap && (jump-RevisionGap)%jumpUnit == 0))
}

// WrittenSince reports whether a cluster has taken writes on its way from one revision to another, and not only jumped.
func WrittenSince(known, reached int64) bool {
	return reached > known && (reached-known < RevisionGap || !JumpedFrom(known, reached))
}

// ReachedClock reports whether a cluster that had a revision at a time, known to the second, has since jumped to the
// clock. Soon after an earlier jump, that is less than [RevisionGap].
func ReachedClock(earlier int64, at time.Time, later int64) bool {
	clock := clockRevision(at)
	return later-earlier >= jumpUnit-1 && earlier < clock+perSecond && clock > 0 && later >= clock-jumpUnit
}
