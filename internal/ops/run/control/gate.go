package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/judge/election"
	"theseus/internal/ops/run/health"
)

const (
	// ElectionTime is what members get to elect a leader where a wait must be short.
	ElectionTime = 15 * time.Second
	// slowBytes is how much data a slow member opens, or receives, in a second.
	slowBytes = 10_000_000
)

// Gate reads the members' logs from their hosts, and holds a member back until package election lets it start. That
// needs no login and no certificate. It remembers the logs, so one serves a whole command.
type Gate struct {
	Members Members
	Names   []string // the members whose logs count, whether or not they are to start

	// Interrupted, if set, ends a wait that has had the time for an election. It is for a context that cannot end.
	Interrupted func() bool
	// Lenient starts the members in the best order, but after a short wait all of them. It is for an undo, which
	// restores what ran before, and for an operator who has given up the writes.
	Lenient bool

	field   election.Field
	seen    map[string]*sighting
	started []string
	gaveUp  bool
}

// Order returns the groups in which the members would start, or refuses. It changes nothing.
func (g *Gate) Order(ctx context.Context, pending []string) (groups [][]string, err error) {
	err = health.Poll(ctx, ElectionTime, g.Members.Screen, func() error {
		f := g.Look(ctx)
		var risk *election.Risk
		switch groups, risk = f.Order(pending); {
		case risk != nil && g.Lenient:
			groups = append(groups, without(f.NewestFirst(pending), slices.Concat(groups...)))
			return nil
		case f.Contested(): // the newest log may be that of a leader which has just ended
			return risk.Refusal(g.Members.File)
		}
		return health.Final(risk.Refusal(g.Members.File))
	})
	return groups, cmp.Or(context.Cause(ctx), err)
}

// Start starts each member as soon as it may, and those of one group together, because a supervisor may wait until its
// member has a quorum. One that fails does not keep the others down, unless that could lose writes. It waits only while
// a quorum runs. If that elects nobody, it exchanges a member, so start may get one that an earlier call has started.
func (g *Gate) Start(ctx context.Context, pending []string, start func(group []string) error) error {
	var errs []error
	var benched []string
	for len(pending)+len(benched) > 0 {
		if len(pending) == 0 {
			pending, benched = benched, nil
		}
		group, err := g.next(ctx, pending)
		if stuck, ok := errors.AsType[stuckError](err); ok {
			name := string(stuck)
			g.seen[name].exchanged, benched = true, append(benched, name)
			err = g.stop(ctx, name, "has not caught up, and is stopped so that another member can complete the quorum")
			if err == nil {
				continue
			}
		}
		if err == nil {
			err = g.compareSources(ctx, group)
		}
		if err != nil {
			return errors.Join(append(errs, &HeldError{Members: slices.Concat(pending, benched), cause: err})...)
		}
		errs = append(errs, start(group))
		for i, m := range g.field.Members { // a host may not respond again
			if slices.Contains(group, m.Name) && m.State != election.Running {
				g.field.Members[i].State, g.started = election.Running, append(g.started, m.Name)
			}
		}
		pending = without(pending, group)
	}
	return errors.Join(errs...)
}

// StartEach is [Gate.Start] with a function that starts one member.
func (g *Gate) StartEach(ctx context.Context, pending []string, start func(name string) error) error {
	return g.Start(ctx, pending, func(group []string) error { return Each(group, start) })
}

// HeldError names the members that a gate has not let start. No advice should start them.
type HeldError struct {
	Members []string

	cause error
}

func (e *HeldError) Error() string {
	return fmt.Sprintf("did not start %s: %v", strings.Join(e.Members, ", "), e.cause)
}

func (e *HeldError) Unwrap() error { return e.cause }

// stuckError names a member that keeps a bare quorum from electing the newest log.
type stuckError string

func (e stuckError) Error() string { return string(e) + " does not catch up" }

// next waits until some of the pending members may start, and returns them.
func (g *Gate) next(ctx context.Context, pending []string) (start []string, err error) {
	if g.gaveUp {
		return pending, nil
	}
	limit, began := g.Members.Limits.Catchup, time.Now()
	if g.Lenient {
		limit = ElectionTime
	}
	progress := false
	err = health.Retry(ctx, limit, g.Members.Screen, func() error {
		var hold []string
		start, hold = g.look(ctx, progress).Admit(pending)
		err := context.Cause(ctx)
		for _, name := range hold {
			err = cmp.Or(err, g.stop(ctx, name, "keeps restarting, and is stopped so that it cannot outvote "+g.field.Newest.Name))
		}
		switch {
		case err != nil || len(start) > 0:
			return health.Final(err)
		case !progress:
			progress = true
			return errors.New("the members' logs")
		}
		return g.pause(pending, time.Since(began))
	})
	if err != nil && !health.IsFinal(err) && ctx.Err() == nil {
		err = g.field.Risk(pending).Refusal(g.Members.File)
	}
	if g.gaveUp = err != nil && g.Lenient && ctx.Err() == nil; g.gaveUp {
		return g.field.NewestFirst(pending), nil
	}
	return start, err
}

// pause says what to wait for while no member may start, or returns a final error.
func (g *Gate) pause(pending []string, waited time.Duration) error {
	f := g.field
	awaited, refusal := f.Awaited(), f.Risk(pending).Refusal(g.Members.File)
	stuck := lists.Filter(awaited, func(name string) bool { return g.seen[name].current && !g.seen[name].exchanged })
	if !f.Bare() || waited < 2*ElectionTime+g.loadTime() {
		stuck = nil
	}
	ours, mayStop := lists.Find(stuck, func(name string) bool { return slices.Contains(g.started, name) })
	switch hadTime := waited >= ElectionTime; {
	case len(awaited) == 0 && f.Contested() && !hadTime:
		return errors.New("an election")
	case len(awaited) == 0, hadTime && g.Interrupted != nil && g.Interrupted():
		return health.Final(refusal)
	case mayStop:
		return health.Final(stuckError(ours))
	case len(stuck) > 0 && len(g.started) == 0: // they have had more time before this command
		return health.Final(refusal)
	}
	return fmt.Errorf("%s to catch up with %s, which has the newest log", strings.Join(awaited, ", "), f.Newest.Name)
}

func (g *Gate) stop(ctx context.Context, name, why string) error {
	if _, err := g.Members.Stop(ctx, name); err != nil {
		return fmt.Errorf("%s must first be stopped: %w", name, err)
	}
	g.Members.screen().Note("%s %s", name, why)
	return nil
}

func without(all, some []string) []string {
	return lists.Filter(all, func(name string) bool { return !slices.Contains(some, name) })
}
