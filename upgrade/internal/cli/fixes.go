package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"theseus/internal/advice"
	"theseus/internal/cli/command"
	"theseus/internal/cli/runcli"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/quotafit"
	"theseus/internal/ops/reach"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/safety"
	hostsurvey "theseus/internal/ops/survey"
	"theseus/upgrade/internal/rollout"
	"theseus/upgrade/plan"
	"theseus/upgrade/review"
)

// aim puts the inventory's path into the commands that the findings advise.
func (v *verb) aim(remarks []plan.Remark) []plan.Remark {
	for i, r := range remarks {
		remarks[i].Advice = reach.Aim(reach.Reach{Inventory: v.file}, r.Advice)
		remarks[i].Mend = remarks[i].Advice.String()
	}
	return remarks
}

// blockedBy is the error of a command that has printed findings, of which some block. text may be empty.
func blockedBy(remarks []plan.Remark, text string) error {
	stop := &runner.Stop{Block: true}
	problems := lists.Filter(rollout.Notable(remarks), func(r plan.Remark) bool { return r.Severity != review.Info })
	safety.SetFixes(stop, lists.Map(problems, func(r plan.Remark) advice.Next { return advice.Stepsf("%s", r.Advice) }))
	return runcli.Reported{Exit: command.Exit{Code: command.CodeBlocked, Text: text}, Stop: stop}
}

// withFixes adds what is wrong with the members to the error of a run that has stopped because of one. The failure
// of a step often shows only a symptom, such as a timeout.
func withFixes(ctx context.Context, o rollout.RunOptions, err error) error {
	stop, ok := errors.AsType[*runner.Stop](err)
	if !ok {
		return err
	}
	if _, ailing := safety.Troubled(stop.Advice); ailing {
		safety.SetFixes(stop, lists.Filter(examine(ctx, o), func(fix advice.Next) bool {
			return !fix.IsZero() && !slices.Contains(stop.Advice.Parts(), fix.Parts()[0])
		}))
	}
	return err
}

// examine returns the remedy for each member, which may be zero, and for each alarm.
func examine(ctx context.Context, o rollout.RunOptions) []advice.Next {
	ctx, cancel := context.WithTimeout(ctx, safety.FixesTimeout)
	defer cancel()
	cluster, err := hostsurvey.Look(ctx, o.Inventory)
	j := safety.Judge{Cluster: cluster, File: o.File}
	if err != nil || j.May(safety.Observe) != nil { // in a split cluster, a start could help the wrong side
		return nil
	}
	hosts := hostsurvey.Opened(o.Inventory, o.Hosts).All(ctx, hostsurvey.Program)
	if ctx.Err() != nil { // hosts that were not asked would look lost
		return nil
	}
	fixes := lists.Map(hosts, func(h hostsurvey.Host) advice.Next { return j.Remedy(h.AsVisible(), 0) })
	for i, h := range hosts { // etcd before 3.6 does not report its quota
		if quota, err := quotafit.Parse(h.State.Settings().Value("quota-backend-bytes")); err == nil && h.Running {
			j.Views[i].Quota = cmp.Or(j.Views[i].Quota, quota.Bytes())
		}
	}
	for _, a := range j.Leader.View.Alarms {
		fixes = lists.AppendNew(fixes, advice.Stepsf("the %s alarm is active: %s", a.Name, safety.ClearAlarm(j, a)))
	}
	return fixes
}
