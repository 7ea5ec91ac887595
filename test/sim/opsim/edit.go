package opsim

import (
	"context"
	"fmt"
	"syscall"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
)

// PlanEdit implements [executor.Executor].
func (x *Executor) PlanEdit(ctx context.Context, changes []setting.Change) (*executor.Edit, error) {
	d, err := x.Definition(ctx)
	if err != nil {
		return nil, err
	}
	e := &executor.Edit{Edits: setting.Read(d.Args, nil).Edits(changes), Result: d, Places: map[string]string{}}
	e.Result.Args = e.Edits.Args(d.Args)
	for _, one := range e.Edits {
		e.Places[one.Flag] = "container " + x.h.Name
	}
	e.Check = func(ctx context.Context) error {
		return x.read(ctx, "check-edit", func() error {
			edited := *x.h
			edited.Args = e.Result.Args
			return edited.checkStart(x.h.Program)
		})
	}
	e.Apply = func(ctx context.Context) error {
		return x.act(ctx, "edit", func() error {
			switch h := x.h; {
			case h.Server != nil:
				return executor.ErrStillRunning
			case h.Free == 0:
				return fmt.Errorf("write the definition: %w", syscall.ENOSPC)
			default: // a fault since PlanEdit must stay until its repair
				h.Args = e.Edits.Args(h.Args)
			}
			return nil
		})
	}
	return e, nil
}
