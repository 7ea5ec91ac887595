package backup

import (
	"fmt"

	"theseus/internal/ops/backup/changefeed"
	"theseus/internal/ops/judge/replica"
)

// nothingMissed ends the recorded reason of a gap that has no changes in it.
const nothingMissed = ", and the archive has every change before that"

// reportGap tells why the log cannot be continued. It returns where the next log begins, and the reason to record.
func (r *runner) reportGap(gap *changefeed.GapError, now head) (head, string) {
	// A recovery or restore jumps from the old cluster's last revision, and compacts all before the new one.
	first := gap.Compacted + 1
	why := fmt.Sprintf("the revision jumped from %d to %d in a recovery or restore", gap.After, first)
	switch {
	case replica.JumpedFrom(gap.After, first):
		why += nothingMissed
		r.o.Tell(why + "; taking a full backup now")
		now.revision = min(now.revision, first)
		return now, why
	case first-gap.After > KubernetesBump:
		why += ", and some revisions around that could not be archived"
		r.o.Tell("GAP: " + why + "; taking a full backup now")
	default:
		why = fmt.Sprintf("changes are missing after revision %d: %s", gap.After, gap.Why)
		r.o.Tell("GAP: " + why + "; they cannot be recovered; taking a full backup now")
	}
	r.g.gaps.Inc()
	return now, why
}
