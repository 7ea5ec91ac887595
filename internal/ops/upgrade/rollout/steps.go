package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/upgrade/plan"
)

// actor carries out a step, or passes it to the part that does.
type actor struct {
	o          *RunOptions
	show       *display.Screen
	ledger     *ledger
	fleet      *fleet
	v2         *v2Keys
	pin        *versionPin
	swapper    *swapper
	programs   *programs
	resumer    *resumer
	gatekeeper *gatekeeper
	restarter  *restarter
	versions   *versionMover
	operator   *operator
	outages    *outages
	launchers  *launchers
}

// act does one step. Each kind asks first whether it is done, since the tool may have
// been killed after it was.
func (a *actor) act(ctx context.Context, s plan.Step) (string, error) {
	if a.ledger.removed[s.Member] {
		return "skipped: " + s.Member + " is no longer a member", nil
	}
	if x := a.fleet.executors[s.Member]; x == nil && (TakesDown(s.Kind) || s.Kind == plan.Stage) {
		return "", fmt.Errorf("member %q has no host in the inventory", s.Member)
	}
	if !slices.Contains(preparatory, s.Kind) {
		a.o.changing()
	}
	if a.operator.does(s) {
		clear(a.fleet.idle) // this member may restore the quorum
		return "done by hand", nil
	}
	do := a.action(s.Kind)
	if do == nil {
		return "", fmt.Errorf("unknown step kind %q: the plan was created by a newer version of theseus", s.Kind)
	}
	if s.Kind == plan.Stop {
		if err := a.pin.repin(ctx, s); err != nil {
			return "", a.fleet.inv.ExplainLogin(err)
		}
	}
	text, err := do(ctx, s)
	if err == nil && s.Kind == plan.Ready {
		err = a.pin.repin(ctx, s)
	}
	if err == nil {
		err = a.launchers.keepInStep(ctx, s)
	}
	if err != nil {
		return "", a.fleet.inv.ExplainLogin(err)
	}
	if s.Kind == plan.Swap && a.ledger.owesStart(groupIn(a.ledger.walking(), s.ID)) {
		a.resumer.startAsDefined(ctx, s.Member) // it was broken before the run, so a failure is only noted
	}
	return text, nil
}

// preparatory are the steps that leave the members and the cluster as they are.
var preparatory = []plan.Kind{plan.Backup, plan.Stage, plan.Gate}

// changing comes before each change of a member or of the cluster.
func (o *RunOptions) changing() {
	if o.Changing != nil {
		o.Changing()
	}
}

// stepFunc carries out a step, and returns its result for the journal.
type stepFunc func(context.Context, plan.Step) (string, error)

// action returns what carries out a step of that kind, or nil if the kind is unknown.
func (a *actor) action(kind plan.Kind) stepFunc {
	return map[plan.Kind]stepFunc{
		plan.Backup:        a.gatekeeper.comparisons.backUp,
		plan.Stage:         a.stage,
		plan.Gate:          a.gatekeeper.gate,
		plan.MoveLeader:    a.restarter.transferLeader,
		plan.Stop:          a.restarter.stopMember,
		plan.Swap:          a.swapper.swap,
		plan.Start:         a.restarter.start,
		plan.Ready:         a.restarter.ready,
		plan.AwaitVersion:  a.versions.awaitVersion,
		plan.Lower:         a.versions.lower,
		plan.Hold:          a.pin.hold,
		plan.Release:       a.pin.release,
		plan.RemoveV2Keys:  a.v2.removeV2Keys,
		plan.RestoreV2Keys: a.v2.restoreV2,
		Protect:            a.launchers.protect,
		unprotect:          a.launchers.protect,
		handBack:           a.launchers.protect,
		plan.StopAll:       a.outages.ofOutage(outage.stopAll),
		plan.CopyAside:     a.outages.ofOutage(outage.copyAside),
		plan.Rebuild:       a.outages.ofOutage(outage.rebuild),
		plan.SwitchData:    a.outages.ofOutage(outage.switchData),
		plan.StartAll:      a.outages.ofOutage(outage.startAll),
		plan.VerifyData:    a.outages.ofOutage(outage.verifyData),
		plan.Finish:        a.finishHosts,
	}[kind]
}

func (a *actor) stage(ctx context.Context, s plan.Step) (string, error) {
	return a.programs.try(ctx, s.Member, *cmp.Or(s.Target, &plan.Target{}))
}

// finishHosts removes what the hosts keep for a rollback. A member that is not known to run may still
// need it, so its copies stay.
func (a *actor) finishHosts(ctx context.Context, s plan.Step) (string, error) {
	if err := a.versions.awaitDowngradeEnd(ctx); err != nil {
		return "", err
	}
	var kept []string
	for _, name := range a.fleet.names {
		planned := slices.ContainsFunc(a.ledger.steps, func(t plan.Step) bool { return t.Member == name })
		if !planned || (s.Member != "" && s.Member != name) {
			continue
		}
		st, err := a.fleet.inspect(ctx, name)
		if ctx.Err() != nil { // an interrupted step is repeated
			return "", context.Cause(ctx)
		}
		if err != nil || !st.Running {
			kept = append(kept, name)
			continue
		}
		err = remote.Bounded(ctx, probe.HostTimeout, func(ctx context.Context) error {
			a.programs.discardKept(ctx, name, st.Program)
			return a.fleet.executors[name].Finish(ctx)
		})
		if err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
	}
	if len(kept) > 0 {
		return "removed the saved definitions, except of " + strings.Join(kept, ", ") + " (not known to be running)", nil
	}
	if !a.gatekeeper.comparisons.backedUp { // this command has not seen it
		return "removed the saved definitions", nil
	}
	return "removed the saved definitions; the backup remains", nil
}
