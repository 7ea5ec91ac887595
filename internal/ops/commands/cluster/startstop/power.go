// Package startstop has the commands that stop and start a whole cluster.
package startstop

import (
	"context"
	"errors"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/runner"
)

// The kinds of steps. They are stored in plan.json.
const (
	kindStop   frame.Kind = "stop"
	kindStart  frame.Kind = "start"
	kindVerify frame.Kind = "verify"
)

// job is what both commands share.
type job struct{ force bool }

// Request implements frame.Job.
func (j job) Request(args []string) ([]string, error) {
	if len(args) > 0 {
		return nil, errors.New("this command takes no member names; for one member, use 'theseus cluster restart NAME'")
	}
	if j.force {
		return []string{"--force"}, nil
	}
	return nil, nil
}

// refuseStatefulSet refuses members that Kubernetes would start again.
func refuseStatefulSet(env *frame.Env) error {
	for _, m := range env.Inventory.Members {
		if m.Host.Traits().Scheduled {
			return &frame.Refusal{Why: m.Name + " is a pod of a StatefulSet", Next: advice.Action("use kubectl scale")}
		}
	}
	return nil
}

// examine observes all members and their hosts. An error means that the members could not be asked.
func examine(ctx context.Context, env *frame.Env) (safety.Judge, []survey.Host, error) {
	hosts := env.Hosts().All(ctx, survey.Program)
	if !slices.ContainsFunc(hosts, func(h survey.Host) bool { return h.Running || h.StateErr != nil }) {
		return env.Judge(ctx, survey.Cluster{}), hosts, nil
	}
	judge, err := env.Look(ctx)
	return judge, hosts, err
}

// CanStart is the precondition of starting a member that does not run.
func CanStart(env *frame.Env, name string) runner.Precondition {
	return runner.Precondition{What: name + " can start", Check: func(ctx context.Context) error {
		return env.Control().MayStart(ctx, env.Judge(ctx, survey.Cluster{}), name)
	}}
}

// refusal returns the reason in the result of a check, or nil.
func refusal(err error) *frame.Refusal {
	unmet, _ := errors.AsType[*frame.Refusal](err)
	return unmet
}
