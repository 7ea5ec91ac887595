package opsim

import (
	"context"

	"theseus/internal/ops/host"
	"theseus/internal/ops/run/clusterlock"
)

type lockSlot struct{ *Executor }

// LockSlot implements [clusterlock.World].
func (p *Process) LockSlot(spec host.Spec) clusterlock.Slot {
	if spec.Pod != "" {
		_, slot, _ := p.openPod(spec) // the model's pods have valid names
		return slot
	}
	return lockSlot{&Executor{p: p, h: p.w.hostOf(spec)}}
}

func (s lockSlot) Swap(ctx context.Context, old, next string) (held string, err error) {
	err = s.read(ctx, "lock", func() error {
		if s.h.lock == old {
			s.h.lock = next
		}
		held = s.h.lock
		return nil
	})
	return held, err
}
