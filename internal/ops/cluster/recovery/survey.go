package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/remote"
)

const (
	// settleTime is enough for an election, and for a process that has just started to listen.
	settleTime = 3 * time.Second
	// goneTimeout is how long each check waits for a host that the operator has declared gone.
	goneTimeout = 3 * time.Second
)

// each calls f for all names at the same time.
func each(names []string, f func(i int, name string) error) error {
	errs := make([]error, len(names))
	health.Each(len(names), func(i int) {
		if err := f(i, names[i]); err != nil {
			errs[i] = fmt.Errorf("%s: %w", names[i], err)
		}
	})
	return errors.Join(errs...)
}

// hostOf returns the executor that reaches a member's data, and stops and starts it without a quorum.
func hostOf(env *frame.Env, name string) (executor.Executor, error) {
	x, err := env.Host(name)
	return executor.ForRepair(x, executor.AllMembers), err
}

// dataTimeout bounds a short operation on a member's data.
func dataTimeout(env *frame.Env, name string) time.Duration {
	x, _ := hostOf(env, name) // the operation reports the error
	return executor.Patience(x, health.HostTimeout)
}

// withDir opens a member's data directory for the duration of use.
func withDir(
	ctx context.Context, env *frame.Env, name string, use func(executor.Executor, hostdata.Dir) error,
) (err error) {
	x, err := hostOf(env, name)
	if err != nil {
		return err
	}
	m, _ := env.Inventory.Member(name)
	dir, err := hostdata.Open(ctx, m.Host, x)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	return use(x, dir)
}

// survey asks every member of the inventory and its host for everything but its program and the contents
// of its data. planned are the members of the plan, or nil while there is none.
func survey(ctx context.Context, env *frame.Env, planned []string) ([]site, error) {
	all := memberNames(env.Inventory)
	sites := make([]site, len(all))
	look := func(i int, name string) (err error) {
		before := sites[i]
		sites[i], err = surveyOne(ctx, env, name, planned)
		sites[i].Restarted = before.Running && sites[i].StartID != before.StartID
		return err
	}
	if err := each(all, look); err != nil || settled(sites) {
		return sites, err
	}
	if err := health.Pause(ctx, settleTime); err != nil {
		return sites, err
	}
	return sites, each(all, look)
}

// settled reports whether asking again could not show anything else.
func settled(sites []site) bool {
	electing := 0
	for _, s := range sites {
		if s.InUse != "" || s.unaccounted() || (s.Running && s.Service == noConnection) {
			return false
		}
		if s.Running && s.Service != serving && s.HasWAL {
			electing++
		}
	}
	quorum := 2
	if len(sites) <= 2 { // one voter, and perhaps a learner
		quorum = 1
	}
	return electing < quorum || slices.ContainsFunc(sites, site.serves)
}

func surveyOne(ctx context.Context, env *frame.Env, name string, planned []string) (site, error) {
	s := glimpseOne(ctx, env, name, planned)
	if s.Unreachable != "" {
		return s, nil
	}
	ctx, cancel := context.WithTimeout(ctx, dataTimeout(env, name))
	defer cancel()
	err := withDir(ctx, env, name, func(_ executor.Executor, dir hostdata.Dir) error { return s.read(ctx, dir) })
	return s, err
}

// glimpse is the part of survey that asks whether the members run and serve.
func glimpse(ctx context.Context, env *frame.Env, planned []string) []site {
	all := memberNames(env.Inventory)
	sites := make([]site, len(all))
	health.Each(len(all), func(i int) { sites[i] = glimpseOne(ctx, env, all[i], planned) })
	return sites
}

func glimpseOne(ctx context.Context, env *frame.Env, name string, planned []string) site {
	limit := health.HostTimeout
	if planned != nil && !slices.Contains(planned, name) {
		limit = goneTimeout
	}
	s := site{Name: name}
	m, _ := env.Inventory.Member(name)
	var asking sync.WaitGroup
	asking.Go(func() { s.response = askEndpoint(ctx, env.Inventory, m.Endpoint) })
	state, err := inspect(ctx, env, name, limit)
	asking.Wait()
	if s.Running, s.StartID, s.RunsIn = state.Running, state.ID, state.DataDir; err != nil {
		s.Running, s.Unreachable = false, remote.OneLine(err)
	}
	return s
}

func inspect(ctx context.Context, env *frame.Env, name string, limit time.Duration) (executor.State, error) {
	x, err := hostOf(env, name)
	if err != nil {
		return executor.State{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return x.Inspect(ctx)
}

func (s *site) read(ctx context.Context, dir hostdata.Dir) (err error) {
	settings := dir.Settings()
	s.definition = definition{
		MemberName: settings.Name, PeerURLs: slices.Sorted(slices.Values(settings.PeerURLs)),
		DataDir: settings.DataDir, ForceNewCluster: settings.ForceNewCluster, MaxLearners: settings.MaxLearners,
	}
	if s.Usage, err = dir.Usage(ctx); err != nil || s.Running || !s.Exists {
		return err
	}
	if err = dir.Unused(ctx); errors.Is(err, hostdata.ErrRunning) {
		s.InUse, err = remote.OneLine(err), nil
	}
	return err
}

// readPrograms fills in the releases that the reachable members are defined with.
func readPrograms(ctx context.Context, env *frame.Env, sites []site) error {
	errs := make([]error, len(sites))
	health.Each(len(sites), func(i int) {
		if s := &sites[i]; s.Unreachable == "" {
			errs[i] = s.readProgram(ctx, env)
		}
	})
	return cmp.Or(errs...)
}

func (s *site) readProgram(ctx context.Context, env *frame.Env) error {
	x, err := hostOf(env, s.Name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, health.StageTimeout)
	defer cancel()
	printed, err := executor.DefinedVersion(ctx, x)
	if s.Version, _, s.Theseus = facts.ReadVersion(printed); err == nil && s.Version.IsZero() {
		err = errors.New("its program prints no version")
	}
	if err != nil {
		return unknown("the program of "+s.Name+" can open the data", remote.OneLine(err), correctThat)
	}
	return nil
}
