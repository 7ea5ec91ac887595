package viasnapshot

import (
	"context"
	"fmt"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/data/swap"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/run/control"
)

// HasQuorum reports whether the named members include most voters.
func (up Staged) HasQuorum(members []string) bool {
	voters := 0
	for _, m := range up.Members {
		if !m.Learner {
			voters++
		}
	}
	return len(lists.Filter(members, func(name string) bool { return !up.Members[name].Learner })) >= facts.Quorum(voters)
}

// swap returns the operations on the members' data.
func (j Job) swap() swap.Swap {
	return swap.Swap{Control: j.Control, Label: j.Label, Members: inventory.Names(j.Control.Hosts.Inventory)}
}

func (j Job) lookAtAll(ctx context.Context) []swap.State {
	w := j.swap()
	return wait.Collect(w.Members, func(name string) swap.State { return w.Look(ctx, name) })
}

// switched returns the members that are known to have the new data.
func switched(all []swap.State) (members []string) {
	for _, s := range all {
		if s.DataErr == nil && s.Activated {
			members = append(members, s.Name)
		}
	}
	return members
}

// Switched returns the members that are known to have the new data.
func (j Job) Switched(ctx context.Context) []string { return switched(j.lookAtAll(ctx)) }

// MaySwitch refuses if the old cluster may have taken a write that the upload lacks. Once a quorum has the new data,
// the rest cannot.
func (j Job) MaySwitch(ctx context.Context, up Staged) error {
	all := j.lookAtAll(ctx)
	if up.HasQuorum(switched(all)) {
		return nil
	}
	for _, s := range all {
		switch {
		case s.DataErr != nil:
			return fmt.Errorf("%s: %w", s.Name, s.DataErr)
		case s.Activated:
		case s.Active(), !s.Begun && s.Usage.Fingerprint != up.Members[s.Name].Old:
			return runsAgain(s.Name)
		case !s.Staged:
			return verdict.Refuse(verdict.TryAgain, "the new data of %s is gone from its host", s.Name)
		}
	}
	return nil
}

// Switch gives each member its new data, and returns where the first one's old data is. [Job.MaySwitch] must allow it.
func (j Job) Switch(ctx context.Context, up Staged) (aside string, err error) {
	w := j.swap()
	activate := func(reexamine func(context.Context, string) (hostdata.Fingerprint, error)) error {
		return control.Each(w.Members, func(name string) error {
			done, err := w.Activate(ctx, name, up.Members[name].Old, reexamine)
			if name == w.Members[0] {
				aside = done.Aside
			}
			return err
		})
	}
	err = activate(func(_ context.Context, name string) (hostdata.Fingerprint, error) { return "", runsAgain(name) })
	if err != nil && up.HasQuorum(j.Switched(ctx)) { // a minority may have run on the old data, as after a reboot
		err = activate(func(ctx context.Context, name string) (hostdata.Fingerprint, error) {
			s := w.Look(ctx, name)
			return s.Usage.Fingerprint, s.DataErr
		})
	}
	return aside, err
}

// Revert gives the members their old data back, and stops those that had the new. If [swap.MayPutBack] refuses, it
// reverts none and returns [swap.ErrInUse]. Otherwise it returns the error for each member that it has not reverted.
// up is zero if [Job.Switch] was never called.
func (j Job) Revert(ctx context.Context, up Staged) (failed map[string]error, err error) {
	w := j.swap()
	failed = map[string]error{}
	if up.Members != nil {
		w.Begun = w.Members
		w.Learners = lists.Filter(w.Members, func(name string) bool { return up.Members[name].Learner })
		_ = j.Control.StopAll(ctx, j.Switched(ctx), "") // one that goes on running counts against the put-back
		order, err := w.CheckUnused(ctx)
		if err != nil {
			return nil, err
		}
		for _, name := range order {
			failed[name] = w.PutBack(ctx, name)
		}
	}
	// An upload or half a copy that stays only takes space, and must not keep a member down.
	_ = w.Discard(ctx, w.Members, j.Label, j.copyLabel())
	return failed, nil
}
