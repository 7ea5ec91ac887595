package maintenance

import (
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"theseus/internal/storage/backend"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/short"
)

func TestRefills(t *testing.T) {
	for _, c := range []struct {
		name        string
		seconds     int
		rate, inUse int64
		want        bool
	}{
		{"steady writes", 100, 2, 800, true},
		{"a burst", 30, 20, 800, false},
		{"too few writes", 100, 1, 700, false},
		{"most data was deleted", 100, 20, 300, false},
	} {
		var g growth
		for range c.seconds {
			g.add(c.rate)
		}
		if got := g.refills(1400, c.inUse); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

func TestReclaimWaitsUntilSteadyWritesEnd(t *testing.T) { reclaimUnderSteadyWrites(t, 1<<40, false) }

func TestReclaimDoesNotWaitOnAFullDisk(t *testing.T) {
	reclaimUnderSteadyWrites(t, vfs.SpareBytes/2, true)
}

type fixedDisk int64

func (d fixedDisk) free(string) (int64, error) { return int64(d), nil }

func reclaimUnderSteadyWrites(t *testing.T, freeBytes int64, shrinks bool) {
	short.SkipSlow(t)
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		be, err := backend.Open(backend.Options{Path: filepath.Join(dir, "db"), NoSync: true, Manual: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = be.Close() })
		s := NewMaintenance(over(t, be), MaintenanceOptions{Dir: dir, Log: zap.NewNop()})
		s.disk = fixedDisk(freeBytes)
		go s.Reclaim(t.Context())
		const perSecond = 16 // values, which make a MiB
		write := func(second, size int) {
			for i := range perSecond {
				put(be, fmt.Sprintf("v%05d", second*perSecond+i), size)
			}
			be.FlushNow()
		}
		steadily := func(from, to int) {
			for second := from; second < to; second++ {
				synctest.Wait()
				write(second, 1<<20/perSecond)
				time.Sleep(time.Second)
			}
		}
		steadily(0, 180)
		for second := range 90 {
			write(second, 0)
		}
		before := be.Size()
		if steadily(180, 180+bloatedLooks+5); (be.Size() < before) != shrinks {
			t.Errorf("the file went from %d to %d bytes under steady writes", before, be.Size())
		}
		if time.Sleep(2 * time.Minute); bloated(be.Size(), be.SizeInUse()) {
			t.Errorf("the idle file still has %d bytes", be.Size())
		}
	})
}
