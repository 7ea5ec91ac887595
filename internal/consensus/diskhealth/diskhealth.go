// Package diskhealth tracks whether a member's storage has stalled or is almost full. It feeds the
// node's fault handling, and reports the result in metrics, logs and readiness checks.
package diskhealth

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"theseus/api"
	"theseus/internal/shared/meter"
	"theseus/internal/shared/wait"
	"theseus/internal/storage/stall"
	"theseus/internal/storage/vfs"
	"theseus/node"
	"theseus/state"
)

const (
	// lowSpaceBytes is the free space below which a member prefers not to lead.
	lowSpaceBytes = 16 << 20
	spaceEvery    = 500 * time.Millisecond
)

// Monitor is the state of a member's storage. Any goroutine may use it.
type Monitor struct {
	Apply      stall.Meter // marked by the apply loop
	Installing atomic.Bool // true while a received snapshot is installed

	log      *zap.Logger
	lowSpace atomic.Bool
	stalled  atomic.Pointer[stall.Condition] // nil while the storage works
}

// New returns a monitor of storage that works.
func New(log *zap.Logger) *Monitor { return &Monitor{log: log} }

// StallError describes a stall, and is nil if there is none.
func (d *Monitor) StallError() error {
	c := d.stalled.Load()
	if c == nil {
		return nil
	}
	what := map[stall.Cause]string{stall.Log: "a WAL write", stall.Flush: "a database commit", stall.Apply: "applying an entry"}
	return fmt.Errorf("%w: %s does not finish", api.ErrDiskStalled, what[c.Stalled])
}

// Health connects the node's fault handling to the monitor, and registers its metrics. fenced returns
// an error while the member is being repaired. The caller sets OnChange.
func (d *Monitor) Health(st *state.State, fenced func() error, b meter.Set) node.Health {
	b.GaugeFunc("theseus_server_disk_stalled", "1 while a WAL write, a database commit or the apply of an entry is stuck on this member.",
		func() float64 { return meter.Truth(d.stalled.Load() != nil) })
	b.GaugeFunc("theseus_server_disk_space_low", "1 while the disk of the data directory or the WAL has less than 16 MiB free.",
		func() float64 { return meter.Truth(d.lowSpace.Load()) })
	vec := b.Counters("theseus_server_disk_handovers_total", "Leadership transfers that this member began because of its storage.", "cause")
	handovers := map[stall.Cause]prometheus.Counter{}
	for _, c := range []stall.Cause{stall.Log, stall.SlowLog, stall.Flush, stall.Apply, stall.LowSpace, stall.NoQuorum} {
		handovers[c] = vec.WithLabelValues(string(c))
	}
	return node.Health{
		Sample: func() stall.Sample {
			return stall.Sample{
				Apply: d.Apply.Read(), Flush: st.Now().Backend.Flushing(),
				LowSpace: d.lowSpace.Load(), Restoring: d.Installing.Load() || fenced() != nil,
			}
		},
		OnCondition: d.changed,
		OnHandover:  func(why stall.Cause) { handovers[why].Inc() },
	}
}

func (d *Monitor) changed(c stall.Condition) {
	if c.Stalled == stall.None {
		d.stalled.Store(nil)
		d.log.Info("disk has recovered")
		return
	}
	d.stalled.Store(&c)
	d.log.Warn("disk is stalled; this member is not ready until it recovers", zap.String("cause", string(c.Stalled)))
}

// WatchSpace polls the free space at the paths until ctx ends. It needs its own goroutine because
// statfs can hang with the disk.
func (d *Monitor) WatchSpace(ctx context.Context, paths ...string) {
	for range wait.Every(ctx, spaceEvery, nil) {
		low := ""
		for _, dir := range paths {
			if free, err := vfs.Free(dir); err == nil && free < lowSpaceBytes {
				low = dir
			}
		}
		if was := d.lowSpace.Swap(low != ""); !was && low != "" {
			d.log.Warn("disk is almost full; free some space, or this member will stop", zap.String("path", low))
		}
	}
}
