package maintenance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"theseus/internal/statemachine/machine"
	"theseus/internal/storage/backend"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/short"
)

// stored is a member that has a file, its machine, and nothing else.
type stored struct {
	Member
	be *backend.Backend
	m  *machine.Machine
}

func over(t *testing.T, be *backend.Backend) stored {
	m, err := machine.Open(machine.Options{Backend: be})
	if err != nil {
		t.Fatal(err)
	}
	return stored{be: be, m: m}
}

func (m stored) Stored(fn func(*backend.Backend, *machine.Machine) error) error { return fn(m.be, m.m) }

func TestReclaim(t *testing.T) { synctest.Test(t, reclaim) }

func put(be *backend.Backend, key string, size int) {
	be.Begin()
	defer be.End()
	be.Put("ballast", []byte(key), make([]byte, size))
}

func bloatedFile(t *testing.T) (_ *backend.Backend, dir string) {
	dir = t.TempDir()
	return bloatedOn(t, dir, vfs.OS), dir
}

func bloatedOn(t *testing.T, dir string, disk vfs.FS) *backend.Backend {
	be, err := backend.Open(backend.Options{FS: disk, Path: filepath.Join(dir, "db"), NoSync: true, Manual: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = be.Close() })
	for _, size := range []int{bloatBytes + 3*busyBytes, 1} {
		put(be, "k", size)
		be.FlushNow()
	}
	return be
}

func reclaim(t *testing.T) {
	be, dir := bloatedFile(t)
	for _, tt := range []struct {
		keep, shrinks bool
		looks         time.Duration
	}{{true, false, 2 * bloatedLooks}, {false, false, bloatedLooks / 2}, {false, true, 2 * bloatedLooks}} {
		ctx, cancel := context.WithTimeout(t.Context(), tt.looks*time.Second)
		NewMaintenance(over(t, be), MaintenanceOptions{Dir: dir, KeepFreePages: tt.keep, Log: zap.NewNop()}).Reclaim(ctx)
		if cancel(); (be.Size() < bloatBytes) != tt.shrinks {
			t.Errorf("%+v: the file has %d bytes", tt, be.Size())
		}
	}
}

// TestReclaimUnderLoad: much comes and goes all the time, and the file stays the same one.
func TestReclaimUnderLoad(t *testing.T) {
	short.SkipSlow(t)
	synctest.Test(t, func(t *testing.T) {
		be, dir := bloatedFile(t)
		before, _ := os.Stat(filepath.Join(dir, "db"))
		go NewMaintenance(over(t, be), MaintenanceOptions{Dir: dir, Log: zap.NewNop()}).Reclaim(t.Context())
		for i := range 2 * bloatedLooks {
			put(be, "k", i%2*2*busyBytes)
			be.FlushNow()
			time.Sleep(time.Second + time.Millisecond)
			synctest.Wait()
		}
		if after, err := os.Stat(filepath.Join(dir, "db")); err != nil || !os.SameFile(before, after) || after.Size() > bloatBytes {
			t.Errorf("the file has %d bytes, or is a copy (%v)", be.Size(), err)
		}
	})
}

func TestReclaimLeavesWhatClientsFill(t *testing.T) {
	short.SkipSlow(t)
	synctest.Test(t, func(t *testing.T) {
		be, dir := bloatedFile(t)
		put(be, "k", 3*bloatBytes)
		be.FlushNow()
		put(be, "k", 1)
		be.FlushNow()
		before := be.Size()
		go NewMaintenance(over(t, be), MaintenanceOptions{Dir: dir, Log: zap.NewNop()}).Reclaim(t.Context())
		for i := range bloatedLooks + 2 {
			put(be, fmt.Sprintf("v%02d", i), busyBytes+1<<20)
			be.FlushNow()
			time.Sleep(time.Second + time.Millisecond)
			synctest.Wait()
		}
		if be.Size() < before {
			t.Errorf("the file went from %d to %d bytes while it was filled", before, be.Size())
		}
	})
}

// TestReclaimCopiesWhatCannotMove: values at the end are larger than all that is free in a row.
func TestReclaimCopiesWhatCannotMove(t *testing.T) {
	short.SkipSlow(t)
	synctest.Test(t, func(t *testing.T) {
		be, dir := bloatedFile(t)
		for i := range 108 {
			put(be, fmt.Sprintf("v%03d", i), (1+i/100*9)<<20)
			be.FlushNow()
		}
		for i := range 100 {
			if i%5 != 0 {
				put(be, fmt.Sprintf("v%03d", i), 0)
			}
		}
		s := NewMaintenance(over(t, be), MaintenanceOptions{Dir: dir, Log: zap.NewNop()})
		rest := s.resting(t.Context())
		err := s.rewrite(t.Context(), func(be *backend.Backend) error { put(be, "k", busyBytes); return rest(be) })
		if put(be, "k", 0); !errors.Is(err, errBusy) {
			t.Errorf("the copy went on while writes waited: %v", err)
		}
		be.FlushNow()
		before, _ := os.Stat(filepath.Join(dir, "db"))
		ctx, cancel := context.WithTimeout(t.Context(), 4*bloatedLooks*time.Second)
		defer cancel()
		s.Reclaim(ctx)
		if after, err := os.Stat(filepath.Join(dir, "db")); err != nil || os.SameFile(before, after) || bloated(after.Size(), be.SizeInUse()) {
			t.Errorf("the file has %d bytes, or is no copy (%v)", be.Size(), err)
		}
	})
}

// A compaction that hashes, or looks for its records, changes nothing in the file for a long time.
func TestReclaimWaitsForACompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		be, dir := bloatedFile(t)
		m := over(t, be)
		be.Begin()
		err := m.m.KV().Compact(1)
		be.End()
		ctx, cancel := context.WithTimeout(t.Context(), 2*bloatedLooks*time.Second)
		defer cancel()
		NewMaintenance(m, MaintenanceOptions{Dir: dir, Log: zap.NewNop()}).Reclaim(ctx)
		if err != nil || be.Size() < bloatBytes {
			t.Errorf("what is about to go was moved (%v)", err)
		}
		ctx, cancel = context.WithTimeout(t.Context(), 2*compactingLooks*bloatedLooks*time.Second)
		defer cancel()
		if NewMaintenance(m, MaintenanceOptions{Dir: dir, Log: zap.NewNop()}).Reclaim(ctx); be.Size() > bloatBytes {
			t.Error("a compaction without an end keeps the file large")
		}
	})
}

// TestRewriteWithoutRoomForACopy: a file that has outgrown its quota stops all writes until it is smaller.
func TestRewriteWithoutRoomForACopy(t *testing.T) {
	short.SkipSlow(t)
	var full atomic.Bool
	dir := t.TempDir()
	be := bloatedOn(t, dir, vfstest.NewFault(vfs.OS, func(op vfstest.Op, _ string) error {
		if op == vfstest.OpOpen && full.Load() {
			return syscall.ENOSPC
		}
		return nil
	}))
	full.Store(true)
	err := NewMaintenance(over(t, be), MaintenanceOptions{Dir: dir, Log: zap.NewNop()}).Rewrite(t.Context())
	if full.Store(false); !vfs.IsFull(err) || be.Size() >= bloatBytes {
		t.Errorf("the file has %d bytes after: %v", be.Size(), err)
	}
}
