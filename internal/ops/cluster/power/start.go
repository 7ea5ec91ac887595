package power

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/display"
	"theseus/internal/ops/health"
	"theseus/internal/ops/runner"
)

// Start is `theseus cluster start`.
var Start = frame.Command{
	Name:  "start",
	Short: "start the members that are stopped",
	Long: `Starts the stopped members, and waits until they are healthy. It leaves out, with a
warning, a member that cannot start, has no data, or is defined with force-new-cluster.`,
	Example: "theseus cluster start -f local/cluster.yaml",
	New:     func(*pflag.FlagSet) frame.Job { return startJob{} },
}

type startJob struct{ job }

// Plan implements frame.Job.
func (startJob) Plan(ctx context.Context, env *frame.Env) (frame.Plan, error) {
	if err := refuseStatefulSet(env); err != nil {
		return frame.Plan{}, err
	}
	all, views, err := survey(ctx, env)
	if err != nil {
		return frame.Plan{}, err
	}
	return planStart(env, all, views)
}

func planStart(env *frame.Env, all []member, views []facts.Member) (p frame.Plan, err error) {
	var names []string
	var first *frame.Refusal
	for _, m := range all {
		switch why := leftOut(env, m, views); {
		case m.Running:
		case why == nil:
			names = append(names, m.Name)
		default:
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s is left out: %s: %s", m.Name, why.Why, why.Next))
			first = cmp.Or(first, why)
		}
	}
	v, serves := serving(views)
	switch {
	case first != nil && (len(names) == 0 || len(names)+len(running(all)) <= len(all)/2):
		return p, first
	case len(names) == 0:
		return frame.Plan{Summary: []string{"Every member is running: nothing to do."}}, nil
	case serves && len(names) > 1 && 2*len(names) >= len(all):
		// After a recovery they may still have the data of the old cluster, and be a quorum of it.
		return p, &frame.Refusal{
			Why:  fmt.Sprintf("%s serves without %s, which could form a second cluster", v.Name, strings.Join(names, ", ")),
			Next: "run " + env.Command("restart", names[0]) + ", or replace them if the cluster was recovered",
		}
	}
	p.Summary = []string{fmt.Sprintf("Start %s of cluster %s.", strings.Join(names, ", "), env.Inventory.Cluster)}
	for _, name := range names {
		p.Add(frame.Step{Kind: kindStart, Member: name, Why: "start it with its definition unchanged", Recheck: true})
	}
	p.Add(frame.Step{Kind: kindVerify, Why: "wait until they are healthy"})
	return p, nil
}

// leftOut returns why a stopped member is not to be started, or nil.
func leftOut(env *frame.Env, m member, views []facts.Member) *frame.Refusal {
	if r := outside(env, views, m.Name); r != nil && m.Err == nil {
		return r
	}
	if unmet := m.startErr(); unmet != nil {
		return &frame.Refusal{Why: unmet.Error(), Next: unmet.Next}
	}
	return lacksTLS(env, views, m)
}

// Outdated implements frame.Guard. Without a member that has stopped since, there may be no quorum.
func (startJob) Outdated(ctx context.Context, run *frame.Run) (string, error) {
	all, views, err := survey(ctx, run.Env)
	if err != nil {
		return "", err
	}
	for _, m := range all {
		if m.Running {
			continue
		}
		planned := slices.ContainsFunc(run.Plan.Steps, func(s frame.Step) bool { return s.Member == m.Name })
		if !planned && leftOut(run.Env, m, views) == nil {
			return m.Name + " can be started too", nil
		}
		if why := outside(run.Env, views, m.Name); planned && why != nil {
			return why.Why, nil
		}
	}
	return "", nil
}

// Destructive implements frame.Guard.
func (startJob) Destructive(frame.Kind) bool { return false }

// Requires implements frame.Guard.
func (startJob) Requires(run *frame.Run, s frame.Step) []runner.Precondition {
	if s.Kind != kindStart {
		return nil
	}
	return []runner.Precondition{canStart(run.Env, s.Member, func(m member) bool { return !m.Running })}
}

// Undo implements frame.Guard. Members that have started stay up.
func (startJob) Undo(context.Context, *frame.Run, frame.Ending) ([]frame.Step, error) {
	return nil, nil
}

// verify waits until the members that the plan starts are healthy, in one cluster.
func verify(ctx context.Context, run *frame.Run) (string, error) {
	var names []string
	for _, s := range run.Plan.Steps {
		if s.Kind == kindStart {
			names = append(names, s.Member)
		}
	}
	text, err := AwaitHealthy(ctx, run, names, run.Limits.Catchup)
	if errors.Is(err, ErrTimedOut) {
		all, views, _ := survey(ctx, run.Env) // without views, the timeout is reported
		err = cmp.Or(refuseStuck(ctx, run.Env, all, views), err)
	}
	if exited, ok := errors.AsType[*exitedError](err); ok {
		err = fmt.Errorf("%w; if it cannot be made to start, run %s, then %s",
			err, run.Command("abandon"), run.Command("replace", exited.name))
	}
	return text, err
}

// ErrTimedOut is the error of a wait that has reached its limit.
var ErrTimedOut = errors.New("timed out")

// AwaitHealthy waits until the named members follow one leader.
func AwaitHealthy(ctx context.Context, run *frame.Run, names []string, limit time.Duration) (string, error) {
	return fmt.Sprintf("%d of %[1]d healthy", len(names)), Await(ctx, run, names, limit, Unsettled)
}

// Await looks at the named members until pending returns "". It fails at once if one of them has exited.
func Await(
	ctx context.Context, run *frame.Run, names []string, limit time.Duration, pending func([]facts.Member) string,
) error {
	for began := time.Now(); ; {
		views, err := look(ctx, run.Env, names)
		if err != nil {
			return err
		}
		waits := pending(views)
		if waits == "" {
			return nil
		}
		if err := Alive(ctx, run, names); err != nil {
			return err
		}
		if over := time.Since(began); over > limit {
			return cmp.Or(refuseSplit(run.Env, views), fmt.Errorf("%w after %s: %s", ErrTimedOut, display.Short(over), waits))
		}
		run.Waiting("%s", waits)
		if err := health.Pause(ctx, health.PollEvery); err != nil {
			return err
		}
	}
}

// Unsettled says what keeps the members from being one healthy cluster, or returns "".
func Unsettled(views []facts.Member) string {
	var troubles []string
	var voters []facts.Member
	for _, v := range views {
		if learner := v.Cause == facts.NotForLearner || (v.Learner && v.Leader != 0); learner {
			continue
		}
		if voters = append(voters, v); !facts.Fine(v) {
			troubles = append(troubles, facts.Trouble(v))
		}
	}
	differs := func(v facts.Member) bool { return v.ClusterID != voters[0].ClusterID || v.Leader != voters[0].Leader }
	if len(troubles) == 0 && slices.ContainsFunc(voters, differs) {
		return "the members have different leaders"
	}
	return strings.Join(troubles, "; ")
}

// exitedError is the error of a member that has exited since its start.
type exitedError struct{ name, detail string }

func (e *exitedError) Error() string {
	return fmt.Sprintf("%s exited after it started (%s)", e.name, e.detail)
}

// Alive fails if the host of a named member reports that it is not running.
func Alive(ctx context.Context, run *frame.Run, names []string) error {
	ctx, cancel := context.WithTimeout(ctx, health.HostTimeout)
	defer cancel()
	for _, name := range names {
		x, err := run.Host(name)
		if err != nil {
			return err
		}
		if state, err := x.Inspect(ctx); err == nil && !state.Running {
			return &exitedError{name, state.Detail}
		}
	}
	return nil
}
