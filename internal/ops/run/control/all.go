package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/health"
)

// Each calls f for all members at the same time, and names the member in each error.
func Each(names []string, f func(name string) error) error {
	return errors.Join(wait.Collect(names, func(name string) error {
		if err := f(name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	})...)
}

// followersLead is enough for a follower to get its signal and to close its connections.
const followersLead = 200 * time.Millisecond

// StopAll stops members side by side, even after an interrupt: an undo must not find one on its way down.
// The leader, if one is known, begins a moment after the others. Otherwise etcd tries to hand over to a member that is
// stopping too, and waits seven seconds for it.
func (m Members) StopAll(ctx context.Context, names []string, leader string) error {
	ctx = context.WithoutCancel(ctx)
	return Each(names, func(name string) error {
		if name == leader && len(names) > 1 {
			wait.Pause(ctx, followersLead)
		}
		_, err := m.Stop(ctx, name)
		return err
	})
}

// Gate returns a gate for which the logs of the named members count. With fewer than two, it holds nobody back, as
// for members that all have the same new data.
func (m Members) Gate(logs []string) *Gate { return &Gate{Members: m, Names: logs} }

// UndoGate returns the gate for members that ran before a stop, and are to run again whatever their logs. served says
// that this process has seen them serve, so that a quorum has every write.
func (m Members) UndoGate(ran []string, served bool) *Gate {
	if served {
		ran = nil
	}
	return &Gate{Members: m, Names: ran, Lenient: true}
}

// ExitError is the error of a member that has exited, with the cause from its log.
type ExitError struct {
	Member string

	cause *executor.StartError
	words string
}

func (e *ExitError) Error() string { return e.cause.Error() + e.words }
func (e *ExitError) Unwrap() error { return e.cause }

// causeLines are read of a log to find the cause before a stack trace or a usage text.
const causeLines = 400

// WithLog turns the error of a member that would not run into an [*ExitError]. Any other error stays as it is.
func (m Members) WithLog(name string, err error) error {
	exited, ok := errors.AsType[*executor.StartError](err)
	if !ok {
		return err
	}
	x, _ := m.Hosts.Open(name) // without a host, there is no log
	words := executor.LastWords(health.Tail(x, causeLines, probe.AskTimeout), nil)
	if strings.Contains(exited.Why, words) {
		words = ""
	}
	return &ExitError{Member: name, cause: exited, words: words}
}

// watch returns a function that fails once a member has exited, or is in a crash loop. A host that does not respond
// says nothing about its member.
func (m Members) watch(name string) func(context.Context) error {
	x, _ := m.Hosts.Open(name) // one that cannot be opened counts as silent
	starts := map[string]bool{}
	return func(ctx context.Context) error {
		if _, err := health.Alive(ctx, x, name, starts); errors.As(err, new(*executor.StartError)) {
			return health.Final(m.WithLog(name, err))
		}
		return nil
	}
}

// Exited returns an [*ExitError], which is [health.Final], if a host shows that one of the members has exited.
func (m Members) Exited(ctx context.Context, names ...string) error {
	return m.Await(ctx, names, 0, func() error { return nil })
}

// Await waits for members that were started, until pending returns nil or a final error. It ends at once, with an
// [*ExitError], if one of them exits.
func (m Members) Await(ctx context.Context, names []string, limit time.Duration, pending func() error) error {
	watches := lists.Map(names, m.watch)
	return health.Wait(ctx, limit, m.Screen, func() error {
		waits := pending()
		exits := wait.Collect(watches, func(exited func(context.Context) error) error { return exited(ctx) })
		return cmp.Or(cmp.Or(exits...), waits)
	})
}
