package recovery

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/run/runner"
)

// rules are what the commands do differently. [swap] has what most of them share.
type rules interface {
	// do runs a step.
	do(ctx context.Context, s frame.Step) (string, error)
	// rebuild builds and uploads the new directories.
	rebuild(ctx context.Context) (string, error)
	// checkDown refuses if one of the sites serves.
	checkDown(sites []site) error
	// checkSame refuses a member's data, which has another fingerprint now, if it holds more than it did.
	checkSame(s site) error
	// checkSource refuses if the upload is no longer the best that can be had.
	checkSource(ctx context.Context) error
}

// swap is a run of one of the commands.
type swap struct {
	*frame.Run
	scope
	rules    rules
	mayStop  runner.Precondition // of stopping the members
	examined *bool               // see [options]
	leader   string              // of the old cluster, if one was seen just before the stop

	// What earlier steps have saved.
	built built // zero before the upload
	wasUp wasUp
	known map[string]hostdata.Fingerprint // of the members' files, as the run has examined them
}

// load reads a run as its journal has it now.
func (w *swap) load(run *frame.Run) error {
	err := run.Plan.ReadData(&w.scope)
	w.Run, w.wasUp = run, wasUp{}
	maps.Copy(w.wasUp, w.Inherited.WasUp)
	_, upErr := run.Load(wasUpKey, &w.wasUp)
	_, builtErr := run.Load(builtKey, &w.built)
	w.known = w.built.Fingerprints
	_, stoppedErr := run.Load(stoppedKey, &w.known) // a restore builds before the stop
	return cmp.Or(err, upErr, builtErr, stoppedErr)
}

// Destructive implements [frame.Guard].
func (*options) Destructive(k frame.Kind) bool {
	return slices.Contains([]frame.Kind{stepStopKubernetes, stepStop, stepActivate, stepStart, stepRevert}, k)
}

// Prepares implements frame.Preparer.
func (*options) Prepares(k frame.Kind) bool {
	return k == stepRebuild || k == stepDiscard || k == stepCheck
}

// Requires implements [frame.Guard].
func (o *options) Requires(run *frame.Run, s frame.Step) []runner.Precondition {
	w, err := o.open(run)
	if err != nil {
		return []runner.Precondition{require("the plan is intact", func(context.Context) error { return err })}
	}
	return w.requires(s)
}

// Outdated implements [frame.Guard]. Changes are left to the preconditions, whose refusal brings the
// members back up and ends the run.
func (*options) Outdated(context.Context, *frame.Run) (string, error) { return "", nil }

// Undo implements [frame.Guard].
func (o *options) Undo(ctx context.Context, run *frame.Run, after frame.Ending) ([]frame.Step, error) {
	w, err := o.open(run)
	if err != nil {
		return nil, err
	}
	return w.undo(ctx, after)
}

// Do implements [frame.Job].
func (o *options) Do(ctx context.Context, run *frame.Run, s frame.Step) (string, error) {
	w, err := o.open(run)
	if err != nil {
		return "", err
	}
	return w.rules.do(ctx, s)
}
