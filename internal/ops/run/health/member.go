package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/secret"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/observe/hostfacts"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/display"
)

// Stop stops a member gracefully, and keeps its supervisor from starting it again. It does not check the quorum.
func (c *Checker) Stop(ctx context.Context, name string) (string, error) {
	text, err := c.StopIf(ctx, name, executor.Program{}, func() error { return nil })
	if err != nil {
		return "", err
	}
	// A member in a crash loop may have been between two starts.
	return text, remote.Bounded(context.WithoutCancel(ctx), c.Limits.Stop, c.Hosts[name].Stop)
}

func inspect(ctx context.Context, x executor.Executor, name string) (executor.State, error) {
	if x == nil {
		return executor.State{}, fmt.Errorf("%s has no usable host entry in the inventory", name)
	}
	st, err := x.Inspect(ctx)
	if err != nil {
		err = fmt.Errorf("inspect %s: %w", name, err)
	}
	return st, err
}

// WasNotRunning is the result of a stop that has found its member down.
const WasNotRunning = "was not running"

// StopIf stops a member if it is running. It calls allow at the last moment and returns its error.
// next is the program that the caller will start at once, or zero; see [executor.PrepareStop].
func (c *Checker) StopIf(ctx context.Context, name string, next executor.Program, allow func() error) (string, error) {
	x := c.Hosts[name]
	st, err := inspect(ctx, x, name)
	if err != nil {
		return "", err
	}
	if !st.Running {
		return WasNotRunning, nil
	}
	preparing, cancel := context.WithTimeout(ctx, StageTimeout)
	defer cancel()
	stop, err := executor.PrepareStop(preparing, x, next)
	if err != nil {
		return "", err
	}
	if err := allow(); err != nil {
		return "", err
	}
	ctx = context.WithoutCancel(ctx) // asked to end, it cannot be asked to go on
	c.screen().Waiting("stopping %s (SIGTERM; etcd 3.5 and later take up to 8 s while watches are open)", name)
	begin := time.Now()
	err = within(ctx, c.Limits.Stop, stop)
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
	st, err := inspect(ctx, x, name)
	if err != nil {
		return "", err
	}
	what := "starting " + name
	if slow, ok := x.(executor.SlowStarter); ok {
		what += "; " + slow.StartAdvice()
	}
	if note := executor.StartNote(ctx, x, name); note != "" {
		c.screen().Note("%s", note)
	}
	defer c.screen().Blocking(what)()
	if err := within(ctx, StageTimeout, x.Start); err != nil {
		return "", withCause(ctx, x, err)
	}
	if st.Running {
		return "already running", nil
	}
	return "started", nil
}

// withCause adds to the error of a member that has exited why it cannot start, if its host can tell.
func withCause(ctx context.Context, x executor.Executor, err error) error {
	exited, ok := errors.AsType[*executor.StartError](err)
	if !ok || exited.Cause != executor.Exited {
		return err
	}
	checked := within(ctx, probe.HostTimeout, func(ctx context.Context) error {
		return x.CheckStart(ctx, executor.Program{})
	})
	if cause, ok := errors.AsType[*executor.StartError](checked); ok {
		return &executor.StartError{Cause: cause.Cause, Why: exited.Why + ": " + cause.Why, Next: cause.Next}
	}
	return err
}

// ReadyViews waits until the member is healthy, has caught up with the leader, and has the same data
// as the others. It returns the members' last answers. accept judges each round of answers, and its
// error ends the wait. A member that exits ends it at once, with an [*executor.StartError].
// If requests for hashes keep failing, it returns [ErrUncompared] together with its other results. So it does with
// [ErrAnotherDiffers].
func (c *Checker) ReadyViews(
	ctx context.Context, name string, accept func([]View) error,
) (text string, last []View, err error) {
	var target uint64
	var v View
	var data comparison
	var firstMiss time.Time
	var login LoginWatch
	ids := map[string]bool{}
	if !c.ComparesLater {
		delete(c.Compared, name) // it was restarted
	}
	err = Wait(ctx, c.Limits.Catchup, c.Display, func() error {
		views := c.Observe(ctx)
		last = views
		st, err := Alive(ctx, c.Hosts[name], name, ids)
		if errors.As(err, new(*executor.StartError)) { // a host that does not respond says nothing about the member
			return Final(err)
		}
		if err := c.interrupt(ctx, views); err != nil {
			return err
		}
		if l, ok := facts.Leader(views); ok && target == 0 {
			target = l.Index
		}
		v = facts.Named(views, name)
		if err := accept(views); err != nil {
			return Final(err)
		}
		switch bad := facts.Trouble(v); {
		case bad != "":
			return cmp.Or(login.Check(v), errors.New(bad))
		case target == 0:
			return errors.New("there is no leader")
		case facts.Level(v) < target:
			return fmt.Errorf("%s is catching up: applied %d of %d entries", name, facts.Level(v), target)
		case st.Waits != "":
			return errors.New(st.Waits)
		}
		unwell := func(name string) bool { return facts.Trouble(facts.Named(views, name)) != "" }
		data, err = c.compareAll(ctx, views, unwell)
		if err != nil || !data.missed(name) {
			return Final(err)
		}
		err = fmt.Errorf("%w: %s", ErrUncompared, data.unknown)
		if firstMiss = cmp.Or(firstMiss, time.Now()); time.Since(firstMiss) > verifyLimit {
			return Final(err)
		}
		return cmp.Or(probe.Pause(ctx, time.Second), err) // the next try leaves out a member that has died
	})
	if errors.Is(err, ErrDiffer) && len(data.agree) > 1 && slices.Contains(data.agree, name) {
		return facts.Program(v) + ", caught up, but " + data.differ, last, fmt.Errorf("%w: %w", ErrAnotherDiffers, err)
	}
	if err != nil && !errors.Is(err, ErrUncompared) {
		return "", nil, err
	}
	return fmt.Sprintf("%s, caught up, %s", facts.Program(v), data.same), last, err
}

// Alive returns the state of a member that was started, and an [*executor.StartError] if it has exited, once or
// repeatedly. starts collects the starts that were seen.
func Alive(ctx context.Context, x executor.Executor, name string, starts map[string]bool) (executor.State, error) {
	st, err := inspect(ctx, x, name)
	if err != nil {
		return st, err
	}
	if starts[st.ID] = true; st.Running && len(starts) <= crashLimit {
		return st, nil
	}
	why := fmt.Sprintf("%s exited after it started (%s)", name, st.Detail)
	if st.Running {
		why = fmt.Sprintf("%s is in a crash loop (%d starts seen)", name, len(starts))
	}
	return st, withCause(ctx, x, &executor.StartError{Cause: executor.Exited, Why: why, Next: "see its log"})
}

// LastLines are what the member wrote before its step failed.
func (c *Checker) LastLines(name string) []string { return Tail(c.Hosts[name], 5, probe.LookTimeout) }

// Tail returns the last n lines of a member's log, with long ones cut short. x may be nil.
func Tail(x executor.Executor, n int, limit time.Duration) []string {
	if x == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	lines, _ := x.Logs(ctx, n) // the failure that they explain matters more
	if hostfacts.InTraces(lines) {
		return Clipped(beforeTraces(x, lines))
	}
	return Clipped(lines)
}

// beforeTraces returns the lines that end with the cause of a crash, in place of as many from its stack traces.
func beforeTraces(x executor.Executor, traces []string) []string {
	const firstRead = 1000
	ctx, cancel := context.WithTimeout(context.Background(), probe.HostTimeout)
	defer cancel()
	exits, err := hostfacts.ReadExits(ctx, x, firstRead)
	if err != nil || len(exits.Log) == 0 {
		return traces
	}
	return hostfacts.LastWords(exits, len(traces))
}

// Clipped returns lines of a member's log without secrets, and with long ones cut short.
func Clipped(lines []string) []string {
	lines = slices.Clone(lines)
	for i, l := range lines {
		if lines[i] = secret.Line(l); len(lines[i]) > 500 {
			lines[i] = lines[i][:500] + " ..."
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
