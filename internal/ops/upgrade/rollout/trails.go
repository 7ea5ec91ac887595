package rollout

import (
	"context"
	"slices"

	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/plan"
)

// This file lets a rollback restore the bytes of the files whose settings the swaps have changed. Without a trail it
// still restores the settings, so no failure here stops a run.

// series names the releases that share their settings.
func series(t *plan.Target) string {
	switch {
	case t == nil:
		return ""
	case t.Theseus:
		return "theseus"
	}
	return t.Version.MinorString()
}

// editName returns the name of a swap's edit among its member's trails.
func editName(swap plan.Step) string { return series(swap.Before) + " to " + series(swap.Target) }

// keepTrail records on the member's host how to take out the edit of a swap, before that is made.
func (sw *swapper) keepTrail(ctx context.Context, swap plan.Step, e *executor.Edit) {
	store := sw.o.routeStore()
	if store == nil {
		return
	}
	if err := fromhosts.KeepTrail(ctx, store, swap.Member, editName(swap), e.Trail); err != nil {
		sw.show.Note("warning: a rollback of %s may change the layout of its files: %s", swap.Member, remote.OneLine(err))
	}
}

// reversedBy returns the names of the edits that a swap back reverses, from the first to the last. Those that
// an earlier swap back has reversed are not among them: a trail that only adds text could add it twice.
func reversedBy(steps []plan.Step, back plan.Step) (names []string) {
	swaps := swapsOf(steps, back.Member)
	first := slices.IndexFunc(swaps, func(s plan.Step) bool { return series(s.Before) == series(back.Target) })
	for i, s := range swaps {
		if first >= 0 && i > first && series(s.Before) == series(back.Before) {
			break
		}
		if first >= 0 && i >= first && s.Settings != nil {
			names = append(names, editName(s))
		}
	}
	return names
}

// restoring returns the edit that makes the changes of a swap back and also restores the earlier text, or nil.
func (sw *swapper) restoring(ctx context.Context, back plan.Step) *executor.Edit {
	store := sw.o.routeStore()
	if store == nil {
		return nil
	}
	all, err := fromhosts.ReadTrails(ctx, store, back.Member)
	var earlier []executor.Trail
	for _, name := range reversedBy(sw.ledger.steps, back) {
		if trail, ok := all[name]; ok {
			earlier = append(earlier, trail)
		}
	}
	if err != nil || earlier == nil {
		return nil
	}
	e, _, err := sw.planSettings(executor.Reversing(ctx, earlier), back, back.Settings)
	if err != nil || len(e.Trail) == 0 || e.CheckWrite(ctx) != nil {
		return nil
	}
	return e
}
