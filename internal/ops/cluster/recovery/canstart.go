package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/peercheck"
	"theseus/internal/ops/runner"
)

// checkCanStart refuses unless the members would start with their current definitions, and form a cluster.
func checkCanStart(ctx context.Context, env *frame.Env, sites []site) error {
	sites = reachable(sites)
	if err := checkEachStarts(ctx, env, sites); err != nil {
		return err
	}
	return checkPeers(ctx, env, sites)
}

func checkEachStarts(ctx context.Context, env *frame.Env, sites []site) error {
	errs := make([]error, len(sites))
	health.Each(len(sites), func(i int) { errs[i] = canStart(ctx, env, sites[i].Name) })
	return cmp.Or(errs...)
}

func canStart(ctx context.Context, env *frame.Env, name string) error {
	x, err := hostOf(env, name)
	if err != nil {
		return err
	}
	check := func(ctx context.Context) error { return executor.CanStart(ctx, x, executor.Program{}) }
	err = runner.Verify(ctx, []runner.Precondition{{What: name + " can start", Check: check}})
	if unmet, ok := errors.AsType[*runner.Unmet](err); ok && !unmet.Unknown {
		unmet.Why = name + " would not start: " + unmet.Why
	}
	return err
}

// checkPeers refuses members that would reject each other's connections.
func checkPeers(ctx context.Context, env *frame.Env, sites []site) (err error) {
	peers := peercheck.Checker{Inventory: env.Inventory, Hosts: map[string]executor.Executor{}}
	var starts []peercheck.Start
	for _, s := range sites {
		if peers.Hosts[s.Name], err = env.Host(s.Name); err != nil {
			return err
		}
		release := peercheck.Release{Version: s.Version, Theseus: s.Theseus}
		starts = append(starts, peercheck.Start{Name: s.Name, PeerURLs: s.PeerURLs, Release: release})
	}
	check := func(ctx context.Context) error { return peers.Accept(ctx, nil, starts...) }
	return runner.Verify(ctx, []runner.Precondition{{What: "the members will accept each other", Check: check}})
}

// checkInstalled refuses to start a member that would not use its new data, or would split the cluster.
func checkInstalled(ctx context.Context, dir hostdata.Dir, label string) error {
	settings := dir.Settings()
	if settings.ForceNewCluster {
		return errors.New("it is defined with force-new-cluster, which would split the cluster: remove that setting")
	}
	progress, err := dir.Progress(ctx, label)
	if err != nil {
		return err
	}
	usage, err := dir.Usage(ctx)
	if err == nil && (!progress.Activated || !usage.HasWAL) {
		return fmt.Errorf("%s lacks the data that this run has installed: correct its directories, or mount its volume",
			settings.DataDir)
	}
	return err
}
