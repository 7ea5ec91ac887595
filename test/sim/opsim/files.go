package opsim

import (
	"encoding/json"
	"os"
	"path"
	"syscall"
	"time"

	"theseus/internal/ops/run/journal"
	"theseus/internal/storage/vfs"
)

// FS implements [inventory.World]. It is the operator's disk, until the process is killed. A kill loses
// nothing that was written; package journal has its own tests of power loss.
func (p *Process) FS() vfs.FS { return files{FS: p.Operator.disk, p: p} }

type files struct {
	vfs.FS
	p *Process
}

// change runs f unless the process was killed.
func (p *Process) change(f func() error) error {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if p.ended {
		return errKilled
	}
	return f()
}

func (fs files) OpenFile(name string, flag int, perm os.FileMode) (opened vfs.File, err error) {
	err = fs.p.change(func() error {
		inner, err := fs.FS.OpenFile(name, flag, perm)
		if err == nil {
			f := &file{File: inner, p: fs.p}
			opened, fs.p.files = f, append(fs.p.files, f)
		}
		return err
	})
	return opened, err
}

func (fs files) Rename(from, to string) error {
	return fs.p.change(func() error { return fs.FS.Rename(from, to) })
}

func (fs files) Link(from, to string) error {
	return fs.p.change(func() error { return fs.FS.Link(from, to) })
}

func (fs files) Remove(name string) error {
	return fs.p.change(func() error { return fs.FS.Remove(name) })
}

func (fs files) RemoveAll(name string) error {
	return fs.p.change(func() error { return fs.FS.RemoveAll(name) })
}

func (fs files) Lock(f vfs.File) error { return fs.FS.Lock(f.(*file).File) }

func (files) SyncDir(string) error { return nil }

// file is an open file. The exit of its process closes it.
type file struct {
	vfs.File
	p        *Process
	reserved int64
}

func (*file) Sync() error     { return nil }
func (*file) Datasync() error { return nil }

func (f *file) Preallocate(size int64) error {
	return f.p.change(func() error {
		if f.p.Operator.DiskFull {
			f.p.outOfSpace = true
			return syscall.ENOSPC
		}
		f.reserved = size
		return nil
	})
}

func (f *file) Write(data []byte) (n int, err error) {
	err = f.p.change(func() (err error) {
		if f.p.Operator.DiskFull {
			return syscall.ENOSPC
		}
		n, err = f.File.Write(data)
		return err
	})
	return n, err
}

func (f *file) WriteAt(data []byte, at int64) (n int, err error) {
	err = f.p.change(func() (err error) {
		if f.p.Operator.DiskFull && at+int64(len(data)) > f.reserved {
			f.p.outOfSpace = true
			return syscall.ENOSPC
		}
		if n, err = f.File.WriteAt(data, at); err == nil && path.Base(f.Name()) == "journal.jsonl" {
			f.p.recorded(data)
		}
		return err
	})
	return n, err
}

// ending is the value of the record that ends a run (docs/format/journal.md).
type ending string

const endDone ending = "done"

// recorded notes a line of the journal. A step begins when the one before it has ended, because the
// runner checks its preconditions before it records the intent.
func (p *Process) recorded(line []byte) {
	var r struct {
		Kind journal.Kind
		Step string
		Text string
	}
	if err := json.Unmarshal(line, &r); err != nil {
		p.w.Failf(WrongResult, "%s wrote a journal line that is not JSON: %v", p, err)
	}
	p.journaled = true
	kind := AtRecord
	switch r.Kind {
	case journal.Begin:
		p.planned, p.ending = true, ""
		p.downAtPlan = without(p.w.Hosts, func(h *Host) bool { return h.upSince(p.startedAt) })
	case journal.Resume:
		p.readPlan()
	case journal.Intent:
		p.intents = append(p.intents, r.Step)
	case journal.Done:
		kind = BetweenSteps
	case journal.End:
		p.ending = ending(r.Text)
	}
	if r.Kind == journal.Done || r.Kind == journal.Failed || r.Kind == journal.Resume || r.Kind == journal.Begin {
		p.stepBegan = time.Now()
	}
	p.w.pass(Point{Kind: kind, Name: string(r.Kind) + " " + r.Step, Process: p})
}
