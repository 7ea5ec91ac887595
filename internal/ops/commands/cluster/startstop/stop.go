package startstop

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/peercheck"
	"theseus/internal/ops/run/runner"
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

	Diagnoses: frame.AllServe,
	StopsAll:  true,
}

type stopJob struct {
	job

	judge    safety.Judge // as of the first stop of this process
	stopping bool         // this process has begun to stop members
	undo     UndoStop
}

// Plan implements frame.Job.
func (j *stopJob) Plan(ctx context.Context, env *frame.Env) (frame.Plan, error) {
	if err := refuseStatefulSet(env); err != nil {
		return frame.Plan{}, err
	}
	judge, all, err := examine(ctx, env)
	if err == nil && len(judge.Views) == 0 { // no host runs a member, but the host entries may be wrong
		if asked, err := env.Look(ctx); err == nil {
			judge = asked
		}
	}
	if err != nil && !j.force {
		return frame.Plan{}, err
	}
	p, err := planStop(env, judge, all, j.force)
	if err != nil || j.force {
		return p, err
	}
	var starts []peercheck.Start
	for _, h := range all {
		if v := judge.View(h.Name); h.Running && facts.Fine(v) {
			starts = append(starts, peercheck.Start{Name: h.Name, Release: h.Release})
		}
	}
	peers := refusal(verdict.Of("the members will accept each other", env.Peers().Accept(ctx, judge.Views, starts...)))
	if peers != nil && !peers.Unknown {
		return p, verdict.No(peers.Why, advice.Cases(peers.Next, anyway(env)))
	} else if peers != nil {
		p.Warnings = append(p.Warnings, peers.Error())
	}
	return p, nil
}

func anyway(env *frame.Env) advice.Next {
	return advice.Whenf("to stop the cluster anyway, run %s", env.Command("stop", "--force"))
}

func stopByHand(name string) advice.Next {
	return advice.Actionf("if %s still runs, stop it on its host", name)
}

func planStop(env *frame.Env, judge safety.Judge, all []survey.Host, force bool) (p frame.Plan, err error) {
	if r := refusal(judge.Check(safety.ShutDown, safety.Subject{Hosts: all})); r != nil && force {
		p.Warnings = append(p.Warnings, r.Why)
	} else if r != nil {
		return p, verdict.No(r.Why, advice.Cases(r.Next, anyway(env)))
	}
	leader, _ := facts.Leader(judge.Views)
	p.Result = safety.Keep(judge.Cluster).For() // for the next start
	p.Result.Version = judge.Version
	var steps, last []frame.Step
	for _, h := range all {
		if h.Traits().ByHand && h.Running { // --force would not help
			return p, mayStop(judge, h)
		}
		if h.Traits().ByHand && h.StateErr == nil {
			p.LeaveOut(h.Name, h.Name+" is down, but its launcher may start it again")
			continue
		}
		if judge.Elsewhere(h) != "" { // only with --force
			p.Omit(h.Name, h.Name+" is left as it is, and may keep running", stopByHand(h.Name))
			continue
		}
		switch unmet := refusal(mayStop(judge, h)); {
		case unmet == nil:
		case !force:
			unmet.Next = advice.Cases(unmet.Next, anyway(env))
			return p, unmet
		case h.StateErr != nil:
			p.Omit(h.Name, h.Name+" is left as it is: "+remote.OneLine(h.StateErr), stopByHand(h.Name))
			continue
		default:
			p.Warnings = append(p.Warnings, h.Name+" may not start again: "+unmet.Error())
		}
		// This is no refusal: the hosts verify a stop, and expired certificates or a lost quorum are reasons for one.
		if v := judge.View(h.Name); h.Running && v.Err != "" && !force {
			p.Warnings = append(p.Warnings, h.Name+" could not be asked for its version and its members: "+v.Err)
		}
		// A member that is down gets a step too, because its supervisor may be about to start it.
		if step := (frame.Step{Kind: kindStop, Member: h.Name, Why: "stop it with SIGTERM", Recheck: true}); h.Name == leader.Name {
			last = append(last, step)
		} else {
			steps = append(steps, step)
		}
		p.Result.Expect(safety.Expected{Name: h.Name, State: safety.Stopped})
	}
	if !slices.ContainsFunc(all, survey.Host.Active) {
		p.Summary = []string{"No member is running: nothing to do."}
		return p, nil
	}
	p.Summary = []string{fmt.Sprintf("Stop the members of cluster %s. Their data stays.", env.Inventory.Cluster)}
	p.AcceptOutage("the cluster is unavailable until it is started again")
	p.After = []advice.Next{advice.Stepsf("%s starts it again", env.Command("start"))}
	p.Add(append(steps, last...)...)
	return p, nil
}

// mayStop refuses to stop a member that would not come back. One that is down has nothing to lose.
func mayStop(judge safety.Judge, h survey.Host) error {
	if h.StateErr == nil && !h.Running {
		return nil
	}
	return judge.MayOn(safety.PowerOff, h)
}

// keyRan, with a member's name, is the journal value that says that the run found it running.
const keyRan = "ran/"

// Do implements frame.Job.
func (j *stopJob) Do(ctx context.Context, run *frame.Run, s frame.Step) (string, error) {
	if s.Kind != kindStop {
		return j.undo.Do(ctx, run, s)
	}
	j.stopping = true
	if err := run.Keep(j.judge.Cluster); err != nil {
		return "", err
	}
	m := run.Hosts().One(ctx, survey.Definition, s.Member)
	if m.StateErr != nil {
		return "", m.StateErr
	}
	if m.Active() {
		if err := run.Save(keyRan+s.Member, true); err != nil {
			return "", err
		}
	}
	text, err := run.Control().Stop(ctx, s.Member)
	if err != nil {
		return "", err
	}
	data := run.Hosts().One(context.WithoutCancel(ctx), survey.Data, s.Member).Usage
	return text, run.Refine(func(r *safety.Result) {
		r.Expect(safety.Expected{
			Name: s.Member, State: safety.Stopped, Written: data.Written, RestoreTerm: data.RestoreTerm,
		})
	})
}

// Outdated implements frame.Guard. Every step examines its member again.
func (*stopJob) Outdated(context.Context, *frame.Run) (string, error) { return "", nil }

// Destructive implements frame.Guard.
func (*stopJob) Destructive(k frame.Kind) bool { return k == kindStop }

// Requires implements frame.Guard.
func (j *stopJob) Requires(run *frame.Run, s frame.Step) []runner.Precondition {
	switch s.Kind {
	case kindStart:
		return []runner.Precondition{CanStart(run.Env, s.Member)}
	case kindStop:
		check := func(ctx context.Context) error { return j.checkStop(ctx, run.Env, s.Member) }
		return []runner.Precondition{{What: s.Member + " can start", Check: check}}
	}
	return nil
}

// checkStop asks the members only before the first stop, because they are slow to respond without a quorum.
func (j *stopJob) checkStop(ctx context.Context, env *frame.Env, name string) error {
	if j.force {
		return env.Hosts().One(ctx, survey.Process, name).StateErr
	}
	if j.stopping {
		return mayStop(j.judge, env.Hosts().One(ctx, survey.Program, name))
	}
	judge, all, err := examine(ctx, env)
	if err == nil {
		j.judge = judge
		_, err = planStop(env, judge, all, false)
	}
	return err
}

// Undo implements frame.Guard. It starts the members that the run has stopped.
func (j *stopJob) Undo(ctx context.Context, run *frame.Run, _ frame.Ending) ([]frame.Step, error) {
	var ran []string
	for _, s := range run.Plan.Steps {
		if run.Saved(keyRan + s.Member) {
			ran = append(ran, s.Member)
		}
	}
	_, served := j.judge.Serving()
	return j.undo.Steps(ctx, run, ran, served), nil
}
