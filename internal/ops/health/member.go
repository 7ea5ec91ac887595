package health

import (
	"context"
	"errors"
	"fmt"
	"time"

	"theseus/internal/facts"
	"theseus/internal/ops/display"
	"theseus/internal/ops/executor"
)

// Stop stops a member gracefully, if it is running. It does not check the quorum.
func (c *Checker) Stop(ctx context.Context, name string) (string, error) {
	return c.StopIf(ctx, name, func() error { return nil })
}

// StopIf is like Stop, but calls allow at the last moment and returns its error.
func (c *Checker) StopIf(ctx context.Context, name string, allow func() error) (string, error) {
	x := c.Hosts[name]
	st, err := x.Inspect(ctx)
	if err != nil {
		return "", fmt.Errorf("inspect %s: %w", name, err)
	}
	if !st.Running {
		return "was not running", nil
	}
	if err := allow(); err != nil {
		return "", err
	}
	ctx = context.WithoutCancel(ctx) // asked to end, it cannot be asked to go on
	c.screen().Waiting("stopping %s (SIGTERM; etcd 3.5 and later take up to 8 s while watches are open)", name)
	begin := time.Now()
	err = within(ctx, c.Limits.Stop, x.Stop)
	if err == nil {
		return "stopped in " + display.Short(time.Since(begin)), nil
	}
	if st, again := x.Inspect(ctx); again == nil && !st.Running {
		return "stopped in " + display.Short(time.Since(begin)), nil
	}
	if !errors.Is(err, executor.ErrStillRunning) { // it was not even asked
		return "", err
	}
	return "", fmt.Errorf("%s did not stop within %s, and the tool never kills a member: %w", name, c.Limits.Stop, err)
}

// Start starts a member. One that is running is not restarted, but is handed back to its supervisor if an
// unfinished stop took it away. If waiting would be useless, the error is an [*executor.StartError].
func (c *Checker) Start(ctx context.Context, name string) (string, error) {
	x := c.Hosts[name]
	st, err := x.Inspect(ctx)
	if err != nil {
		return "", fmt.Errorf("inspect %s: %w", name, err)
	}
	c.screen().Waiting("starting %s", name)
	if err := within(ctx, StageTimeout, x.Start); err != nil {
		return "", c.withCause(ctx, name, err)
	}
	if st.Running {
		return "already running", nil
	}
	return "started", nil
}

// withCause adds to the error of a member that has exited why it cannot start, if its host can tell.
func (c *Checker) withCause(ctx context.Context, name string, err error) error {
	exited, ok := errors.AsType[*executor.StartError](err)
	if !ok || exited.Cause != executor.Exited {
		return err
	}
	checked := within(ctx, HostTimeout, func(ctx context.Context) error {
		return executor.CheckStart(ctx, c.Hosts[name], executor.Program{})
	})
	if cause, ok := errors.AsType[*executor.StartError](checked); ok {
		return &executor.StartError{Cause: cause.Cause, Why: exited.Why + ": " + cause.Why, Next: cause.Next}
	}
	return err
}

// ReadyViews waits until the member is healthy, has caught up with the leader, and has the same data
// as the others. It returns the members' last answers. accept judges each round of answers, and its
// error ends the wait. A member that exits ends it at once, with an [*executor.StartError].
func (c *Checker) ReadyViews(
	ctx context.Context, name string, accept func([]View) error,
) (text string, last []View, err error) {
	var target uint64
	var v View
	same := ""
	ids := map[string]bool{}
	delete(c.Compared, name) // it was restarted
	err = c.Await(ctx, func(views []View) (string, error) {
		last = views
		waits, err := c.stays(ctx, name, ids)
		if err != nil {
			return "", c.withCause(ctx, name, err)
		}
		if l, ok := facts.Leader(views); ok && target == 0 {
			target = l.Index
		}
		v = Named(views, name)
		if err := accept(views); err != nil {
			return "", err
		}
		switch bad := facts.Trouble(v); {
		case bad != "":
			return bad, nil
		case target == 0:
			return "there is no leader", nil
		case facts.Level(v) < target:
			return fmt.Sprintf("%s is catching up: applied %d of %d entries", name, facts.Level(v), target), nil
		case waits != "":
			return waits, nil
		}
		same, err = c.SameData(ctx, views, func(name string) bool { return facts.Trouble(Named(views, name)) != "" })
		return "", err
	}, func(after, waits string) error { return fmt.Errorf("timed out after %s: %s", after, waits) })
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("%s, caught up, %s", facts.Program(v), same), last, nil
}

// stays tells that a member that was started has ended, once or again and again, or what its
// supervisor waits for. starts are those seen.
func (c *Checker) stays(ctx context.Context, name string, starts map[string]bool) (waits string, err error) {
	st, err := c.Hosts[name].Inspect(ctx)
	if err == nil && !st.Running {
		return "", exited("%s exited right after it started (%s)", name, st.Detail)
	}
	if err == nil {
		starts[st.ID] = true
	}
	if len(starts) > crashLimit {
		return "", exited("%s is in a crash loop (%d starts seen)", name, len(starts))
	}
	return st.Waits, nil
}

func exited(format string, args ...any) error {
	return &executor.StartError{Cause: executor.Exited, Why: fmt.Sprintf(format, args...), Next: "see its log"}
}

// IsDown says that a member does not run, as its host has it.
func (c *Checker) IsDown(ctx context.Context, name string) bool {
	x := c.Hosts[name]
	if x == nil {
		return false
	}
	st, err := x.Inspect(ctx)
	return err == nil && !st.Running
}

// LastLines are what the member wrote before its step failed.
func (c *Checker) LastLines(name string) []string {
	x := c.Hosts[name]
	if x == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), LookTimeout)
	defer cancel()
	lines, err := x.Logs(ctx, 5)
	if err != nil {
		return nil
	}
	for i, l := range lines {
		if len(l) > 500 {
			lines[i] = l[:500] + " ..."
		}
	}
	return lines
}

// within is bounded in the executor's own words: it knows what it was waiting for.
func within(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return f(ctx)
}
