package maintenance

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"theseus/internal/statemachine/machine"
	"theseus/internal/statemachine/mvcc"
	"theseus/internal/storage/backend"
	"theseus/test/harness/short"
)

func TestPauseOfACompaction(t *testing.T) {
	const ms = time.Millisecond
	now := time.Now()
	for _, tt := range []struct{ step, busy, want time.Duration }{
		{ms / 10, 0, 10 * ms},
		{ms / 10, 9 * time.Second, 10 * ms},
		{ms / 10, 10 * time.Second, 5 * ms},
		{ms, 20 * time.Second, 3 * ms}, // the foreground keeps three quarters
		{ms / 10, 1000 * time.Hour, 3 * ms / 10},
		{time.Second, time.Hour, 10 * ms}, // a disk that is slow sets the pace itself
	} {
		p := pace{begun: now.Add(-tt.busy), rested: now.Add(-tt.step)}
		if got := p.pause(now, 0, 1000); got != tt.want {
			t.Errorf("%+v: %s", tt, got)
		}
	}
	p := pace{begun: now, rested: now, superseded: -1}
	for _, tt := range []struct{ superseded, unpaused int64 }{{5000, 0}, {5100, 0}, {5500, 4}, {99_000, stepsPerBatch}, {7, 0}} {
		var n int64
		for ; p.pause(now, tt.superseded, 1000) == 0; n++ {
		}
		if n != tt.unpaused {
			t.Errorf("%+v: %d steps without a pause", tt, n)
		}
	}
}

func (m stored) Writing(fn func(*machine.Machine) error) error { return fn(m.m) }

// TestCompactionsThatComeOften: in a large store those that wait are done as one, but for the hashes that all members take.
func TestCompactionsThatComeOften(t *testing.T) {
	short.SkipSlow(t)
	for _, ballast := range []int{1, bloatBytes} {
		synctest.Test(t, func(t *testing.T) {
			be, err := backend.Open(backend.Options{Path: filepath.Join(t.TempDir(), "db"), NoSync: true})
			if err != nil {
				t.Fatal(err)
			}
			defer be.Close()
			put(be, "ballast", ballast)
			m := over(t, be)
			kv, rev := m.m.KV(), int64(0)
			var want []int64
			for i := range 60 {
				be.Begin()
				w := kv.Begin()
				_, rev = w.Put(fmt.Append(nil, i%3), nil, 0)
				w.End()
				if err = kv.Compact(rev); ballast == 1 || mvcc.Pinned(rev) {
					want = append(want, rev)
				}
				if be.End(); err != nil {
					t.Fatal(err)
				}
			}
			if err := be.Flush(); err != nil {
				t.Fatal(err)
			}
			begun := time.Now()
			NewCompaction(m, CompactionOptions{Batch: 1000, Log: zap.NewNop()}).compactAll(context.Background())
			var got []int64
			for _, h := range kv.CompactHashes() {
				if got = append(got, h.HashRevision); h.CompactRevision != h.HashRevision-1 {
					t.Errorf("%+v cannot be compared with that of another member", h)
				}
			}
			if want = want[max(0, len(want)-10):]; len(want) == 0 || !slices.Equal(got, want) {
				t.Errorf("%d bytes: hashes of %v, want %v", ballast, got, want)
			}
			if _, finished := kv.Compacting(); finished != rev || kv.Removed() != 57 {
				t.Errorf("%d bytes: %d records are removed, up to revision %d", ballast, kv.Removed(), finished)
			}
			if steps := int(time.Since(begun)/firstPause) + 1; ballast > 1 && steps > 2*len(want)+1 {
				t.Errorf("it took %d steps", steps)
			}
		})
	}
}
