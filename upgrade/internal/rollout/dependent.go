package rollout

import (
	"context"

	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/kubeadm"
	"theseus/internal/ops/remote"
)

// noteDependent records, before a member's stop, whether the API server that has only this member works.
func noteDependent(ctx context.Context, r *run, name string) {
	if x, ok := r.o.Hosts[name].(executor.Dependency); ok {
		r.promise.dependents[name] = remote.Bounded(ctx, health.HostTimeout, x.CheckDependent) == nil
	}
}

// awaitDependent keeps two API servers from being down at once. On the way forward, one that worked before the
// stop must work again.
func awaitDependent(ctx context.Context, r *run, name string) error {
	x, ok := r.o.Hosts[name].(executor.Dependency)
	worked, known := r.promise.dependents[name]
	if !ok || (known && !worked) {
		return nil
	}
	r.show.Waiting("waiting for the API server beside %s", name)
	err := kubeadm.Retry(ctx, func() error { return remote.Bounded(ctx, health.HostTimeout, x.CheckDependent) })
	if err == nil || (worked && r.p.Back == nil) {
		return err
	}
	r.show.Note("warning: %s", remote.OneLine(err))
	return nil
}
