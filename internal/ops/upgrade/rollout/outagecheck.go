package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
)

// outageRisks leaves out the copy and the rebuild: they may be interrupted, and the members then start as they were.
var outageRisks = map[plan.Kind]runner.Risk{
	plan.StopAll: runner.Disruptive, plan.SwitchData: runner.Critical, plan.StartAll: runner.Critical,
}

// examine looks at the data that is to be rebuilt, and says what will change. That may take longer than a
// precondition is given. With upload, it also tries to write to the hosts.
func (o outage) examine(ctx context.Context, views []view, upload bool) error {
	if !o.log.rebuilds() {
		return nil
	}
	if _, led := facts.Leader(views); led {
		unwell := func(name string) bool { return facts.Named(views, name).Err != "" }
		// Members that could not be compared now are compared by their logs, once they are stopped.
		if _, err := o.check.SameData(ctx, views, unwell); errors.Is(err, health.ErrDiffer) {
			return verdict.No(err.Error(), advice.Next{})
		}
	}
	done := o.show.Blocking("examining the data")
	lines, err := o.job().Examine(ctx, views)
	if err == nil && upload {
		err = o.job().TryUpload(ctx)
	}
	if done(); err != nil {
		return verdict.Of("the data can be rebuilt", err)
	}
	for _, line := range lines {
		o.show.Note("%s", line)
	}
	return nil
}

// requires returns what must be true of the hosts and the programs before any member stops.
func (o outage) requires() []runner.Precondition {
	var restarts []plan.Step
	for _, swap := range o.log.plannedSwaps() {
		restarts = append(restarts, swap, plan.Step{Kind: plan.Start, Member: swap.Member})
	}
	all := []runner.Precondition{{What: "all members can be stopped and started again", Check: o.checkHosts}}
	if hasStep(o.log.route, plan.CopyAside) {
		all = append(all, runner.Precondition{What: "each member's data can be copied", Check: o.job().MayCopyAside})
	}
	return append(all, o.startable(restarts)...)
}

func (o outage) checkHosts(ctx context.Context) error {
	hosts := o.hosts
	hosts.Swapping, hosts.Controlling = true, true
	all := hosts.Some(ctx, survey.Program, o.log.planned())
	j := o.judge(ctx)
	j.Version = version.Version{} // the plan has chosen programs that fit the data
	for _, h := range all {
		action := safety.Rebuild
		if !o.log.rebuilds() {
			action |= safety.Launch
		}
		if err := j.MayOn(action, h); err != nil {
			return err
		}
	}
	return j.Check(safety.Observe|safety.ShutDown, safety.Subject{Hosts: all})
}

// stopRequires returns the preconditions of the stop. A resumed run has met them already, and members may be down.
func (o outage) stopRequires() []runner.Precondition {
	if !o.log.stopped() {
		return o.requires()
	}
	reachable := func(ctx context.Context) error {
		all := o.hosts.Some(ctx, survey.Process, o.log.names)
		if i := slices.IndexFunc(all, func(h survey.Host) bool { return h.StateErr != nil }); i >= 0 {
			return fmt.Errorf("%s: %w", all[i].Name, all[i].StateErr)
		}
		return nil
	}
	return []runner.Precondition{{What: "all hosts can be reached", Check: reachable}}
}

// inServiceAfter is how long a cluster must keep a leader to be back in service. One in a crash loop elects leaders too.
const inServiceAfter = 5 * time.Second

// stillDown refuses to stop a cluster that was down when the plan was made, and serves now. Nobody has agreed to
// that outage.
func (o outage) stillDown(ctx context.Context) error {
	if !stepOf(o.log.route, plan.StopAll).OnlyIfDown {
		return nil
	}
	serves := errors.New("the cluster has a leader: waiting to see whether it keeps one")
	err := health.Poll(ctx, inServiceAfter, o.show, func() error {
		if mayServe(o.check.Observe(ctx)) || ctx.Err() != nil {
			return serves
		}
		return nil
	})
	if !errors.Is(err, serves) {
		return err
	}
	return verdict.No("the cluster was down when the plan was made, and is back in service, so it is not stopped",
		advice.Action("check that it stays up"))
}

// mayServe is hasLeader, or a member has judged the password. That hides its status, and takes a quorum.
func mayServe(views []view) bool {
	return hasLeader(views) || slices.ContainsFunc(views, func(v view) bool { return v.Cause == facts.LoginRejected })
}

// hasLeader reports whether the leader responds, or a member that it serves through.
func hasLeader(views []view) bool {
	_, led := facts.Leader(views)
	return led || slices.ContainsFunc(views, facts.Fine)
}

func (o outage) switchRequires() []runner.Precondition {
	return []runner.Precondition{{What: "the rebuilt data has every write", Check: func(ctx context.Context) error {
		return o.job().MaySwitch(ctx, o.log.staged())
	}}}
}
