package opsim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// sshTimeout is how long a host may be silent before a call to it fails.
const sshTimeout = 10 * time.Second

// Executor is a process's connection to a host.
type Executor struct {
	p *Process
	h *Host

	pod       executor.Repair // if set, calls reach the host through its helper pod
	podActive bool            // by the definition that pod has last read
}

// Host implements [inventory.World].
func (p *Process) Host(spec host.Spec) (executor.Executor, error) {
	h := p.w.hostOf(spec)
	if h == nil {
		return nil, fmt.Errorf("no host is named %q", spec.Container)
	}
	if spec.Pod != "" {
		x, _, err := p.openPod(spec)
		return x, err
	}
	return &Executor{p: p, h: h}, nil
}

// read runs f, which changes nothing that an invariant depends on, once the host responds.
func (x *Executor) read(ctx context.Context, method string, f func() error) error {
	return x.do(ctx, call{method: method}, f)
}

// act is read for a change.
func (x *Executor) act(ctx context.Context, method string, f func() error) error {
	return x.do(ctx, call{method: method, acts: true}, f)
}

var errNoSSH = errors.New("connect to the host: i/o timeout")

func (x *Executor) do(ctx context.Context, c call, f func() error) error {
	if x.pod != nil {
		if err := x.reachVolume(ctx, c); err != nil {
			return err
		}
	}
	c.target, c.timeout, c.patience = x.h.Name, errNoSSH, sshTimeout
	return x.p.do(ctx, c, func() error {
		if x.h.cutOff() {
			return errWait
		}
		return f()
	})
}

// Inspect implements [executor.Executor].
func (x *Executor) Inspect(ctx context.Context) (st executor.State, err error) {
	err = x.read(ctx, "inspect", func() error {
		h := x.h
		st = executor.State{
			Program: executor.Program{Image: h.Program.Image}, Args: slices.Clone(h.Args),
			DataDir: h.Flag("data-dir"), Free: h.Free, Detail: h.lastExit,
		}
		if s := h.Server; s != nil {
			st.Running, st.ID, st.Detail = true, fmt.Sprint(h.starts), "running"
			st.Program.Image, st.Args, st.DataDir = s.Program.Image, slices.Clone(s.Args), flagIn(s.Args, "data-dir")
		}
		return nil
	})
	return st, err
}

// Definition implements [executor.Executor].
func (x *Executor) Definition(ctx context.Context) (d executor.Definition, err error) {
	err = x.read(ctx, "definition", func() error {
		d = executor.Definition{
			Args: slices.Clone(x.h.Args), Active: x.h.Active(),
			HostPath: func(_ context.Context, name string) (string, error) { return name, nil },
			ReadFile: func(context.Context, string) ([]byte, error) { return nil, fs.ErrNotExist },
		}
		return nil
	})
	return d, err
}

// CheckStart implements [executor.Executor].
func (x *Executor) CheckStart(ctx context.Context, p executor.Program) error {
	return x.read(ctx, "check-start", func() error {
		edited := *x.h
		edited.Args = setting.Read(x.h.Args, nil).Edits(executor.Assumed(ctx)).Args(x.h.Args)
		if p == (executor.Program{}) {
			return edited.checkStart(x.h.Program)
		}
		return edited.checkStart(x.h.program(p))
	})
}

// Stage implements [executor.Executor].
func (x *Executor) Stage(ctx context.Context, p executor.Program) (text string, err error) {
	err = x.read(ctx, "stage", func() error {
		known := x.h.program(p)
		switch {
		case !x.h.Images[p.Image]:
			return x.h.checkStart(known)
		case x.h.Free == 0:
			return fmt.Errorf("write a trial definition: %w", syscall.ENOSPC)
		}
		text = known.printed()
		return nil
	})
	return text, err
}

// DefinedVersion implements [executor.Executor].
func (x *Executor) DefinedVersion(ctx context.Context) (text string, err error) {
	err = x.read(ctx, "version", func() error {
		if !x.h.Images[x.h.Program.Image] {
			return x.h.checkStart(x.h.Program)
		}
		if x.h.Opaque {
			return launch.ErrOpaque
		}
		text = x.h.Program.printed()
		return nil
	})
	return text, err
}

// printed returns the output of --version.
func (p Program) printed() (text string) {
	if p.Theseus != "" {
		text = "theseus Version: " + p.Theseus + "\n"
	}
	return text + "etcd Version: " + p.Version.String()
}

// Runs implements [executor.Executor].
func (x *Executor) Runs(ctx context.Context, p executor.Program) bool {
	runs := true
	_ = x.read(ctx, "runs", func() error { // what cannot be told is taken to be so
		runs = x.h.Server == nil || x.h.Server.Program == x.h.program(p)
		return nil
	})
	return runs
}

// Stop implements [executor.Executor].
func (x *Executor) Stop(ctx context.Context) error {
	return x.act(ctx, "stop", func() error {
		x.p.noteStop(x.h)
		x.h.Stop()
		return nil
	})
}

// noteStop makes p answer for the member that it is about to stop.
func (p *Process) noteStop(h *Host) {
	putBack := h.revived && p.Args[1] == "abandon"
	if s := h.Server; s != nil && s.Data != nil && !putBack {
		h.stopped = &blame{p, p.stepBegan}
		h.cameUpLate = h.downAt.Before(p.stepBegan) && s.started == nil && s.listeningAt.After(p.stepBegan)
		if s.leads() && !h.ClientBlocked && h.stopped.couldSee(h) && s.crownedAt.Before(p.stepBegan) {
			h.hiddenFork = nil
		}
	}
}

// Swap implements [executor.Executor].
func (x *Executor) Swap(ctx context.Context, p executor.Program) error {
	return x.act(ctx, "swap", func() error {
		h, old := x.h, x.h.Program
		switch {
		case h.Server != nil:
			return executor.ErrStillRunning
		case p.Image == old.Image:
			return nil
		case !h.Images[p.Image]:
			return h.checkStart(x.h.program(p))
		case h.Free == 0:
			return fmt.Errorf("write the definition: %w", syscall.ENOSPC)
		case h.Kept == nil:
			h.Kept = &old
		}
		h.Program = x.h.program(p)
		return nil
	})
}

// Start implements [executor.Executor].
func (x *Executor) Start(ctx context.Context) error {
	return x.act(ctx, "start", func() error { return x.h.startFor(&blame{x.p, x.p.stepBegan}) })
}

// startFor is Start for a step of a command, which may be nil.
func (h *Host) startFor(step *blame) error {
	running := h.Server != nil
	err := h.Start()
	if err == nil && !running && step != nil {
		h.revived = h.revived || h.stopped == nil
		h.Server.started = step
	}
	return err
}

// Logs implements [executor.Executor].
func (x *Executor) Logs(ctx context.Context, _ int) (lines []string, err error) {
	err = x.read(ctx, "logs", func() error {
		lines = []string{x.h.lastExit}
		return nil
	})
	return lines, err
}

// Finish implements [executor.Executor].
func (x *Executor) Finish(ctx context.Context) error {
	return x.act(ctx, "finish", func() error {
		x.h.Kept = nil
		return nil
	})
}

// Close implements [executor.Executor].
func (x *Executor) Close() error { return nil }

// HasShell implements [inventory.World]. The modelled hosts can be reached only through their executors.
func (*Process) HasShell(host.Spec) bool { return false }

// KeepRecord implements [executor.RecordKeeper].
func (x *Executor) KeepRecord(ctx context.Context, name, text string) error {
	return x.read(ctx, "keep-record", func() error {
		if x.h.Free == 0 && text != "" {
			return fmt.Errorf("write %s: %w", name, syscall.ENOSPC)
		}
		x.h.records[name] = text
		return nil
	})
}

// Record implements [executor.RecordKeeper].
func (x *Executor) Record(ctx context.Context, name string) (text string, err error) {
	err = x.read(ctx, "record", func() error {
		text = x.h.records[name]
		return nil
	})
	return text, err
}
