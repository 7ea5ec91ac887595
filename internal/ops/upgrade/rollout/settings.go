package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/plan"
)

// SettingLines returns the plan's changes of settings as a diff. Members with the same changes share their lines.
func SettingLines(p plan.Plan) (lines []string) {
	type group struct{ release, diff string }
	var groups []group
	members := map[group][]string{}
	for _, s := range p.Steps {
		if s.Settings != nil && len(s.Settings.Diff) > 0 {
			g := group{s.Target.Version.MinorString(), strings.Join(lists.Map(s.Settings.Diff, human.Plain), "\n")}
			groups = lists.AppendNew(groups, g)
			members[g] = append(members[g], s.Member)
		}
	}
	for _, g := range groups {
		slices.Sort(members[g])
		lines = append(lines, fmt.Sprintf("Settings of %s, for etcd %s:", strings.Join(members[g], ", "), g.release))
		for line := range strings.SplitSeq(g.diff, "\n") {
			lines = append(lines, "  "+line)
		}
	}
	return lines
}

// SecurityDrops returns the security settings that the plan drops without a successor.
func SecurityDrops(p plan.Plan) (flags []string) {
	for _, s := range p.Steps {
		if s.Settings != nil {
			flags = append(flags, s.Settings.Security...)
		}
	}
	slices.Sort(flags)
	return slices.Compact(flags)
}

// swapper changes the program and the settings in a member's definition.
type swapper struct {
	o      *RunOptions
	show   *display.Screen
	ledger *ledger
	fleet  *fleet
}

// planSettings returns the edit that t makes in the present definition of a swap's member, and its changes.
func (sw *swapper) planSettings(
	ctx context.Context, swap plan.Step, t *setting.Translation,
) (*executor.Edit, []setting.Change, error) {
	x := sw.fleet.executors[swap.Member]
	d, err := x.Definition(ctx)
	if err != nil {
		return nil, nil, err
	}
	now, err := executor.ReadSettings(ctx, d)
	if err != nil {
		return nil, nil, err
	}
	var etcd version.Version
	if !swap.Target.Theseus {
		etcd = swap.Target.Version
	}
	changes := t.For(now, etcd)
	e, err := inventory.PlanEdit(ctx, sw.fleet.inv, swap.Member, x, changes)
	return e, changes, err
}

// changeSettings makes a swap's changes while its member is stopped. It comes before the swap in both directions,
// so a member that has the swap's program also has its settings.
func (sw *swapper) changeSettings(ctx context.Context, swap plan.Step) error {
	if swap.Settings == nil {
		return nil
	}
	err := remote.Bounded(ctx, health.StageTimeout, func(ctx context.Context) error {
		e, _, err := sw.planSettings(ctx, swap, swap.Settings)
		if errors.Is(err, launch.ErrOpaque) && swap.Settings.Reversed {
			// The last swap has spoiled the definition, which only a swap back can restore.
			if err = sw.fleet.executors[swap.Member].Swap(ctx, program(swap.Target)); err == nil {
				e, _, err = sw.planSettings(ctx, swap, swap.Settings)
			}
		}
		if err != nil {
			return err
		}
		var exact *executor.Edit
		if swap.Settings.Reversed {
			exact = sw.restoring(ctx, swap)
		} else {
			sw.keepTrail(ctx, swap, e)
		}
		if exact == nil && len(e.Edits) == 0 {
			return nil
		}
		err = cmp.Or(exact, e).Apply(ctx)
		if len(e.Edits) == 0 && errors.Is(err, executor.ErrStillRunning) { // a layout is no reason to stop it
			return nil
		}
		if err != nil {
			return err
		}
		rest, _, err := sw.planSettings(ctx, swap, swap.Settings)
		if err == nil && len(rest.Edits) > 0 {
			err = fmt.Errorf("its definition was edited, but something else still decides --%s", rest.Edits[0].Flag)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("change the settings of %s: %w", swap.Member, err)
	}
	return nil
}

// checkStart tries a swap's program with the settings that its member will have by then. steps contains the swap.
func (sw *swapper) checkStart(ctx context.Context, steps []plan.Step, swap plan.Step) error {
	var pending []*setting.Translation
	for _, s := range steps[:slices.Index(ids(steps), swap.ID)+1] {
		if s.Member == swap.Member && (s.ID == swap.ID || !sw.ledger.p.Done[s.ID]) {
			pending = append(pending, s.Settings)
		}
	}
	x, p := sw.fleet.executors[swap.Member], program(swap.Target)
	joined := setting.Join(pending...)
	if joined == nil {
		return x.CheckStart(ctx, p)
	}
	e, changes, err := sw.planSettings(ctx, swap, joined)
	if err == nil && len(e.Edits) > 0 {
		err = e.CheckWrite(ctx)
	}
	if no, ok := errors.AsType[*executor.NotEditable](err); ok {
		words := strings.Join(lists.Map(changes, setting.Change.String), " ")
		fix := advice.Action("make its definition editable again, or make these changes in it: " + words)
		return verdict.Refuse(fix.As(advice.FixCause, swap.Member),
			"the settings of %s cannot be changed for %s: %s", swap.Member, swap.Target, no.Why)
	}
	if err != nil {
		return err
	}
	return executor.CheckStartWith(ctx, x, p, changes)
}

// swap carries out a swap step. A member in a crash loop has had no stop if it was seen between two starts, so its
// supervisor may have started it again.
func (sw *swapper) swap(ctx context.Context, s plan.Step) (string, error) {
	text, err := sw.swapStopped(ctx, s)
	if !errors.Is(err, executor.ErrStillRunning) || !sw.fleet.downOrLooping(ctx, s.Member) {
		return text, err
	}
	if err := remote.Bounded(ctx, sw.fleet.checker().Limits.Stop, sw.fleet.executors[s.Member].Stop); err != nil {
		return "", fmt.Errorf("end the crash loop of %s: %w", s.Member, err)
	}
	return sw.swapStopped(ctx, s)
}

func (sw *swapper) swapStopped(ctx context.Context, s plan.Step) (string, error) {
	if err := sw.changeSettings(ctx, s); err != nil {
		return "", err
	}
	x := sw.fleet.executors[s.Member]
	st, err := x.Inspect(ctx)
	if err != nil {
		return "", fmt.Errorf("inspect %s: %w", s.Member, err)
	}
	if st.Program == program(s.Target) {
		return "already " + st.Program.String(), nil
	}
	if err := remote.Bounded(ctx, health.StageTimeout, func(ctx context.Context) error { return x.Swap(ctx, program(s.Target)) }); err != nil {
		return "", err
	}
	return st.Program.String() + " → " + program(s.Target).String(), nil
}
