package power

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
)

// Stop is `theseus cluster stop`.
var Stop = frame.Command{
	Name:  "stop",
	Short: "stop all members, and keep their data",
	Long: `Checks that every member could start again, then stops them all, the leader last. If that
fails halfway, it starts the stopped ones again. 'theseus cluster start' brings the cluster
back. A member whose unit is enabled also starts when its host boots.`,
	Example: "theseus cluster stop -f local/cluster.yaml",
	New: func(flags *pflag.FlagSet) frame.Job {
		j := &stopJob{}
		flags.BoolVar(&j.force, "force", false, "also stop members that could not start again, and skip unreachable hosts")
		return j
	},
}

type stopJob struct {
	job
	force bool

	stopping  bool     // this process has begun to stop members
	restarted []string // by the undo of this process
}

// Request implements frame.Job.
func (j *stopJob) Request(args []string) ([]string, error) {
	request, err := j.job.Request(args)
	if j.force {
		request = append(request, "--force")
	}
	return request, err
}

// Plan implements frame.Job.
func (j *stopJob) Plan(ctx context.Context, env *frame.Env) (frame.Plan, error) {
	if err := refuseStatefulSet(env); err != nil {
		return frame.Plan{}, err
	}
	all, views, err := survey(ctx, env)
	if err != nil && !j.force {
		return frame.Plan{}, err
	}
	return planStop(env, all, views, j.force)
}

func planStop(env *frame.Env, all []member, views []facts.Member, force bool) (p frame.Plan, err error) {
	anyway := "; to stop the cluster anyway, run " + env.Command("stop", "--force")
	if r := divided(env, all, views); r != nil && force {
		p.Warnings = append(p.Warnings, r.Why+", so starting them all may bring up two clusters")
	} else if r != nil {
		return p, &frame.Refusal{Why: r.Why, Next: r.Next + anyway}
	}
	leader, _ := facts.Leader(views)
	var steps, last []frame.Step
	for _, m := range all {
		switch unmet := m.startErr(); {
		case unmet == nil || (m.Err == nil && !m.Running):
		case !force:
			return p, &frame.Refusal{Why: unmet.Error(), Next: unmet.Next + anyway}
		case m.Err != nil:
			p.Warnings = append(p.Warnings, m.Name+" is left as it is: "+remote.OneLine(m.Err))
		default:
			p.Warnings = append(p.Warnings, m.Name+" may not start again: "+unmet.Error())
		}
		switch step := (frame.Step{Kind: kindStop, Member: m.Name, Why: "stop it with SIGTERM"}); {
		case m.Err != nil:
		case m.Name == leader.Name:
			last = append(last, step)
		default: // also a member that is down, because its supervisor may be about to start it
			steps = append(steps, step)
		}
	}
	if !slices.ContainsFunc(all, func(m member) bool { return m.Running || m.Restarting }) {
		p.Summary = []string{"No member is running: nothing to do."}
		return p, nil
	}
	p.Summary = []string{fmt.Sprintf("Stop the members of cluster %s. Their data stays.", env.Inventory.Cluster)}
	p.Warnings = append(p.Warnings, "the cluster is unavailable until it is started again")
	p.After = []string{env.Command("start") + " starts it again"}
	p.Add(append(steps, last...)...)
	return p, nil
}

// keyRan, with a member's name, is the journal value that says that the run found it running.
const keyRan = "ran/"

// Do implements frame.Job.
func (j *stopJob) Do(ctx context.Context, run *frame.Run, s frame.Step) (string, error) {
	switch s.Kind {
	case kindVerify:
		return watch(ctx, run, j.restarted)
	case kindStart:
		text, err := j.job.Do(ctx, run, s)
		if err == nil {
			j.restarted = append(j.restarted, s.Member)
		}
		return text, err
	case kindStop:
		j.stopping = true
		m := inspect(ctx, run.Env, s.Member)
		if m.Err != nil {
			return "", m.Err
		}
		if m.Running || m.Restarting {
			if err := run.Save(keyRan+s.Member, true); err != nil {
				return "", err
			}
		}
	}
	return j.job.Do(ctx, run, s)
}

// watchLimit is how long an undo waits for the members that it has started.
const watchLimit = 15 * time.Second

// watch fails if one of the named members exits before they are healthy. They need not become healthy,
// because the cluster may have had no quorum before the stop.
func watch(ctx context.Context, run *frame.Run, names []string) (string, error) {
	if len(names) == 0 {
		return "no member was started", nil
	}
	text, err := AwaitHealthy(ctx, run, names, watchLimit)
	if errors.Is(err, ErrTimedOut) {
		return "not healthy yet: " + err.Error(), nil
	}
	return text, err
}

// Outdated implements frame.Guard. Every step examines its member again.
func (*stopJob) Outdated(context.Context, *frame.Run) (string, error) { return "", nil }

// Destructive implements frame.Guard.
func (*stopJob) Destructive(k frame.Kind) bool { return k == kindStop }

// Requires implements frame.Guard.
func (j *stopJob) Requires(run *frame.Run, s frame.Step) []runner.Precondition {
	if s.Kind == kindVerify {
		return nil
	}
	var all []runner.Precondition
	if s.Kind == kindStop && !j.force && !j.stopping {
		all = append(all, undivided(run.Env))
	}
	return append(all, canStart(run.Env, s.Member, func(m member) bool {
		if s.Kind == kindStart {
			return !m.Running
		}
		return m.Running && !j.force
	}))
}

// undivided is the precondition of a process's first stop. Later ones do without it, because members
// that have lost their quorum are slow to respond.
func undivided(env *frame.Env) runner.Precondition {
	return runner.Precondition{What: "the members are one cluster", Check: func(ctx context.Context) runner.Answer {
		all, views, err := survey(ctx, env)
		if err != nil {
			return unknown(err)
		}
		if r := divided(env, all, views); r != nil {
			return runner.No(r.Why, r.Next)
		}
		return runner.Yes()
	}}
}

// Undo implements frame.Guard. It starts the members that the run has stopped.
func (*stopJob) Undo(_ context.Context, run *frame.Run, _ frame.Ending) (steps []frame.Step, err error) {
	for _, s := range run.Plan.Steps {
		ran, err := run.Load(keyRan+s.Member, new(bool))
		if err != nil {
			return nil, err
		}
		if ran {
			steps = append(steps, frame.Step{Kind: kindStart, Member: s.Member, Why: "start it again"})
		}
	}
	if len(steps) > 0 {
		steps = append(steps, frame.Step{Kind: kindVerify, Why: "check that they stay up"})
	}
	return steps, nil
}
