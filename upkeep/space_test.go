package upkeep

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"theseus/backend"
	"theseus/machine"
)

// stored is a member that has a file and nothing else.
type stored struct {
	Member
	be *backend.Backend
}

func (m stored) Stored(fn func(*backend.Backend, *machine.Machine) error) error { return fn(m.be, nil) }

func TestReclaim(t *testing.T) { synctest.Test(t, reclaim) }

func reclaim(t *testing.T) {
	dir := t.TempDir()
	be, err := backend.Open(backend.Options{Path: filepath.Join(dir, "db"), NoSync: true, Manual: true})
	if err != nil {
		t.Fatal(err)
	}
	defer be.Close()
	for _, size := range []int{bloatBytes + 1<<20, 1} {
		be.Begin()
		be.Put("key", []byte("k"), make([]byte, size))
		be.End()
		be.FlushNow()
	}
	for _, tt := range []struct {
		keep, shrinks bool
		looks         time.Duration
	}{{true, false, 2 * bloatedLooks}, {false, false, bloatedLooks / 2}, {false, true, 2 * bloatedLooks}} {
		ctx, cancel := context.WithTimeout(t.Context(), tt.looks*time.Second)
		NewMaintenance(stored{be: be}, MaintenanceOptions{Dir: dir, KeepFreePages: tt.keep, Log: zap.NewNop()}).Reclaim(ctx)
		if cancel(); (be.Size() < bloatBytes) != tt.shrinks {
			t.Errorf("%+v: the file has %d bytes", tt, be.Size())
		}
	}
}
