package hosttest

import (
	"errors"
	"slices"
	"testing"

	"theseus/internal/ops/host/executor"
)

// Subject is a running member on which [Conform] tests an executor.
type Subject struct {
	executor.Executor
	// Programs are those that the member is moved to, in order. Each differs from the one before it.
	Programs []executor.Program
	// Moved, if set, checks what is particular to the kind after move number n.
	Moved func(n int, st executor.State)
	// Operate follows the instructions of an [executor.Instructor].
	Operate func(instructions []string)
	// Keeps lets the suite call [executor.Keeper.Keep]. Set it if the copy is removed with the test's files.
	Keeps bool
	// NoHistory skips [executor.Recaller], for a stand-in that does not record earlier programs.
	NoHistory bool
}

// Conform tests the contract of [executor.Executor], which every kind must keep. It does each step twice, as a resumed
// run does, and leaves the member running on the last program.
func Conform(t *testing.T, s Subject) {
	t.Helper()
	ctx := t.Context()
	x := s.Executor
	recalls := conformRecall(t, s)
	for n, p := range s.Programs {
		before := Inspect(t, x)
		conformWhileRunning(t, x, before, p)
		if instructor, ok := x.(executor.Instructor); ok {
			if err := x.Stop(ctx); !errors.Is(err, executor.ErrByHand) || Inspect(t, x).ID != before.ID {
				t.Fatalf("Stop must refuse, and leave the member alone: %v", err)
			}
			instructions, err := instructor.Instructions(ctx, p)
			must(t, err)
			s.Operate(instructions)
			WaitFor(t, "the restart", func() bool { return x.Start(ctx) == nil })
		} else {
			conformWhileStopped(t, x, before, p)
			recalls(p)
		}
		must(t, x.Start(ctx))
		st := Inspect(t, x)
		sameMember := slices.Equal(st.Args, before.Args) && st.DataDir == before.DataDir
		if !st.Running || st.Program != p || st.ID == before.ID || !sameMember {
			t.Fatalf("after the move to %s: %+v\nbefore: %+v", p, st, before)
		}
		must(t, x.Start(ctx))
		if again := Inspect(t, x); again.ID != st.ID {
			t.Fatalf("a repeated Start has restarted it: %+v", again)
		}
		if !x.Runs(ctx, p) || x.Runs(ctx, before.Program) {
			t.Fatalf("Runs does not tell %s from %s", p, before.Program)
		}
		recalls(p)
		if s.Moved != nil {
			s.Moved(n, st)
		}
	}
	last := Inspect(t, x)
	must(t, x.Finish(ctx))
	must(t, x.Finish(ctx))
	if st := Inspect(t, x); st.ID != last.ID || st.Program != last.Program {
		t.Fatalf("Finish has changed the member: %+v", st)
	}
	if s.Keeps { // only the copy outlasts Finish
		recalls(last.Program)
	}
}

// conformRecall returns a check that the host still tells the member's present program after a swap to another.
func conformRecall(t *testing.T, s Subject) func(now executor.Program) {
	t.Helper()
	recaller, ok := s.Executor.(executor.Recaller)
	_, byHand := s.Executor.(executor.Instructor) // it has no earlier definition
	if !ok || s.NoHistory || (byHand && !s.Keeps) {
		return func(executor.Program) {}
	}
	first := Inspect(t, s.Executor)
	isFirst := func(e executor.Earlier) bool {
		sameImage := executor.FullImage(e.Name.Image) == executor.FullImage(first.Program.Image)
		return sameImage && e.Name.Binary == first.Program.Binary
	}
	var kept executor.Program
	if s.Keeps {
		var err error
		kept, err = s.Executor.(executor.Keeper).Keep(t.Context(), first, "1")
		must(t, err)
	}
	isKept := func(e executor.Earlier) bool { return e.Copy == kept }
	return func(now executor.Program) {
		t.Helper()
		all, err := recaller.Recall(t.Context())
		must(t, err)
		if now != first.Program && !slices.ContainsFunc(all, isFirst) {
			t.Fatalf("Recall after the swap to %s lacks %s: %+v", now, first.Program, all)
		}
		if s.Keeps && !slices.ContainsFunc(all, isKept) {
			t.Fatalf("Recall lacks the copy %s: %+v", kept, all)
		}
	}
}

// conformWhileRunning tests the methods that must leave a running member alone.
func conformWhileRunning(t *testing.T, x executor.Executor, before executor.State, p executor.Program) {
	t.Helper()
	ctx := t.Context()
	if version, err := x.Stage(ctx, p); err != nil || version == "" {
		t.Fatalf("Stage of %s: %q, %v", p, version, err)
	}
	missing := executor.Program{Binary: "/missing/etcd"}
	if p.Image != "" {
		missing = executor.Program{Image: "localhost/missing:1"}
	}
	if _, err := x.Stage(ctx, missing); err == nil {
		t.Fatalf("Stage has accepted %s", missing)
	}
	must(t, x.CheckStart(ctx, p))
	must(t, x.CheckStart(ctx, executor.Program{}))
	if err := x.Swap(ctx, p); !errors.Is(err, executor.ErrStillRunning) {
		t.Fatalf("Swap of a running member: %v", err)
	}
	if st := Inspect(t, x); !st.Running || st.ID == "" || st.ID != before.ID || st.Program != before.Program {
		t.Fatalf("after the checks: %+v\nbefore: %+v", st, before)
	}
}

// conformWhileStopped stops the member, and swaps it there, back and there again.
func conformWhileStopped(t *testing.T, x executor.Executor, before executor.State, p executor.Program) {
	t.Helper()
	ctx := t.Context()
	must(t, x.Stop(ctx))
	must(t, x.Stop(ctx))
	if st := Inspect(t, x); st.Running || st.Program != before.Program {
		t.Fatalf("after Stop: %+v", st)
	}
	d, err := x.Definition(ctx)
	if err != nil || d.Active || !slices.Equal(d.Args, before.Args) {
		t.Fatalf("Definition: %+v, %v, but it ran with %q", d, err, before.Args)
	}
	for _, to := range []executor.Program{p, p, before.Program, p} {
		must(t, x.Swap(ctx, to))
		if st := Inspect(t, x); st.Running || st.Program != to {
			t.Fatalf("after Swap to %s: %+v", to, st)
		}
	}
}
