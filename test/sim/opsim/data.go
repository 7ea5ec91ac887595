package opsim

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/host/hostshell"
)

// missingTools is what a host with LacksTool lacks.
var missingTools = hostshell.MissingTools{"tar"}

// dataDir is a member's data directory as a process sees it. Each operation is atomic; package hostdata
// has its own tests of interrupted ones.
type dataDir struct {
	*Executor
	settings hostdata.Settings
}

// OpenData implements [hostdata.Opener].
func (x *Executor) OpenData(ctx context.Context) (hostdata.Dir, error) {
	return openData(ctx, x, x)
}

// openData returns the directory that the definition of member names, on the host of x.
func openData(ctx context.Context, member executor.Executor, x *Executor) (hostdata.Dir, error) {
	definition, err := member.Definition(ctx)
	if err != nil {
		return nil, err
	}
	settings, err := hostdata.SettingsOf(ctx, definition)
	if err != nil {
		return nil, err
	}
	return &dataDir{Executor: x, settings: settings}, nil
}

func (d *dataDir) Settings() hostdata.Settings { return d.settings }

func (d *dataDir) Aside(label string) hostdata.Reader {
	aside := *d
	aside.settings.DataDir = d.AsidePath(label)
	return &aside
}

func (d *dataDir) AsidePath(label string) string {
	return d.settings.DataDir + "/.theseus-aside-" + label
}

func (d *dataDir) stagePath(label string) string {
	return d.settings.DataDir + "/.theseus-stage-" + label
}

func (d *dataDir) data() *Data { return d.h.Dirs[d.settings.DataDir] }

// fingerprint changes whenever a member writes to the directory, which every start does.
func (d *dataDir) fingerprint() hostdata.Fingerprint {
	data := d.data()
	if data == nil {
		return "empty"
	}
	text := fmt.Sprint(data.ClusterID, data.MemberID, data.Term, data.opened)
	if data.Last != nil {
		text += fmt.Sprint(" ", data.Last.Index)
	}
	return hostdata.Fingerprint(text)
}

func (d *dataDir) Usage(ctx context.Context) (u hostdata.Usage, err error) {
	err = d.read(ctx, "usage", func() error {
		if d.h.DataDenied {
			return hostshell.ErrDenied
		}
		u.Fingerprint = d.fingerprint()
		u.Place = hostdata.Place{FileSystem: d.h.Name, ID: d.h.Name + d.settings.DataDir, Free: d.h.Free, FreeKnown: true}
		if u.WAL = u.Place; d.data() != nil {
			u.Exists, u.HasWAL, u.Bytes, u.WALBytes = true, true, 2*dbBytes, dbBytes
		}
		if other := d.h.SharesWAL; other != nil {
			u.Exists, u.HasWAL, u.WAL.ID = true, true, other.Name+other.Flag("data-dir")
		}
		if data := d.data(); data != nil && data.Last != nil { // it rises with each start and each entry
			u.Written = time.Unix(int64(data.opened)<<20+int64(data.Last.Index), 0)
		}
		u.Idle = d.data() != nil && !d.inUse()
		if d.h.LacksTool {
			u.Missing = missingTools
		}
		if d.h.SeparateWAL > 0 {
			u.WAL.FileSystem, u.WALBytes = "wal", d.h.SeparateWAL
		}
		return nil
	})
	return u, err
}

// active takes the word of a pod's executor, as package hostdata does.
func (d *dataDir) active() bool {
	if d.pod != nil {
		return d.podActive || d.inUse()
	}
	return d.h.Active()
}

func (d *dataDir) inUse() bool {
	return d.h.Server != nil && d.data() != nil && d.h.Server.Data == d.data()
}

func (d *dataDir) Unused(ctx context.Context) error {
	return d.read(ctx, "unused", func() error {
		if other := d.h.SharesWAL; d.inUse() || (other != nil && other.Server != nil) {
			return hostdata.ErrRunning
		}
		return nil
	})
}

func (d *dataDir) Fetch(ctx context.Context, local string) error { return d.fetch(ctx, local, false) }

func (d *dataDir) FetchLive(ctx context.Context, local string) error {
	return d.fetch(ctx, local, true)
}

func (d *dataDir) fetch(ctx context.Context, local string, live bool) error {
	return d.read(ctx, "fetch", func() error {
		o := d.p.Operator
		switch {
		case o.Copies[local] != nil:
			return nil
		case d.h.LacksTool:
			return missingTools
		case !live && d.active():
			return hostdata.ErrRunning
		case d.data() == nil:
			return hostdata.ErrNoData
		case o.DiskFull:
			return syscall.ENOSPC
		}
		o.Copies[local] = new(*d.data())
		return nil
	})
}

func (d *dataDir) Progress(ctx context.Context, label string) (p hostdata.Progress, err error) {
	err = d.read(ctx, "progress", func() error {
		p = d.h.progress[d.AsidePath(label)]
		p.Copied = p.Copied && d.copied(label)
		return nil
	})
	return p, err
}

// change runs f with the progress of a label, and stores that if f succeeds.
func (d *dataDir) change(ctx context.Context, method, label string, f func(*hostdata.Progress) error) error {
	return d.act(ctx, method, func() error {
		p := d.h.progress[d.AsidePath(label)]
		err := f(&p)
		if err == nil {
			d.h.progress[d.AsidePath(label)] = p
		}
		return err
	})
}

func (d *dataDir) Stage(ctx context.Context, label, local string) error {
	return d.change(ctx, "upload", label, func(p *hostdata.Progress) error {
		data := d.p.Operator.Copies[local]
		switch {
		case p.Activated:
			return nil
		case d.h.LacksTool:
			return missingTools
		case data == nil:
			return d.p.unmodelled("an upload of " + local + ", which is not among the operator's copies")
		case d.h.Free == 0:
			return fmt.Errorf("upload to %s: %w", d.settings.DataDir, syscall.ENOSPC)
		}
		d.h.Dirs[d.stagePath(label)], p.Staged = new(*data), true
		return nil
	})
}

func (d *dataDir) Discard(ctx context.Context, label string) error {
	return d.change(ctx, "discard", label, func(p *hostdata.Progress) error {
		delete(d.h.Dirs, d.stagePath(label))
		p.Staged = p.Activated
		return nil
	})
}

// unchanged is the condition of a swap.
func (d *dataDir) unchanged(examined hostdata.Fingerprint) error {
	switch {
	case d.active():
		return hostdata.ErrRunning
	case examined != d.fingerprint():
		return hostdata.ErrChanged
	}
	return nil
}

// move replaces the directory to with the directory from, which need not exist.
func (d *dataDir) move(from, to string) {
	delete(d.h.Dirs, to)
	if data := d.h.Dirs[from]; data != nil {
		d.h.Dirs[to] = data
	}
	delete(d.h.Dirs, from)
}

func (d *dataDir) moveAside(label string, p *hostdata.Progress, examined hostdata.Fingerprint) error {
	if p.MovedAside {
		return nil
	}
	if err := d.unchanged(examined); err != nil {
		return err
	}
	d.move(d.settings.DataDir, d.AsidePath(label))
	p.Begun, p.MovedAside = true, true
	return nil
}

func (d *dataDir) MoveAside(ctx context.Context, label string, examined hostdata.Fingerprint) error {
	return d.change(ctx, "move-aside", label, func(p *hostdata.Progress) error { return d.moveAside(label, p, examined) })
}

// copied reports whether the directory that was set aside under label equals the member's.
func (d *dataDir) copied(label string) bool {
	aside := *d
	aside.settings.DataDir = d.AsidePath(label)
	return aside.data() != nil && aside.fingerprint() == d.fingerprint()
}

func (d *dataDir) CopyAside(ctx context.Context, label string, examined hostdata.Fingerprint) error {
	return d.change(ctx, "copy-aside", label, func(p *hostdata.Progress) error {
		if err := d.unchanged(examined); err != nil || d.copied(label) {
			return err
		}
		switch {
		case d.data() == nil:
			return hostdata.ErrNoData
		case d.h.Free == 0:
			return fmt.Errorf("copy %s: %w", d.settings.DataDir, syscall.ENOSPC)
		}
		if earlier := d.h.Dirs[d.AsidePath(label)]; earlier != nil {
			d.move(d.AsidePath(label), fmt.Sprint(d.AsidePath(label), ".", len(d.h.Dirs)))
		}
		d.h.Dirs[d.AsidePath(label)], p.Copied = new(*d.data()), true
		return nil
	})
}

func (d *dataDir) Activate(ctx context.Context, label string, examined hostdata.Fingerprint) error {
	return d.change(ctx, "activate", label, func(p *hostdata.Progress) error {
		switch {
		case p.Activated:
			return nil
		case !p.Staged:
			return hostdata.ErrNotStaged
		case p.MovedAside && d.data() != nil:
			return hostdata.ErrChanged
		}
		if err := d.moveAside(label, p, examined); err != nil {
			return err
		}
		d.move(d.stagePath(label), d.settings.DataDir)
		p.Activated, d.h.installed = true, d.settings.DataDir
		return nil
	})
}

func (d *dataDir) Revert(ctx context.Context, label string, examined hostdata.Fingerprint) error {
	return d.change(ctx, "revert", label, func(p *hostdata.Progress) error {
		if p.Begun {
			if err := d.unchanged(examined); err != nil {
				return err
			}
			d.move(d.AsidePath(label), d.settings.DataDir)
		}
		delete(d.h.Dirs, d.stagePath(label))
		*p = hostdata.Progress{}
		return nil
	})
}
