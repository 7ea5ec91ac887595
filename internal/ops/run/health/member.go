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
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/observe/hostfacts"
	"theseus/internal/ops/observe/probe"
)

// Inspect returns the state of a member's process. x may be nil.
func Inspect(ctx context.Context, x executor.Executor, name string) (executor.State, error) {
	if x == nil {
		return executor.State{}, fmt.Errorf("%s has no usable host entry in the inventory", name)
	}
	ctx, cancel := context.WithTimeout(ctx, probe.HostTimeout)
	defer cancel()
	st, err := x.Inspect(ctx)
	if err != nil {
		err = fmt.Errorf("inspect %s: %w", name, err)
	}
	return st, err
}

// WithCause adds to the error of a member that has exited why it cannot start, if its host can tell.
func WithCause(ctx context.Context, x executor.Executor, err error) error {
	exited, ok := errors.AsType[*executor.StartError](err)
	if !ok || exited.Cause != executor.Exited {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probe.HostTimeout)
	defer cancel()
	if cause, ok := errors.AsType[*executor.StartError](x.CheckStart(ctx, executor.Program{})); ok {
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
	st, err := Inspect(ctx, x, name)
	if err != nil {
		return st, err
	}
	runs := st.Running && !st.Restarting
	if starts[st.ID] = true; runs && len(starts) <= crashLimit {
		return st, nil
	}
	why := fmt.Sprintf("%s exited after it started (%s)", name, st.Detail)
	if runs {
		why = fmt.Sprintf("%s is in a crash loop (%d starts seen)", name, len(starts))
	}
	return st, WithCause(ctx, x, &executor.StartError{Cause: executor.Exited, Why: why, Next: "see its log"})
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
