package offline

import (
	"time"

	"theseus/internal/ops/rebuild"
)

// termMargin covers the elections after the last known term, where the clock does not.
const termMargin = 1000

// startTerm returns the Raft term of a restored member. A restore with the old flags gives the old cluster
// ID, and clients such as Patroni reject a member of that cluster whose term is below one they have seen.
//
// known is the highest term on record. The cluster may have gone far beyond it, for example after an earlier
// restore of the same snapshot, so the term also grows with the clock, faster than elections raise it.
// Members need not agree on it, because it is in no log entry.
func startTerm(known uint64, now time.Time) uint64 {
	return max(known+termMargin, rebuild.ClockTerm(now))
}
