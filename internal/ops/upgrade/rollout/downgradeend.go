package rollout

import (
	"context"
	"errors"
	"slices"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/plan"
)

// awaitDowngradeEnd waits until etcd has ended a downgrade that all members have followed. Its leader does so within
// seconds. Until then the cluster version cannot rise, and etcd 3.5 lets no other version start.
func (m *versionMover) awaitDowngradeEnd(ctx context.Context) error {
	if !hasStep(m.ledger.walking(), plan.Lower) {
		return nil
	}
	return health.Wait(ctx, m.check.Limits.Catchup, m.show, func() error {
		views := m.check.Observe(ctx)
		if len(views) == 0 || !completesDowngrade(views) {
			return nil
		}
		enabled := slices.ContainsFunc(views, func(v view) bool { return !v.Lowering.IsZero() })
		if views[0].Server.SameMinor(version.V3_5) { // its status does not tell
			enabled = m.fleet.w.downgrading(ctx)
		}
		if enabled {
			return errors.New("waiting for etcd to end the downgrade")
		}
		return nil
	})
}

// completesDowngrade reports whether every member runs etcd of the cluster version.
func completesDowngrade(views []view) bool {
	return !slices.ContainsFunc(views, func(v view) bool { return !v.RunsEtcd() || !v.Server.SameMinor(v.Cluster) })
}
