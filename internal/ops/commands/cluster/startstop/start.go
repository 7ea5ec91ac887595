package startstop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/runner"
)

// Start is `theseus cluster start`.
var Start = frame.Command{
	Name:  "start",
	Short: "start the members that are stopped",
	Long: `Starts the stopped members, and waits until they are healthy. It leaves out a member
that cannot start, has no data, or is defined with force-new-cluster, and then exits with 3.
If the members' logs differ, it starts the newest with a bare quorum, and then the others.`,
	Example: "theseus cluster start -f local/cluster.yaml",
	New: func(flags *pflag.FlagSet) frame.Job {
		j := &startJob{}
		flags.BoolVar(&j.force, "force", false, "start members even if their data is old, and give up the later writes")
		return j
	},

	TriesLocal: true,
	Diagnoses:  frame.AllServe,
}

type startJob struct {
	job
	gate *control.Gate // nil until the first start of a resumed run
}

// Plan implements frame.Job.
func (j *startJob) Plan(ctx context.Context, env *frame.Env) (frame.Plan, error) {
	if r := refusal(refuseStatefulSet(env)); r != nil {
		judge, _ := env.Look(ctx) // without it, the advice names no pod
		return frame.Plan{}, verdict.No(r.Why, safety.RevivePods(judge))
	}
	judge, all, err := examine(ctx, env)
	if err != nil {
		return frame.Plan{}, err
	}
	wait.Each(len(all), func(i int) {
		if h := &all[i]; h.Running && judge.View(h.Name).Err != "" {
			h.Running = !env.Hosts().Loops(ctx, *h)
		}
	})
	p, err := planStart(env, judge, all)
	for _, h := range all {
		older := judge.MayOn(safety.Continue, h)
		if older != nil && !j.force {
			return p, older
		} else if older != nil {
			p.Warnings = append(p.Warnings, older.Error())
		}
	}
	if j.force {
		p.Result.Revision = judge.Revision()
	}
	if err == nil && len(p.Steps) > 0 {
		err = j.order(ctx, env, judge, all, &p)
	}
	return p, err
}

func planStart(env *frame.Env, judge safety.Judge, all []survey.Host) (p frame.Plan, err error) {
	judge.Unfinished = env.Earlier != nil // it would block the commands that a refusal advises
	p.Result = safety.Keep(judge.Cluster).For()
	if judge.ID == 0 && env.Last.AllStopped() {
		p.Result = env.Last.For()
	}
	since := sinceStop{env.Last, all}
	if judge.ID == 0 && p.Result.Revision > 0 && since.most(since.restored) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the members were restored from a snapshot, "+
			"so they may lack writes up to revision %d, at which the cluster was stopped", p.Result.Revision))
		p.Result.Revision = 0
	}
	if judge.ID == 0 && slices.ContainsFunc(all, since.untouched) { // a downgrade or a restore writes to every log
		judge.Version = env.Last.Version
	}
	var names []string
	var first *frame.Refusal
	outside := outsiders(judge, all)
	for _, h := range all {
		if full := refusal(safety.RoomToRestart(h.Name, h.State, h.Usage)); full != nil && h.Usage.FreeKnown {
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s: %s", full.Why, full.Next))
		}
		if h.Running {
			if v := judge.View(h.Name); !survey.Serves(v) {
				p.Warnings = append(p.Warnings, facts.Trouble(v))
			}
			p.Result.Others = append(p.Result.Others, h.Name)
			continue
		}
		why := refusal(cmp.Or(judge.MayOn(safety.PowerOn, h), since.sameHistory(judge, h)))
		if slices.Contains(outside, h.Name) {
			why = refuseOutsider(judge, h.Name)
		}
		if why = cmp.Or(refusal(frame.RefuseHalfSwap(judge, all, h.Name)), why); why != nil {
			if isFormer(judge, h) {
				p.LeaveOut(h.Name, fmt.Sprintf("%s is left out: %v: %s", h.Name, why, why.Next))
			} else {
				p.Omit(h.Name, fmt.Sprintf("%s is left out: %v", h.Name, why), why.Next)
			}
			first = cmp.Or(first, why)
			continue
		}
		names = append(names, h.Name)
		p.Result.Expect(safety.Expected{Name: h.Name, State: safety.Serving, Release: h.Release})
	}
	p.Warnings = append(p.Warnings, unlisted(judge)...)
	v, serves := judge.Serving()
	switch {
	case first != nil && (len(names) == 0 || len(all)-len(p.Accepts.LeftOut) < facts.Quorum(len(all)-len(outside))):
		return p, cmp.Or(refuseLostMajority(judge, all), error(first))
	case len(names) == 0:
		p.Summary = []string{"Every member is running: nothing to do."}
		return p, nil
	case serves && len(names) > 1 && 2*len(names) >= len(all):
		// After a recovery they may still have the data of the old cluster, and be a quorum of it.
		return p, verdict.Refuse(
			advice.Orf("%s, or %s", advice.Run(env.Command("restart", names[0])),
				advice.Action("replace them if the cluster was recovered")),
			"%s serves without %s, which could form a second cluster", v.Name, strings.Join(names, ", "))
	}
	p.Summary = []string{fmt.Sprintf("Start %s of cluster %s.", strings.Join(names, ", "), env.Inventory.Cluster)}
	for _, name := range names {
		p.Add(frame.Step{Kind: kindStart, Member: name, Why: "start it with its definition unchanged", Recheck: true})
	}
	p.Add(frame.Step{Kind: kindVerify, Why: "wait until they are healthy"})
	return p, nil
}

// Do implements frame.Job. A failed step ends the run, so it first starts the plan's remaining members.
func (j *startJob) Do(ctx context.Context, run *frame.Run, s frame.Step) (string, error) {
	if s.Kind == kindVerify {
		return verify(ctx, run)
	} else if s.Kind != kindStart {
		return "", frame.UnknownKind(s.Kind)
	}
	if j.gate == nil {
		gate, err := j.resumedGate(run)
		if err != nil {
			return "", err
		}
		j.gate = gate
	}
	text, err := startThrough(ctx, run, j.gate, s.Member)
	if err == nil {
		return text, nil
	}
	at := slices.IndexFunc(run.Plan.Steps, func(other frame.Step) bool { return other.ID == s.ID })
	for _, later := range run.Plan.Steps[at+1:] {
		if later.Kind != kindStart || ctx.Err() != nil {
			break
		}
		failure := CanStart(run.Env, later.Member).Check(ctx)
		if failure == nil {
			text, failure = startThrough(ctx, run, j.gate, later.Member)
		}
		if failure != nil {
			text = failure.Error()
		}
		run.Note("%s: %s", later.Member, text)
	}
	return "", err
}

// Outdated implements frame.Guard. Without a member that has stopped since, there may be no quorum.
func (*startJob) Outdated(ctx context.Context, run *frame.Run) (string, error) {
	judge, all, err := examine(ctx, run.Env)
	if err != nil {
		return "", err
	}
	outside := outsiders(judge, all)
	for _, m := range all {
		if m.Running {
			continue
		}
		planned := slices.ContainsFunc(run.Plan.Steps, func(s frame.Step) bool { return s.Member == m.Name })
		isOutside := slices.Contains(outside, m.Name)
		if planned && isOutside {
			return refuseOutsider(judge, m.Name).Why, nil
		}
		if planned && hostshell.Unanswered(m.StateErr) != nil {
			return "the host of " + m.Name + " does not respond", nil
		}
		if !planned && !isOutside && judge.MayOn(safety.PowerOn, m) == nil {
			return m.Name + " can be started too", nil
		}
		if why := refusal(judge.MayOn(safety.Include, m)); planned && why != nil {
			return why.Why, nil
		}
	}
	return "", nil
}

// Harmless implements frame.Harmless.
func (*startJob) Harmless() bool { return true }

// Destructive implements frame.Guard.
func (*startJob) Destructive(frame.Kind) bool { return false }

// Requires implements frame.Guard.
func (*startJob) Requires(run *frame.Run, s frame.Step) []runner.Precondition {
	if s.Kind != kindStart {
		return nil
	}
	can := CanStart(run.Env, s.Member)
	return []runner.Precondition{{What: can.What, Check: func(ctx context.Context) error {
		err := can.Check(ctx)
		if r := refusal(err); r != nil && r.Unknown { // a new plan leaves the member out
			others := advice.Whenf("if its host is lost, start the others with %s", run.Command("start"))
			r.Next = advice.Cases(r.Next, others.If(advice.HostLost, s.Member))
		}
		return err
	}}}
}

// Undo implements frame.Guard. Members that have started stay up.
func (*startJob) Undo(context.Context, *frame.Run, frame.Ending) ([]frame.Step, error) {
	return nil, nil
}

// verify waits until the members that the plan starts are healthy, in one cluster.
func verify(ctx context.Context, run *frame.Run) (string, error) {
	names := started(run.Plan.Steps)
	text, err := AwaitHealthy(ctx, run, names, run.Limits.Catchup)
	if errors.Is(err, health.ErrTimedOut) {
		err = cmp.Or(refuseStuck(ctx, run.Env), err)
	}
	if err == nil {
		err = compareWithStop(ctx, run, names)
	}
	if exited, ok := errors.AsType[*control.ExitError](err); ok {
		err = fmt.Errorf("%w; check its data directory; if it cannot be made to start, run %s, then %s",
			err, run.Command("abandon"), run.Command("replace", exited.Member))
	}
	return text, err
}

// compareWithStop warns of what a cluster that was stopped could not tell the plan. If all members agree on a new
// cluster ID, they were restored by hand, and the revision of the stop does not apply.
func compareWithStop(ctx context.Context, run *frame.Run, started []string) error {
	judge, err := run.Look(ctx)
	for _, warning := range unlisted(judge) {
		run.Note("warning: %s", warning)
	}
	// Only the started members were seen to serve before this look. Another leader may still be applying its log.
	if judge.Behind(run.Plan.Result) && slices.Contains(started, judge.Leader.View.Name) {
		return stopAgain(ctx, run, started, judge.Leader.View)
	}
	stopped := uint64(run.Plan.Result.Cluster)
	replaced := stopped != 0 && judge.ID != 0 && judge.ID != stopped
	if !replaced || judge.May(safety.Observe) != nil {
		return err
	}
	run.Note("warning: the members have the data of cluster %x, not of %x, which was stopped", judge.ID, stopped)
	return run.Refine(func(r *safety.Result) { r.Cluster, r.Revision = hexid.ID(judge.ID), judge.Revision() })
}

// stopAgain stops members that serve an older copy of the data, because new writes would hide what it lacks.
func stopAgain(ctx context.Context, run *frame.Run, names []string, leader facts.Member) error {
	why := fmt.Sprintf("the cluster is at revision %d, but had reached %d, so its data is an older copy",
		leader.Revision, run.Plan.Result.Revision)
	if err := run.Control().StopAll(ctx, names, leader.Name); err != nil {
		return fmt.Errorf("%s; stop the members before clients write to them, because this command could not: %w", why, err)
	}
	return fmt.Errorf("%s; the members are stopped again: correct their data directories, "+
		"or abandon the run to give up the later writes", why)
}

func unlisted(judge safety.Judge) (warnings []string) {
	for _, m := range judge.Unlisted() {
		warnings = append(warnings, "the member "+m.Name+" is not in the inventory, so this command does not start it")
	}
	return warnings
}

// refuseStuck returns an error if a member runs that no further wait can make part of the cluster.
func refuseStuck(ctx context.Context, env *frame.Env) error {
	judge, all, _ := examine(ctx, env) // without the members' responses, the timeout is reported
	errs := []error{judge.May(safety.Observe)}
	for _, h := range all {
		if !h.Running {
			continue
		}
		for _, flag := range []string{"data-dir", "listen-peer-urls"} {
			used, defined := h.State.Settings().Value(flag), h.Flags.Value(flag)
			if used == "" || defined == "" || used == defined {
				continue
			}
			next := advice.Run(judge.Command("restart", h.Name))
			if judge.MayOn(safety.Restart, h) != nil {
				next = advice.Steps(advice.Action("stop it"), advice.Retry)
			}
			return verdict.Refuse(next, "%s runs with --%s=%s, but is now defined with %s", h.Name, flag, used, defined)
		}
		errs = append(errs, judge.MayOn(safety.Include, h))
	}
	return cmp.Or(errs...)
}

// AwaitHealthy waits until the named members follow one leader.
func AwaitHealthy(ctx context.Context, run *frame.Run, names []string, limit time.Duration) (string, error) {
	return fmt.Sprintf("%d of %[1]d healthy", len(names)), Await(ctx, run, names, limit, Unsettled)
}

// Await looks at the named members until pending returns "". It fails at once if one of them has exited, or
// demands a login.
func Await(
	ctx context.Context, run *frame.Run, names []string, limit time.Duration, pending func([]facts.Member) string,
) error {
	probe, err := survey.NewProbe(run.Inventory)
	if err != nil {
		return err
	}
	defer probe.Close()
	checker := health.Checker{Probe: probe, Names: names}
	var login health.LoginWatch
	return run.Control().Await(ctx, names, limit, func() error {
		views := checker.Observe(ctx)
		if waits := pending(views); waits != "" {
			return cmp.Or(health.Final(run.RefuseLogin(views)), login.Check(views...), errors.New(waits))
		}
		return nil
	})
}

// Unsettled says what keeps the members from being one healthy cluster, or returns "".
func Unsettled(views []facts.Member) string {
	voters := slices.DeleteFunc(slices.Clone(views), func(v facts.Member) bool {
		return v.Cause == facts.NotForLearner || (v.Learner && v.Leader != 0)
	})
	troubles := survey.Troubles(voters)
	differs := func(v facts.Member) bool { return v.ClusterID != voters[0].ClusterID || v.Leader != voters[0].Leader }
	if troubles == "" && slices.ContainsFunc(voters, differs) {
		return "the members have different leaders"
	}
	return troubles
}
