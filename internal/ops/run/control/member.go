package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
)

// Members are the members of one cluster. The methods may be called concurrently.
type Members struct {
	Hosts  survey.Hosts
	File   string // of the inventory, for advice
	Limits facts.Limits
	Screen *display.Screen // nil shows nothing
	// Unfinished says that a failure leaves a run of `theseus cluster`, which advice must first abandon.
	Unfinished bool
}

func (m Members) screen() *display.Screen {
	if m.Screen == nil {
		return display.New(nil, "")
	}
	return m.Screen
}

func (m Members) inspect(ctx context.Context, name string) (x executor.Executor, st executor.State, err error) {
	if x, err = m.Hosts.Open(name); err == nil {
		st, err = health.Inspect(ctx, x, name)
	}
	return x, st, err
}

// WasNotRunning is the result of a stop that has found its member down.
const WasNotRunning = "was not running"

// Stop stops a member gracefully, and keeps its supervisor from starting it again.
func (m Members) Stop(ctx context.Context, name string) (string, error) {
	x, st, err := m.inspect(ctx, name)
	if err != nil {
		return "", err
	}
	text := WasNotRunning
	if st.Running {
		var confirmed bool
		if text, confirmed, err = m.end(ctx, name, x, x.Stop); confirmed || err != nil {
			return text, err
		}
	}
	// A member in a crash loop may be between two starts.
	return text, remote.Bounded(context.WithoutCancel(ctx), m.Limits.Stop, x.Stop)
}

// StopIf stops a member if it is running. It calls allow at the last moment and returns its error.
// next is the program that the caller will start at once, or zero; see [executor.PrepareStop].
func (m Members) StopIf(ctx context.Context, name string, next executor.Program, allow func() error) (string, error) {
	x, st, err := m.inspect(ctx, name)
	if err != nil {
		return "", err
	}
	if !st.Running {
		return WasNotRunning, nil
	}
	preparing, cancel := context.WithTimeout(ctx, health.StageTimeout)
	defer cancel()
	stop, err := executor.PrepareStop(preparing, x, next)
	if err != nil {
		return "", err
	}
	if err := allow(); err != nil {
		return "", err
	}
	text, _, err := m.end(ctx, name, x, stop)
	return text, err
}

// end ends a member that runs. It also succeeds if stop fails and the member has ended, but without confirmed.
func (m Members) end(
	ctx context.Context, name string, x executor.Executor, stop func(context.Context) error,
) (text string, confirmed bool, err error) {
	ctx = context.WithoutCancel(ctx) // asked to end, it cannot be asked to go on
	m.screen().Waiting("stopping %s (SIGTERM; etcd 3.5 and later take up to 8 s while watches are open)", name)
	begin := time.Now()
	stopping, cancel := context.WithTimeout(ctx, m.Limits.Stop)
	defer cancel()
	ended := func() bool {
		st, err := health.Inspect(ctx, x, name)
		return err == nil && !st.Running
	}
	switch err = stop(stopping); {
	case err == nil || ended():
		return "stopped in " + display.Short(time.Since(begin)), err == nil, nil
	case errors.Is(err, executor.ErrStillRunning): // otherwise it was not even asked
		err = fmt.Errorf("%s did not stop within %s, and the tool never kills a member: %w", name, m.Limits.Stop, err)
	}
	return "", false, err
}

// MayStart refuses to start a member that is down, unless it would come up as it was.
func (m Members) MayStart(ctx context.Context, rules safety.Judge, name string) error {
	h := m.Hosts.One(ctx, survey.Program, name)
	if h.Running {
		return nil
	}
	h.Sharers = nil // only the member list tells which of them count, and the plan has judged that
	return rules.MayOn(safety.PowerOn, h)
}

// Start starts a member. One that is running is not restarted, but is handed back to its supervisor if an
// unfinished stop took it away. If waiting would be useless, the error is an [*executor.StartError].
func (m Members) Start(ctx context.Context, name string) (string, error) {
	x, st, err := m.inspect(ctx, name)
	if err != nil {
		return "", err
	}
	what := "starting " + name
	if slow, ok := x.(executor.SlowStarter); ok {
		what += "; " + slow.StartAdvice()
	}
	if note := executor.StartNote(ctx, x, name); note != "" {
		m.screen().Note("%s", note)
	}
	defer m.screen().Blocking(what)()
	starting, cancel := context.WithTimeout(ctx, health.StageTimeout)
	defer cancel()
	if err := x.Start(starting); err != nil {
		return "", health.WithCause(ctx, x, err)
	}
	if st.Running {
		return "already running", nil
	}
	return "started", nil
}
