package opsim

import (
	"context"
	"strconv"

	"theseus/internal/ops/host/executor"
)

// exitCounts tell a crash from a reboot.
type exitCounts struct {
	boots    int
	restarts int // by the supervisor
}

// BootID implements [executor.BootTeller].
func (x *Executor) BootID(ctx context.Context) (id string, err error) {
	err = x.read(ctx, "boot", func() error {
		id = strconv.Itoa(x.h.exits.boots)
		return nil
	})
	return id, err
}

// Exits implements [executor.ExitRecorder].
func (x *Executor) Exits(ctx context.Context, _ int) (e executor.Exits, err error) {
	err = x.read(ctx, "logs", func() error {
		e = executor.Exits{Restarts: x.h.exits.restarts, Log: []string{x.h.lastExit}}
		return nil
	})
	return e, err
}
