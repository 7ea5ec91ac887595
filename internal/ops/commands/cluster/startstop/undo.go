package startstop

import (
	"context"
	"errors"
	"slices"
	"time"

	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/health"
)

// UndoStop starts the members again that a run has stopped. A job passes on the steps "start" and "verify", and requires
// [CanStart] of a start. The zero value is ready for use.
type UndoStop struct {
	gate      *control.Gate
	restarted []string
}

// Steps returns the steps for the members that ran. served says that this process has seen them serve.
func (u *UndoStop) Steps(ctx context.Context, run *frame.Run, ran []string, served bool) (steps []frame.Step) {
	if len(ran) == 0 {
		return nil
	}
	var logs []string
	for _, h := range run.Hosts().All(ctx, survey.Process) {
		if h.Running || slices.Contains(ran, h.Name) {
			logs = append(logs, h.Name)
		}
	}
	u.gate = run.Control().UndoGate(logs, served)
	for _, name := range u.gate.Look(ctx).NewestFirst(ran) {
		steps = append(steps, frame.Step{Kind: kindStart, Member: name, Why: "start it again", Settles: true})
	}
	return append(steps, frame.Step{Kind: kindVerify, Why: "check that they stay up"})
}

// Do runs one of the steps.
func (u *UndoStop) Do(ctx context.Context, run *frame.Run, s frame.Step) (string, error) {
	switch s.Kind {
	case kindStart:
		text, err := startThrough(ctx, run, u.gate, s.Member)
		if err == nil {
			u.restarted = append(u.restarted, s.Member)
		}
		return text, err
	case kindVerify:
		return u.watch(ctx, run)
	}
	return "", frame.UnknownKind(s.Kind)
}

// watchLimit is how long an undo waits for the members that it has started.
const watchLimit = 15 * time.Second

// watch fails if a member exits before all are healthy. They need not become healthy, because the cluster may have had
// no quorum before the stop.
func (u *UndoStop) watch(ctx context.Context, run *frame.Run) (string, error) {
	if len(u.restarted) == 0 {
		return "no member was started", nil
	}
	text, err := AwaitHealthy(ctx, run, u.restarted, watchLimit)
	if errors.Is(err, health.ErrTimedOut) || refusal(err) != nil {
		return "not healthy yet: " + err.Error(), nil
	}
	return text, err
}
