package recovery

import (
	"context"
	"slices"
	"sync"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/ops/commands/cluster/frame"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
)

const (
	// settleTime is enough for an election, and for a process that has just started to listen.
	settleTime = 3 * time.Second
	// maxSettles bounds those waits. Members in a crash loop may start during each.
	maxSettles = 3
	// goneTimeout is how long each check waits for a host that the operator has declared gone.
	goneTimeout = 3 * time.Second
)

// each calls f for all names at the same time.
func each(names []string, f func(i int, name string) error) error {
	return control.Each(names, func(name string) error { return f(slices.Index(names, name), name) })
}

// hosts reaches the members' data, and stops and starts them without a quorum.
func hosts(env *frame.Env) survey.Hosts { return env.Hosts().ForRepair(executor.AllMembers) }

// observe reads everything about the members but the contents of their data, and waits out a start or an election.
func observe(ctx context.Context, env *frame.Env, planned []string) ([]site, error) {
	sites := glimpse(ctx, env, survey.Program, planned)
	for range maxSettles {
		if settled(sites) || settle(ctx, env, sites) != nil {
			break
		}
		before, justStarted := sites, false
		sites = glimpse(ctx, env, survey.Program, planned)
		for i, s := range before {
			now := &sites[i]
			now.Looping = now.Looping || (s.Looping && now.Active() && !now.Responds())
			now.Restarted = s.Running && now.State.ID != s.State.ID
			justStarted = justStarted || (!s.Running && now.Running && !now.Responds())
		}
		if !justStarted {
			break
		}
	}
	return sites, context.Cause(ctx)
}

// settle waits for settleTime, and meanwhile finds out which of the silent members are in a crash loop.
func settle(ctx context.Context, env *frame.Env, sites []site) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	for i := range sites {
		if s := &sites[i]; !s.Responds() {
			watching.Go(func() { s.Looping = hosts(env).Loops(ctx, s.Host) })
		}
	}
	return probe.Pause(ctx, settleTime)
}

// settled reports whether asking again could not show anything else.
func settled(sites []site) bool {
	electing := 0
	for _, s := range sites {
		starting := s.Service == survey.NoConnection || (s.Usage.Idle && !s.Responds())
		if s.Locked || s.unaccounted() || (s.Running && starting) {
			return false
		}
		if s.Running && s.Service != survey.Serving && s.Usage.HasWAL {
			electing++
		}
	}
	quorum := 2
	if len(sites) <= 2 { // one voter, and perhaps a learner
		quorum = 1
	}
	return electing < quorum || slices.ContainsFunc(sites, site.Serves)
}

// glimpse asks every endpoint of the inventory once, and reads the hosts of the planned members to a depth. The other
// hosts are only asked whether their members run.
func glimpse(ctx context.Context, env *frame.Env, depth survey.Depth, planned []string) []site {
	all := inventory.Names(env.Inventory)
	sites := make([]site, len(all))
	brief, cancel := context.WithTimeout(ctx, goneTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for i, m := range env.Inventory.Members {
		asking.Go(func() { sites[i].Response = survey.AskEndpoint(ctx, env.Inventory, m.Endpoint) })
		if !slices.Contains(planned, m.Name) {
			asking.Go(func() { sites[i].Host = hosts(env).One(brief, survey.Process, m.Name) })
		}
	}
	for _, h := range hosts(env).Some(ctx, depth, planned) {
		if i := slices.Index(all, h.Name); i >= 0 {
			sites[i].Host, sites[i].Older = h, env.Judge(ctx, survey.Cluster{}).MayOn(safety.Continue, h) != nil
		}
	}
	asking.Wait()
	for i, s := range sites {
		sites[i].Looping = s.BetweenStarts()
	}
	return sites
}

func (w swap) control() control.Members {
	m := w.Control()
	m.Hosts = hosts(w.Env)
	return m
}

// onHosts returns the operations on the members' data.
func (w swap) onHosts() dataswap.Swap {
	return dataswap.Swap{Control: w.control(), Label: w.Label()}
}

// look asks the host of one member about its data and this run's progress. DataErr covers both.
func (w swap) look(ctx context.Context, name string) site {
	s := site{Host: hosts(w.Env).One(ctx, survey.Data, name)}
	w.readProgress(ctx, &s)
	return s
}

func (w swap) lookAt(ctx context.Context, members []string) []site {
	return wait.Collect(members, func(name string) site { return w.look(ctx, name) })
}

func (w swap) readProgress(ctx context.Context, s *site) {
	state := w.onHosts().WithProgress(ctx, s.Host)
	s.Host, s.Progress = state.Host, state.Progress
}

// readErrors returns why the hosts of some sites could not be read, or nil.
func readErrors(sites []site) error {
	return each(names(sites), func(i int, _ string) error { return sites[i].DataErr })
}
