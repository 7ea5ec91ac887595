package rollout

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/ask"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/quorum"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/plan"
)

// gatekeeper runs the health check that precedes a member's restart.
type gatekeeper struct {
	o       *RunOptions
	show    *display.Screen
	check   *health.Checker
	ledger  *ledger
	fleet   *fleet
	v2      *v2Keys
	monitor *monitor

	comparisons *comparisons

	filled map[version.Version]uint64 // entries that were appended for a Raft snapshot, by the release that needs it
}

// gate waits until every member that ought to be is healthy and level, quorum is there
// without the next one, hashes are equal and a canary passes.
func (g *gatekeeper) gate(ctx context.Context, s plan.Step) (string, error) {
	if g.ledger.p.Back != nil && (g.fleet.isDown(ctx, s.Member) || g.fleet.outOfQuorum(ctx, s.Member)) {
		if g.show.Brief {
			g.show.Note("%s is not part of a quorum, so the health check is skipped", s.Member)
		}
		return "skipped: " + s.Member + " is not part of a quorum", nil
	}
	// A stall is a reason to roll back, not one to stop a rollback.
	if text := g.monitor.canary.stalled(g.check.Limits.Stall); text != "" && g.ledger.p.Back == nil {
		return "", fmt.Errorf("writes stalled for %s (limit: %s): find the cause before you continue with the next member", text, g.check.Limits.Stall)
	}
	excuse := g.excused(ctx, s)
	views, err := g.check.Settle(ctx, excuse)
	if err != nil {
		if _, led := facts.Leader(g.check.Observe(ctx)); !led && g.ledger.p.Back != nil {
			err = fmt.Errorf("%w; if you know that there is no quorum, stop %s yourself", err, s.Member)
		}
		return "", err
	}
	text := "all members healthy and caught up"
	if s.Member != "" {
		switch verdict := quorum.MayStop(views, s.Member); {
		case !verdict.Allowed():
			return "", fmt.Errorf("%s: start or repair the other members first", verdict)
		case verdict.Outcome != quorum.NotVoter:
			text = verdict.String()
		}
	}
	canary := ""
	if !health.ClusterVersion(views).V2Only() {
		g.show.Waiting("testing a write, a read, a watch and a lease")
		if err := g.fleet.w.Touch(ctx, s.Member); err != nil {
			return "", fmt.Errorf("canary: %w", err)
		}
		canary = ", canary passed"
	}
	recovered := g.ledger.p.Broken[s.Member] && facts.Fine(facts.Named(views, s.Member)) && !g.ending(s.Member)
	if !excuse(s.Member) || recovered { // a member that is down does not wait for a backup
		if err := g.comparisons.backUpResumed(ctx); err != nil {
			return "", err
		}
	}
	g.comparisons.beforeGate(s)
	same, err := g.check.VerifyData(ctx, views, excuse)
	if err != nil {
		return "", err
	}
	v2, err := g.v2.checkV2(ctx, views)
	if err != nil {
		return "", err
	}
	log, err := g.readableLog(ctx, s, views)
	return text + ", " + same + canary + v2 + log, err
}

// ending reports whether an earlier command has begun to stop a member, and has not brought it back.
func (g *gatekeeper) ending(name string) bool {
	return slices.ContainsFunc(g.ledger.midway(g.ledger.steps), func(s plan.Step) bool { return s.Member == name })
}

// excused are the members that a gate does not ask to be well: the next one if it is down, is ending or
// goes back, and those that were broken when the run began and whose turn is yet to come. If a member
// goes back for not being well, so are the others that are not well either and will follow it.
func (g *gatekeeper) excused(ctx context.Context, s plan.Step) func(string) bool {
	excused := maps.Clone(g.ledger.p.Broken)
	for _, t := range g.ledger.steps {
		if t.Kind == plan.Ready && g.ledger.p.Done[t.ID] {
			delete(excused, t.Member)
		}
	}
	if g.ledger.p.Back != nil || g.ending(s.Member) || g.fleet.isDown(ctx, s.Member) {
		excused[s.Member] = true
	}
	views := g.check.Observe(ctx)
	if g.ledger.p.Back != nil {
		unwell := func(name string) bool { return facts.Trouble(facts.Named(views, name)) != "" }
		for _, t := range g.ledger.p.Back.Steps {
			if t.Kind == plan.Swap && !g.ledger.p.Done[t.ID] && unwell(t.Member) && unwell(s.Member) {
				excused[t.Member] = true
			}
		}
		for _, v := range views { // a learner that is back on etcd before 3.6 never passes a health check
			if g.ledger.p.Broken[v.Name] && v.Learner && !ask.Quiet(&v) {
				excused[v.Name] = true
			}
		}
	}
	for _, v := range views { // the voters do not wait for a standby, because the link to its site may be slow
		if facts.IsStandby(v, views) && v.Name != s.Member {
			excused[v.Name] = true
		}
	}
	return func(name string) bool { return excused[name] }
}

func program(t *plan.Target) executor.Program {
	if t == nil {
		return executor.Program{}
	}
	return executor.Program{Binary: t.Binary, Image: t.Image, Package: t.Package}
}
