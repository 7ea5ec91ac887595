package swap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/host/hostdata"
)

// errUnreadable marks an error that is caused by a member's files.
var errUnreadable = errors.New("its data cannot be read")

// finding is the result of examining a member.
type finding struct {
	Evidence
	state State
	err   error // why its holding is unknown, if something has failed
}

// examine finds out what a member holds. It stops nothing.
func (w Swap) examine(ctx context.Context, name string) finding {
	f := finding{Evidence: Evidence{Name: name, Learner: slices.Contains(w.Learners, name)}}
	if !slices.Contains(w.Begun, name) {
		f.Holds = Nothing
		return f
	}
	if f.state = w.Look(ctx, name); f.state.DataErr != nil {
		f.err = fmt.Errorf("%s: %w", name, f.state.DataErr)
		return f
	}
	log, err := w.newLog(ctx, f.state)
	if err != nil {
		f.err = fmt.Errorf("%s: %w", name, err)
	}
	if err == nil || errors.Is(err, errUnreadable) {
		f.Holds = holding(f.state, log)
	}
	return f
}

// newLog describes the log that is in the place of a member's old data, or returns nil if there is none.
func (w Swap) newLog(ctx context.Context, s State) (*rebuild.Log, error) {
	switch {
	case !s.MovedAside || !s.Usage.Exists:
		return nil, nil
	case s.Usage.Fingerprint == w.Installed[s.Name]:
		return &rebuild.Log{LastTerm: rebuild.TermGap, Unused: true}, nil
	}
	hosts, c := w.Control.Hosts, Copy{Host: s.Host}
	err := MachineOf(hosts.Inventory).WithWork(hosts.Inventory.State, func(work string) error {
		c.Dir = CopyDir(work, 0)
		return Read(ctx, hosts, work, nil, &c)
	})
	switch {
	case err != nil:
		return nil, err
	case c.Fault != nil:
		return nil, fmt.Errorf("%w: %w", errUnreadable, c.Fault)
	case c.DB == nil:
		return nil, errors.New("its files keep changing")
	}
	return &c.Log, nil
}

func (w Swap) examineAll(ctx context.Context) []finding {
	return wait.Collect(w.Members, func(name string) finding { return w.examine(ctx, name) })
}

// judge applies [MayPutBack], and adds what has kept a member from being examined.
func judge(all []finding) error {
	err := MayPutBack(lists.Map(all, func(f finding) Evidence { return f.Evidence }))
	if cause := cmp.Or(lists.Map(all, func(f finding) error { return f.err })...); err != nil && cause != nil {
		return fmt.Errorf("%w; %w", err, cause)
	}
	return err
}

// CheckUnused examines the members, and returns [ErrInUse] unless [MayPutBack] allows it. It stops nothing, so a
// cluster that works is not disturbed. It returns Begun in the order for [Swap.PutBack]: the members with entries come
// first, because the others show less once they have been put back.
func (w Swap) CheckUnused(ctx context.Context) (order []string, err error) {
	atWorst := lists.Map(w.Members, func(name string) Evidence {
		e := Evidence{Name: name, Learner: slices.Contains(w.Learners, name), Holds: Nothing}
		if slices.Contains(w.Begun, name) {
			e.Holds = Unknown
		}
		return e
	})
	if MayPutBack(atWorst) == nil { // too few have the new data; PutBack still examines each
		return w.Begun, nil
	}
	all := w.examineAll(ctx)
	for _, f := range all {
		if f.Holds == Entries {
			order = append(order, f.Name)
		}
	}
	for _, name := range w.Begun {
		order = lists.AppendNew(order, name)
	}
	return order, judge(all)
}

// PutBack stops a member whose swap has begun, deletes its new data, and gives it its old data back. Call
// [Swap.CheckUnused] first. Members may have run since, so PutBack examines this one again, and all of them if it has
// anything to lose.
func (w Swap) PutBack(ctx context.Context, name string) error {
	if s := w.Look(ctx, name); s.DataErr != nil || !s.Begun {
		return s.DataErr
	}
	if _, err := w.Control.Stop(ctx, name); err != nil {
		return err
	}
	own := w.examine(ctx, name)
	if own.err != nil && !errors.Is(own.err, errUnreadable) {
		return own.err
	}
	if own.Holds != Nothing {
		all := wait.Collect(w.Members, func(other string) finding {
			if other == name {
				return own
			}
			return w.examine(ctx, other)
		})
		if err := judge(all); err != nil {
			return err
		}
	}
	return w.Control.Hosts.WithData(ctx, name, func(dir hostdata.Dir) error {
		return dir.Revert(ctx, w.Label, own.state.Usage.Fingerprint)
	})
}
