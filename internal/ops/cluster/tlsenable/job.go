package tlsenable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/cluster/members"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/peercheck"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
)

// patience is how long a check waits for an election to end, or for a member that has just started.
const patience = 15 * time.Second

// job is what the two commands share: the restarts, and reading the members and their hosts.
type job struct {
	restarter members.Restarter
	client    *health.Client
	learners  []string // that have rejected the login
}

// Close ends the connections to the members.
func (j *job) Close() error {
	if j.client != nil {
		j.client.Close()
	}
	return j.restarter.Close()
}

// persist repeats try until it succeeds or patience is over, and returns its last error.
func persist(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if ctx.Err() != nil { // members that were not asked would look dead
			return context.Cause(ctx)
		}
		if err == nil || remote.Denied(err) || time.Since(began) > patience {
			return err
		}
		if err := health.Pause(ctx, health.PollEvery); err != nil {
			return err
		}
	}
}

// survey asks each member. If that fails, it logs in again, because a restart ends the earlier login.
func (j *job) survey(ctx context.Context, env *frame.Env) (r roster, err error) {
	listed, fresh := env.Inventory.Members, j.client == nil
	if fresh {
		inv := *env.Inventory
		inv.Members = slices.Clone(listed)
		for i, m := range listed { // a learner rejects logins, so it needs a voter's token, as a standby does
			inv.Members[i].Standby = m.Standby || slices.Contains(j.learners, m.Name)
		}
		if j.client, err = health.Dial(&inv); err != nil {
			return nil, err
		}
	}
	views := make([]facts.Member, len(listed))
	health.Each(len(listed), func(i int) { views[i] = j.client.Look(ctx, listed[i].Name) })
	for _, v := range views {
		if v.Cause == facts.NotForLearner && !slices.Contains(j.learners, v.Name) {
			j.learners = append(j.learners, v.Name)
		}
	}
	if r, err = newRoster(views); err != nil && env.Inventory.Auth.User != "" {
		j.client.Close()
		if j.client = nil; !fresh {
			return j.survey(ctx, env)
		}
	}
	return r, err
}

// settled waits until all members are up.
func (j *job) settled(ctx context.Context, env *frame.Env) (r roster, err error) {
	err = persist(ctx, func() error {
		r, err = j.survey(ctx, env)
		return err
	})
	return r, err
}

// examine is settled, with the members' definitions.
func (j *job) examine(ctx context.Context, env *frame.Env) (roster, error) {
	r, err := j.settled(ctx, env)
	for i := 0; err == nil && i < len(r); i++ {
		_, err = r[i].read(ctx, env)
	}
	return r, err
}

// read reads the definition of m from its host, and reports whether m runs.
func (m *member) read(ctx context.Context, env *frame.Env) (running bool, err error) {
	err = withDefinition(ctx, env, m.Name, func(ctx context.Context, x executor.Executor, d executor.Definition) error {
		state, err := x.Inspect(ctx)
		if err != nil {
			return err
		}
		running, m.container = state.Running, state.Program.Image != ""
		m.settings, err = executor.ReadSettings(ctx, d)
		return err
	})
	if err != nil {
		return false, refuse("make its host reachable, or correct its host entry in the inventory",
			"cannot read the definition of %s: %s", m.Name, remote.OneLine(err))
	}
	return running, nil
}

// withDefinition calls f with a member's definition and a bounded context.
func withDefinition(
	ctx context.Context, env *frame.Env, name string,
	f func(context.Context, executor.Executor, executor.Definition) error,
) error {
	x, err := env.Host(name)
	if err != nil {
		return err
	}
	definer, ok := x.(executor.Definer)
	if !ok {
		return fmt.Errorf("read the definition of %s: %w", name, errors.ErrUnsupported)
	}
	ctx, cancel := context.WithTimeout(ctx, health.HostTimeout)
	defer cancel()
	d, err := definer.Definition(ctx)
	if err != nil {
		return err
	}
	return f(ctx, x, d)
}

func peers(env *frame.Env) peercheck.Checker {
	c := peercheck.Checker{Inventory: env.Inventory, Hosts: map[string]executor.Executor{}}
	for _, m := range env.Inventory.Members {
		if x, err := env.Host(m.Name); err == nil {
			c.Hosts[m.Name] = x
		}
	}
	return c
}

// condition is the precondition that check returns nil. A refusal means no, and another error unknown.
func condition(what string, check func(context.Context) error) runner.Precondition {
	return runner.Precondition{What: what, Check: check}
}
