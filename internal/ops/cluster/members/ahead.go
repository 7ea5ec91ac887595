package members

import (
	"cmp"
	"context"
	"slices"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/safety"
)

// CheckRoomAhead refuses a member that is not defined yet if the cluster's standbys and its --max-learners
// leave no room for it. The caller gives the member the limit of an existing one.
func CheckRoomAhead(ctx context.Context, env *frame.Env, name string, standby bool) error {
	if !standby && !slices.ContainsFunc(env.Inventory.Members, func(m inventory.Member) bool { return m.Standby }) {
		return nil
	}
	var j job
	if err := j.connect(env); err != nil {
		return err
	}
	defer func() { _ = j.Close() }() // only connections
	r, err := j.settledRoster(ctx)
	if err != nil {
		return err
	}
	d := definition{Name: name, Standby: standby}
	d.Settings = hostdata.Settings{MaxLearners: r.learnersNeeded(d, false)}
	return cmp.Or(r.May(safety.Join), j.checkLearnerRoom(ctx, r, d, false))
}
