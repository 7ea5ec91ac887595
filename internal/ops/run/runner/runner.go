// Package runner executes the steps of a plan in order, so that the process may be killed at any
// point and resume.
//
// The intent of a step is durable in the journal before the step runs, and its result afterwards.
// A step with an intent and no result runs again, so every step must be idempotent. The runner
// knows nothing about what the steps do: the caller opens a [Session], begins and ends the run,
// and decides what follows a failure.
//
// A step that stops a member, changes the membership or moves data declares a [Precondition] for
// each thing that makes it safe. The runner checks them immediately before the step, also after a
// resume, and runs it only if every answer is yes.
package runner

import (
	"context"
	"errors"
	"time"

	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/run/journal"
)

// Risk says what is left behind if a run ends at a step.
type Risk int

const (
	// Safe steps may be interrupted.
	Safe Risk = iota
	// Disruptive steps take something down. Journal space for the following steps is reserved
	// first. A step that was begun before a crash is resumed as if it were Critical.
	Disruptive
	// Critical steps run while something is down. They run even after the context has ended, and
	// their own context is never canceled.
	Critical
)

// Step is what the runner and its display need to know about a step of any plan.
type Step struct {
	ID     string // unique within the journal
	Title  string // a few words, such as "stop s2"
	Why    string
	Member string // the member that the step acts on, if any
	Doing  string // that member's state meanwhile, such as "stopping"
	Risk   Risk
	Minor  bool // a brief display shows it only if it fails or takes long
	// Destructive steps run only if Runner.Requires returns at least one precondition.
	Destructive bool
	// Settles means that the step ends the work on its member, and is done only if Runner.Verify agrees.
	Settles bool
}

// needsReserve reports whether the step may take something down, so that a full disk must stop the run before it.
// A critical step has to go on regardless.
func (s Step) needsReserve() bool {
	return s.Risk == Disruptive || (s.Risk == Safe && s.Destructive)
}

// Display shows the progress of a walk.
type Display interface {
	// Checking shows which precondition is being checked, until done is called.
	Checking(what string) (done func())
	Begin(s Step, n, of int)
	End(s Step, result string, took time.Duration)
	Failed(s Step, err error)
	Clear() // called before a question is asked
}

// Runner walks steps of type S that belong to a plan of type P. Journal, Describe and Do are
// required.
type Runner[P, S any] struct {
	Journal  *journal.Journal[P, S]
	Display  Display
	Describe func(S) Step

	// Do executes one step. Its result is journaled; see [Runner.Result].
	Do func(ctx context.Context, s S) (result string, err error)
	// Before is called before steps[i] begins. An error ends the walk, and Walk returns it.
	Before func(ctx context.Context, steps []S, i int) error
	// Hold verifies that this run still has the cluster's lock. It is called before the preconditions of
	// each destructive step. An error ends the walk, and Walk returns it.
	Hold func(ctx context.Context) error
	// Requires returns the preconditions of a step. If one is not met, the step does not begin, and
	// Walk returns a [*Failed] that wraps an [*Unmet].
	Requires func(S) []Precondition
	// Verify observes the cluster, and compares it with what the plan promises after a step that settles
	// a member. At the end of [Runner.Complete], after is nil.
	Verify func(ctx context.Context, after *S) error
	// Evidence returns log lines that explain why a step failed.
	Evidence func(S) []string
	// ErrorText words a failure for the journal. The default is the error's own text.
	ErrorText func(error) string

	Ask func(question string) bool // nil declines every question
	Yes bool                       // confirms every question

	// BestEffort runs steps even if the journal cannot be written. Set it only to bring back
	// something that is down.
	BestEffort bool
}

// Failed is the error of a step that failed, or that could not be journaled while something is down.
type Failed[S any] struct {
	Step S
	Err  error
	Seen []string // from Runner.Evidence
}

func (e *Failed[S]) Error() string { return e.Err.Error() }
func (e *Failed[S]) Unwrap() error { return e.Err }

// Declined is the error of a question that was not confirmed.
type Declined struct{ Question string }

func (e *Declined) Error() string { return "not confirmed: " + e.Question }

// Walk executes the steps that the journal does not show as done. It returns a [*Failed], the
// error of Before, the cause of ctx, or the error of the journal. It writes no End record.
func (r *Runner[P, S]) Walk(ctx context.Context, steps []S) error {
	progress := r.Journal.Progress
	for i, s := range steps {
		step := r.Describe(s)
		if progress.Done[step.ID] {
			continue
		}
		stepCtx := ctx
		if step.Risk == Critical || step.Risk == Disruptive && progress.Intent[step.ID] {
			stepCtx = context.WithoutCancel(ctx)
		} else if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if r.Before != nil {
			if err := r.Before(ctx, steps, i); err != nil {
				return err
			}
		}
		if step.needsReserve() && !r.BestEffort {
			if err := r.Journal.Reserve(); err != nil {
				return err
			}
		}
		if err := r.permit(stepCtx, s); err != nil {
			return err
		}
		if err := r.execute(stepCtx, s, i+1, len(steps)); err != nil {
			return err
		}
	}
	return nil
}

// Confirm asks a question, unless it was confirmed earlier in this run under the same ID. It
// returns a [*Declined] if the answer is no.
func (r *Runner[P, S]) Confirm(id, question string) error {
	if r.Yes || r.Journal.Progress.Yes[id] {
		return nil
	}
	r.display().Clear()
	if r.Ask == nil || !r.Ask(question) {
		return &Declined{Question: question}
	}
	return r.record(journal.Yes, id, "")
}

// Result returns the result of a step that is done, in this process or an earlier one.
func (r *Runner[P, S]) Result(id string) (string, bool) {
	if progress := r.Journal.Progress; progress.Done[id] {
		return progress.Results[id], true
	}
	return "", false
}

// execute runs one step between its two records. If a record cannot be written while something
// is down, the step counts as failed, so that the caller can undo it.
func (r *Runner[P, S]) execute(ctx context.Context, s S, n, of int) error {
	step := r.Describe(s)
	if err := r.record(journal.Intent, step.ID, ""); err != nil && !r.BestEffort {
		if step.Risk == Critical {
			return &Failed[S]{Step: s, Err: err}
		}
		return err
	}
	r.display().Begin(step, n, of)
	begin := time.Now()
	result, err := r.Do(ctx, s)
	if err == nil && step.Settles {
		err = r.verifyResult(ctx, &s)
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		return r.fail(s, err)
	}
	if err := r.record(journal.Done, step.ID, result); err != nil && !r.BestEffort {
		if step.Risk != Safe {
			return &Failed[S]{Step: s, Err: err}
		}
		return err
	}
	r.display().End(step, result, time.Since(begin))
	return nil
}

func (r *Runner[P, S]) fail(s S, err error) error {
	step, failed, text := r.Describe(s), &Failed[S]{Step: s, Err: err}, err.Error()
	if r.Evidence != nil {
		failed.Seen = r.Evidence(s)
	}
	if r.ErrorText != nil {
		text = r.ErrorText(err)
	}
	_ = r.record(journal.Failed, step.ID, text) // an intent without a result is retried just the same
	r.display().Failed(step, err)
	return failed
}

func (r *Runner[P, S]) record(kind journal.Kind, id, text string) error {
	return r.Journal.Append(journal.Record[S]{Kind: kind, Step: id, Text: text})
}

func (r *Runner[P, S]) display() Display {
	if r.Display == nil {
		return noDisplay{}
	}
	return r.Display
}

type noDisplay struct{}

func (noDisplay) Checking(string) func()          { return func() {} }
func (noDisplay) Begin(Step, int, int)            {}
func (noDisplay) End(Step, string, time.Duration) {}
func (noDisplay) Failed(Step, error)              {}
func (noDisplay) Clear()                          {}

// Mismatch is the error of steps that have run without a verified result. It is a failure, not a refusal.
type Mismatch struct{ verdict.Unmet }

// Complete is [Runner.Walk], and then verifies the plan's result. If that fails, it returns a [*Mismatch].
// [Runner.Verify] decides how far the end of ctx interrupts that.
func (r *Runner[P, S]) Complete(ctx context.Context, steps []S) error {
	if err := r.Walk(ctx, steps); err != nil {
		return err
	}
	defer r.display().Checking("the result is as planned")()
	return r.verifyResult(ctx, nil)
}

func (r *Runner[P, S]) verifyResult(ctx context.Context, after *S) error {
	if unmet, ok := errors.AsType[*verdict.Unmet](verdict.Of("the result is as planned", r.Verify(ctx, after))); ok {
		return &Mismatch{*unmet}
	}
	return nil
}
