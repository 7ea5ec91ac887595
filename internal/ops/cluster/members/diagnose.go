package members

import (
	"context"
	"errors"
	"slices"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/health"
	"theseus/internal/ops/peercheck"
	"theseus/internal/ops/quorum"
	"theseus/internal/ops/runner"
)

// includes refuses an entry of the inventory that the leader has stopped listing during a run.
func (r roster) includes(name string) error {
	if !slices.Contains(r.Outside, name) {
		return nil
	}
	leader := r.Leader.label()
	return refuse("if "+leader+" has the data that you want to keep, run "+r.command("add", name)+
		"; otherwise see docs/operate/recovery.md",
		"the leader %s no longer lists %s: it was removed, or %[1]s was started with --force-new-cluster", leader, name)
}

// servesApart reports whether the step's member is in another cluster than a healthy one of the others.
func (s guard) servesApart(ctx context.Context) bool {
	listed, _ := s.probe.survey(ctx)
	own := health.Named(listed, s.name)
	return slices.ContainsFunc(listed, func(v facts.Member) bool { return facts.Fine(v) && quorum.Split(v, own) })
}

// verifyAndDiagnose is verify. If a restarted member runs and cannot rejoin for a reason that another
// restart would not change, it refuses with that reason, so that the operator is not told to resume.
func (s *step) verifyAndDiagnose(ctx context.Context) (string, error) {
	text, failure := s.verify(ctx)
	if failure == nil || ctx.Err() != nil || !s.restarts() || errors.As(failure, new(*frame.Refusal)) {
		return text, failure
	}
	if !s.readSettings(ctx, s.name).Running || s.serves(ctx) {
		return text, failure
	}
	r, err := s.roster(ctx)
	if err != nil {
		return text, failure
	}
	if err := r.includes(s.name); err != nil {
		return "", err
	}
	start := peercheck.Start{Name: s.name, Release: s.release(ctx, s.name)}
	if unmet, ok := errors.AsType[*runner.Unmet](s.accepted(ctx, r.views(), start)); ok && !unmet.Unknown {
		return "", refuse(unmet.Next, "%v: %s", failure, unmet.Why)
	}
	return text, failure
}
