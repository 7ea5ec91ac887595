package rollout

import (
	"context"
	"slices"

	"theseus/upgrade/plan"
)

// repin pins the cluster version again if the pin is gone before a Theseus member guards it. etcd
// lets any script revoke the pin's lease. It acts before the first member after the pin is
// stopped, and once that member is ready.
func repin(ctx context.Context, r *run, s plan.Step) error {
	at := slices.IndexFunc(r.steps, func(t plan.Step) bool { return t.Kind == plan.Hold })
	if at < 0 || r.p.Back != nil {
		return nil
	}
	after := r.steps[at:]
	if first := slices.IndexFunc(after, func(t plan.Step) bool { return t.Kind == s.Kind }); first < 0 || after[first].ID != s.ID {
		return nil
	}
	// An error is no reason to stop: the steps around this one check the cluster's health.
	if h, err := r.w.held(ctx); err != nil || h != nil {
		return nil
	}
	r.show.Note("the version pin is gone, probably because its lease was revoked: pinning the cluster version again")
	_, err := hold(r, ctx, after[0])
	return err
}
