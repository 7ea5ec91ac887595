package create

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/cluster/provision"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/host"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/pki"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
)

// setup is the data of a plan. It has no secret.
type setup struct {
	Members   []provision.Member  `json:"members"`
	Addresses map[string][]string `json:"addresses,omitempty"` // from which each member's host may dial
	Certs     string              `json:"certs,omitempty"`     // --certs
	Text      string              `json:"text"`                // of the inventory, or of the new entry
}

func (s setup) names() (names []string) {
	for _, m := range s.Members {
		names = append(names, m.Name)
	}
	return names
}

// onEach calls f for all members at the same time, and returns the first error in their order.
func onEach(members []provision.Member, f func(provision.Member) error) error {
	errs := make([]error, len(members))
	health.Each(len(members), func(i int) { errs[i] = f(members[i]) })
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func withMachine(env *frame.Env, m provision.Member, f func(provision.Machine) error) error {
	machine := provision.Open(inventory.WorldFor(env.Inventory), m)
	defer func() { _ = machine.Close() }() // only a connection
	return f(machine)
}

// withExecutor calls f with the executor of a member that the inventory need not list.
func withExecutor(env *frame.Env, m provision.Member, f func(executor.Executor) error) error {
	spec := host.Spec(m.Spec())
	if entry, listed := env.Inventory.Member(m.Name); listed && entry.Endpoint == m.ClientURL() {
		spec = entry.Host
	}
	x, err := env.Inventory.Host(spec)
	if err != nil {
		return err
	}
	defer func() { _ = x.Close() }() // only a connection
	return f(x)
}

func survey(ctx context.Context, env *frame.Env, m provision.Member) (s provision.Survey, err error) {
	ctx, cancel := context.WithTimeout(ctx, health.HostTimeout)
	defer cancel()
	err = withMachine(env, m, func(machine provision.Machine) (err error) {
		s, err = machine.Survey(ctx)
		return err
	})
	return s, err
}

// checkHosts refuses hosts that are not free for their members, records their addresses, and returns warnings.
func (s *setup) checkHosts(ctx context.Context, env *frame.Env) (warnings []string, err error) {
	var mu sync.Mutex // guards s.Addresses and warnings
	s.Addresses = map[string][]string{}
	err = onEach(s.Members, func(m provision.Member) error {
		found, err := survey(ctx, env, m)
		answer := found.Check(m)
		if err != nil {
			answer = unknown(err)
		}
		mu.Lock()
		defer mu.Unlock()
		s.Addresses[m.Name] = found.Addresses
		if len(found.Lacks) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s could not be restored or replaced: %v", m.Name, found.Lacks))
		}
		return runner.Verdict(m.Where()+" is free for "+m.Name, answer)
	})
	slices.Sort(warnings)
	return warnings, err
}

func unknown(err error) error {
	return runner.Unknown(remote.OneLine(err), "correct that, then run the command again")
}

// precondition holds if check returns nil. It is unknown unless the error is a refusal.
func precondition(what string, check func(context.Context) error) runner.Precondition {
	return runner.Precondition{What: what, Check: func(ctx context.Context) error {
		err := check(ctx)
		if unmet, ok := errors.AsType[*runner.Unmet](err); ok {
			return runner.No(unmet.Error(), unmet.Next)
		}
		if refusal, ok := errors.AsType[*frame.Refusal](err); ok {
			return runner.No(refusal.Why, refusal.Next)
		}
		if err != nil {
			return unknown(err)
		}
		return nil
	}}
}

// install sets up all members on their hosts.
func (s setup) install(ctx context.Context, run *frame.Run) (string, error) {
	certs := map[string]pki.Member{}
	for _, m := range s.Members {
		var err error
		if certs[m.Name], err = s.certificates(run.Inventory, m); err != nil {
			return "", fmt.Errorf("get the certificates of %s: %w", m.Name, err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, health.StageTimeout)
	defer cancel()
	return "installed", onEach(s.Members, func(m provision.Member) error {
		err := withMachine(run.Env, m, func(machine provision.Machine) error { return machine.Install(ctx, certs[m.Name]) })
		if errors.Is(err, provision.ErrClaimed) {
			return &frame.Refusal{
				Why:  fmt.Sprintf("%s cannot take %s: %v", m.Where(), m.Name, err),
				Next: "check that no host is listed under two addresses, and that nobody else is creating this cluster",
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", m.Name, err)
		}
		return nil
	})
}

// startable refuses to start a member whose definition no longer is that of the new cluster.
func startable(ctx context.Context, env *frame.Env, m provision.Member) error {
	ctx, cancel := context.WithTimeout(ctx, health.HostTimeout)
	defer cancel()
	return withExecutor(env, m, func(x executor.Executor) error {
		if state, err := x.Inspect(ctx); err != nil || state.Running {
			return err
		}
		settings, err := hostdata.ReadSettings(ctx, x)
		if err != nil {
			return err
		}
		if settings.ForceNewCluster || settings.DataDir != m.DataDir() {
			return &frame.Refusal{
				Why:  m.Name + " has been given force-new-cluster or another data directory",
				Next: "change its definition back, then run the command again",
			}
		}
		return runner.Verdict(m.Name+" can start", executor.CanStart(ctx, x, executor.Program{}))
	})
}

// hasStarted reports whether any member has data, by the hosts that this run has claimed.
func (s setup) hasStarted(ctx context.Context, env *frame.Env) (bool, error) {
	err := onEach(s.Members, func(m provision.Member) error {
		found, err := survey(ctx, env, m)
		if err == nil && found.Owned(m) && found.Started {
			return errHasData
		}
		return err
	})
	if errors.Is(err, errHasData) {
		return true, nil
	}
	return false, err
}
