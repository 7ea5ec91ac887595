package opsim

import (
	"context"
	"fmt"
	"slices"
	"syscall"

	"theseus/internal/ops/host/executor"
)

// This file models a program's name apart from its content. A package update or a moved tag changes what
// the name means, and leaves the running member as it is.

// is reports whether p and other are the same release, under whichever names.
func (p Program) is(other Program) bool {
	return p.Version == other.Version && p.Theseus == other.Theseus
}

// program returns what a name means on the host. An unknown one is not among its images.
func (h *Host) program(name executor.Program) Program {
	p, ok := h.overwritten[name.Image]
	if i := slices.IndexFunc(programs, func(known Program) bool { return known.Image == name.Image }); i >= 0 && !ok {
		p = programs[i]
	}
	p.Image = name.Image
	return p
}

// overwrite makes a name mean another release. It returns the repair, or nil if the name was changed before.
func (h *Host) overwrite(image string, with Program) (repair func()) {
	if _, ok := h.overwritten[image]; ok {
		return nil
	}
	refresh := func() { h.Program = h.program(executor.Program{Image: h.Program.Image}) }
	h.overwritten[image] = with
	refresh()
	return func() {
		delete(h.overwritten, image)
		refresh()
	}
}

// Keep implements executor.Keeper.
func (x *Executor) Keep(ctx context.Context, _ executor.State, label string) (executor.Program, error) {
	kept := executor.Program{Image: "kept:" + label}
	return kept, x.read(ctx, "keep", func() error {
		h, p := x.h, x.h.Program
		switch {
		case h.Free == 0:
			return fmt.Errorf("copy the program: %w", syscall.ENOSPC)
		case h.Server != nil:
			p = h.Server.Program
		case !h.Images[p.Image]:
			return h.checkStart(p)
		}
		h.overwritten[kept.Image], h.Images[kept.Image], h.copies = p, true, append(h.copies, kept)
		return nil
	})
}

// Unchanged implements executor.Keeper.
func (x *Executor) Unchanged(ctx context.Context, p, kept executor.Program) (same bool, err error) {
	err = x.read(ctx, "unchanged", func() error {
		h := x.h
		if !h.Images[kept.Image] {
			return h.checkStart(h.program(kept))
		}
		same = h.Images[p.Image] && h.program(p).is(h.program(kept))
		return nil
	})
	return same, err
}

// DiscardKept implements executor.Keeper.
func (x *Executor) DiscardKept(ctx context.Context, except ...executor.Program) error {
	return x.read(ctx, "discard-kept", func() error {
		for _, p := range without(x.h.copies, func(p executor.Program) bool { return slices.Contains(except, p) }) {
			if x.h.Images[p.Image] = false; p.Image == x.h.Program.Image {
				x.p.w.Failf(WrongResult, "%s has removed the program of %s", x.p, x.h.Name)
			}
		}
		return nil
	})
}
