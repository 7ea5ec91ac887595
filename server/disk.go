package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"theseus/api"
	"theseus/internal/meter"
	"theseus/internal/stall"
	"theseus/internal/vfs"
	"theseus/internal/wait"
	"theseus/node"
)

const (
	// lowSpaceBytes is the free space below which a member prefers not to lead.
	lowSpaceBytes = 16 << 20
	spaceEvery    = 500 * time.Millisecond
)

// diskHealth is the state of a member's storage. Any goroutine may use it.
type diskHealth struct {
	apply      stall.Meter
	lowSpace   atomic.Bool
	installing atomic.Bool                     // a received snapshot
	stalled    atomic.Pointer[stall.Condition] // nil while the storage works
}

// stallError describes a stall, and is nil if there is none.
func (d *diskHealth) stallError() error {
	c := d.stalled.Load()
	if c == nil {
		return nil
	}
	what := map[stall.Cause]string{stall.Log: "a WAL write", stall.Flush: "a database commit", stall.Apply: "applying an entry"}
	return fmt.Errorf("%w: %s does not finish", api.ErrDiskStalled, what[c.Stalled])
}

// health connects the node's fault handling to this member, and registers its metrics.
func (s *Server) health() node.Health {
	b := meter.Set{R: s.o.Registerer}
	b.GaugeFunc("theseus_server_disk_stalled", "1 while a WAL write, a database commit or the apply of an entry is stuck on this member.",
		func() float64 { return meter.Truth(s.disk.stalled.Load() != nil) })
	b.GaugeFunc("theseus_server_disk_space_low", "1 while the disk of the data directory or the WAL has less than 16 MiB free.",
		func() float64 { return meter.Truth(s.disk.lowSpace.Load()) })
	vec := b.Counters("theseus_server_disk_handovers_total", "Leadership transfers that this member began because of its storage.", "cause")
	handovers := map[stall.Cause]prometheus.Counter{}
	for _, c := range []stall.Cause{stall.Log, stall.SlowLog, stall.Flush, stall.Apply, stall.LowSpace, stall.NoQuorum} {
		handovers[c] = vec.WithLabelValues(string(c))
	}
	return node.Health{
		Sample: func() stall.Sample {
			return stall.Sample{
				Apply: s.disk.apply.Read(), Flush: s.state.Now().Backend.Flushing(),
				LowSpace: s.disk.lowSpace.Load(), Restoring: s.disk.installing.Load() || s.fence.Err() != nil,
			}
		},
		OnCondition: s.diskChanged,
		OnHandover:  func(why stall.Cause) { handovers[why].Inc() },
		OnChange:    s.leaderChanging,
	}
}

func (s *core) diskChanged(c stall.Condition) {
	if c.Stalled == stall.None {
		s.disk.stalled.Store(nil)
		s.log.Info("disk has recovered")
		return
	}
	s.disk.stalled.Store(&c)
	s.log.Warn("disk is stalled; this member is not ready until it recovers", zap.String("cause", string(c.Stalled)))
}

// watchSpace polls the free space. It has its own goroutine because statfs can hang with the disk.
func (s *core) watchSpace(ctx context.Context) {
	for range wait.Every(ctx, spaceEvery, nil) {
		low := ""
		for _, dir := range []string{s.o.DBPath(), s.o.WALDir} {
			if free, err := vfs.Free(dir); err == nil && free < lowSpaceBytes {
				low = dir
			}
		}
		if was := s.disk.lowSpace.Swap(low != ""); !was && low != "" {
			s.log.Warn("disk is almost full; free some space, or this member will stop", zap.String("path", low))
		}
	}
}

// UnhealthyVoters returns the voters that a stopping leader should not hand over to.
func (h host) UnhealthyVoters(ctx context.Context) []uint64 { return h.node.Unhealthy(ctx) }
