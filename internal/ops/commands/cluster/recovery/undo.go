package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
)

// The steps of an undo.
const (
	stepRevert  frame.Kind = "revert"
	stepRestart frame.Kind = "restart"
	stepDiscard frame.Kind = "discard"
	stepRelease frame.Kind = "release"
	stepCheck   frame.Kind = "check"
)

// The journal keys of an undo.
const (
	wasUpKey   = "wasUp"   // [wasUp]
	undoingKey = "undoing" // true once an undo has begun
)

// wasUp has the members that were running before they were stopped, and whether each had data.
type wasUp map[string]bool

// leftovers are what an unfinished run has done before its first swap.
type leftovers struct {
	WasUp  wasUp    `json:"wasUp,omitempty"`
	Labels []string `json:"labels,omitempty"` // of uploads
}

// inherit returns the leftovers of the run that a new plan replaces.
func inherit(env *frame.Env) (leftovers, error) {
	earlier := env.Earlier
	if earlier == nil || !PassesOn(earlier.Plan) {
		return leftovers{}, nil
	}
	var w swap
	err := w.load(earlier)
	return leftovers{WasUp: w.wasUp, Labels: append(w.Inherited.Labels, earlier.Label())}, err
}

// noteWhoIsUp records the members that run, before they are stopped.
func (w swap) noteWhoIsUp(ctx context.Context) error {
	sites := w.lookAt(ctx, w.Members)
	if err := readErrors(sites); err != nil {
		return err
	}
	for _, s := range sites {
		if err := s.checkSameDirectory(); err != nil {
			return err
		}
		if s.Running {
			w.wasUp[s.Name] = s.Usage.HasWAL
		}
	}
	return w.Save(wasUpKey, w.wasUp)
}

// checkNotUndone keeps a run from going forward after a part of it was undone. Its refusal completes the undo.
func (w swap) checkNotUndone(context.Context) error {
	if !w.Saved(undoingKey) {
		return nil
	}
	return w.partlyUndone()
}

func (w swap) partlyUndone() error {
	return &frame.Refusal{Why: "this run was partly undone", Next: advice.Stepsf("start over: %s", w.Again())}
}

// checkNotReverted asks the hosts of a resumed run about an undo that the journal lacks, as after a full
// disk. One member without the new data may only have a wrong directory, and must not keep the others down.
func (w swap) checkNotReverted(ctx context.Context) error {
	if *w.examined {
		return nil
	}
	sites := w.lookAt(ctx, w.Members)
	reverted, oldData := 0, false
	for _, s := range sites {
		if s.DataErr == nil && !s.Begun {
			reverted, oldData = reverted+1, oldData || s.Usage.HasWAL
		}
	}
	if oldData && reverted >= facts.Quorum(len(sites)) {
		return w.partlyUndone()
	}
	return nil
}

// swapped returns the members whose swap has begun.
func (w swap) swapped() []string {
	begun := lists.Filter(w.Plan.Steps, func(s frame.Step) bool { return s.Kind == stepActivate && w.Begun(s) })
	return lists.Map(begun, func(s frame.Step) string { return s.Member })
}

// undoMembers returns the steps that put the members back. [dataswap.MayPutBack] says until when.
func (w swap) undoMembers(ctx context.Context, after frame.Ending) ([]frame.Step, error) {
	if after == frame.Failed && w.Reached(stepStart) {
		return nil, nil // the members that could start are up, and a resumed run starts the others
	}
	var steps []frame.Step
	swapped, err := w.withEvidence().CheckUnused(ctx)
	if err != nil {
		if after != frame.Abandoned {
			return nil, err
		}
		// The new cluster stays, and the members that have its data may join it.
		why := "keep the new cluster, and start its members (" + remote.OneLine(err) + ")"
		return withChecks([]frame.Step{{Kind: stepStart, Why: why}}, w.swapped()), nil
	}
	for _, name := range swapped {
		steps = append(steps, frame.Step{Kind: stepRevert, Member: name, Why: "put its old data back"})
	}
	steps = append(steps, frame.Step{Kind: stepDiscard, Why: "remove the uploads"})
	if len(w.wasUp) > 0 || (!w.Undoable && w.Reached(stepStop)) {
		steps = append(steps, frame.Step{Kind: stepRestart, Why: "start the members that this run has stopped"})
	}
	if w.Reached(stepStop) && len(w.pods()) > 0 {
		steps = append(steps, frame.Step{Kind: stepRelease, Why: "hand the pods back to their StatefulSet"})
	}
	maps.DeleteFunc(w.wasUp, func(_ string, hadWAL bool) bool { return !hadWAL }) // such a member may well exit
	return withChecks(steps, slices.Sorted(maps.Keys(w.wasUp))), nil
}

// withChecks adds the steps that verify the members that an undo starts.
func withChecks(steps []frame.Step, members []string) []frame.Step {
	for _, name := range members {
		steps = append(steps, frame.Step{Kind: stepCheck, Member: name, Why: "make sure that it runs", Settles: true})
	}
	return steps
}

// checkNeverRan returns an error unless it is certain that the new cluster has acknowledged no write,
// and is not about to.
func (w swap) checkNeverRan(ctx context.Context) error {
	_, err := w.withEvidence().CheckUnused(ctx)
	return err
}

// installedKey is the journal key of the fingerprint of a member's new data before its first start.
func installedKey(name string) string { return "installed-" + name }

// withEvidence is [swap.onHosts] with what it takes to put the old data back.
func (w swap) withEvidence() dataswap.Swap {
	s := w.onHosts()
	s.Members, s.Learners, s.Begun = w.Members, w.Standbys, w.swapped()
	s.Installed = map[string]hostdata.Fingerprint{}
	for _, name := range s.Begun {
		var installed hostdata.Fingerprint
		if _, err := w.Load(installedKey(name), &installed); err == nil { // without it, the data is read
			s.Installed[name] = installed
		}
	}
	return s
}

// undoStep runs one of the steps of [swap.undoMembers].
func (w swap) undoStep(ctx context.Context, s frame.Step) (string, error) {
	// If this cannot be recorded, a resumed run still finds that its uploads or its new data are missing.
	_ = w.Save(undoingKey, true)
	switch s.Kind {
	case stepRevert:
		if err := w.withEvidence().PutBack(ctx, s.Member); err != nil {
			return "", fmt.Errorf("%w; its old data may be in DATA-DIR/.theseus-aside-%s", err, w.Label())
		}
		return "it has its old data", nil
	case stepRestart:
		return w.restart(ctx)
	case stepRelease:
		return "no pod is kept stopped", w.release(ctx)
	}
	if err := w.onHosts().Discard(ctx, w.Members, append(w.Inherited.Labels, w.Label())...); err != nil {
		return "some are left in DATA-DIR/.theseus-stage-*: " + remote.OneLine(err), nil
	}
	return "no upload is left", nil
}

// restart starts the members that were up, if they have the data and the settings that they had.
func (w swap) restart(ctx context.Context) (string, error) {
	if !w.Undoable { // any member with data may have been up
		for _, s := range w.lookAt(ctx, w.Members) {
			if s.DataErr != nil || s.Usage.HasWAL {
				w.wasUp[s.Name] = true
			}
		}
	}
	members := slices.Sorted(maps.Keys(w.wasUp))
	check := func(ctx context.Context, s site) error { return w.checkAsBefore(ctx, s, w.wasUp[s.Name]) }
	return strings.Join(members, ", ") + " started", w.control().UndoGate(members, false).StartEach(ctx, members, func(name string) error {
		err := w.startIf(ctx, name, check)
		if e, ok := errors.AsType[*executor.StartError](err); ok && e.Cause == executor.Exited && !w.wasUp[name] {
			return nil // it has no data, and is back in its crash loop
		}
		if err != nil || !w.wasUp[name] {
			return err
		}
		if err := probe.Pause(ctx, openTime); err != nil {
			return err
		}
		return w.control().Exited(ctx, name) // it need not serve, because the old cluster may have no quorum
	})
}

// pods returns the executors of the members that stay stopped until they are released.
func (w swap) pods() map[string]executor.Repair {
	all := map[string]executor.Repair{}
	for _, name := range w.Members {
		x, _ := hosts(w.Env).Open(name) // the run cannot have stopped a member without one
		if pod, ok := x.(executor.Repair); ok {
			all[name] = pod
		}
	}
	return all
}

// release lets the StatefulSet decide again about its pods, also those that were not running. One that
// lacks its old data stays stopped.
func (w swap) release(ctx context.Context) error {
	pods := w.pods()
	return each(slices.Sorted(maps.Keys(pods)), func(_ int, name string) error {
		ctx, cancel := hosts(w.Env).Patiently(ctx, name)
		defer cancel()
		state, err := pods[name].Inspect(ctx)
		if err == nil && !state.Running {
			s := w.look(ctx, name)
			err = cmp.Or(s.DataErr, w.checkAsBefore(ctx, s, w.wasUp[name]))
		}
		if err != nil {
			return err
		}
		return pods[name].Release(ctx)
	})
}

// checkAsBefore refuses to start a member that lacks the data or the settings that it had.
func (w swap) checkAsBefore(ctx context.Context, s site, hadWAL bool) error {
	if s.Begun {
		return fmt.Errorf("its old data is still in %s/.theseus-aside-%s", s.Settings.DataDir, w.Label())
	}
	action := safety.Boot
	if hadWAL {
		action = safety.Launch
	}
	return w.Judge(ctx, survey.Cluster{}).MayOn(action, s.Host)
}

// openTime is how long an undo watches a member that it has started. One that refuses its data has exited
// by then.
const openTime = time.Second
