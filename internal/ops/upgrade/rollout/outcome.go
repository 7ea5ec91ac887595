package rollout

import (
	"context"
	"fmt"

	"theseus/internal/base/advice"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/judge/outcome"
)

// settleV2 ends a command by repeating the v2 check, if its steps went on without it. What stays open is a gap.
func (r *promise) settleV2(ctx context.Context) {
	if r.o.Scratch {
		return
	}
	r.ending.Add(r.v2.v2Gaps()...)
	if r.v2.v2Failure == nil {
		return
	}
	if _, _ = r.v2.checkV2(ctx, r.check.Observe(ctx)); r.v2.v2Failure != nil { // in a rollback it has no error
		r.ending.Add(outcome.Unverified("the v2 check failed: "+remote.OneLine(r.v2.v2Failure),
			advice.Stepsf("%s compares the members again", r.req.command("check"))))
	}
}

// outcomeOf returns what the command has left open, after the canary has measured felt.
func (r *promise) outcomeOf(felt Felt) outcome.Report {
	report := r.ending
	if felt.Missed > 0 {
		why := fmt.Sprintf("the test watcher missed %d of %d events, so other watchers may have missed some too",
			felt.Missed, felt.Events+felt.Missed)
		next := advice.Stepsf("make the clients that watch read their keys again; %s compares the members", r.req.command("check"))
		report.Add(outcome.Missing(why, next))
	}
	return report
}
