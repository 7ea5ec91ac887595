package upkeep

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"theseus/api"
	"theseus/backend"
	"theseus/internal/meter"
	"theseus/internal/wait"
	"theseus/machine"
	"theseus/mvcc"
)

// Compacted is what compaction needs of the member whose history it is.
type Compacted interface {
	// Stored runs fn over the present database, which stays open so long; it fails when
	// that is closed for good. Writing runs fn over the present machine, between two
	// batches of entries.
	Stored(fn func(*backend.Backend, *machine.Machine) error) error
	Writing(fn func(*machine.Machine) error) error
}

// CompactionOptions say at which pace the history goes: Batch revisions, Pause apart. Without a Pause
// it is etcd's at first, and less as a compaction goes on.
type CompactionOptions struct {
	Batch   int
	Pause   time.Duration
	Log     *zap.Logger
	Metrics meter.Set
}

// Compaction removes what a Compact entry has made superfluous, piece by piece,
// between the batches of the apply goroutine.
type Compaction struct {
	m                   Compacted
	o                   CompactionOptions
	millis, pauseMillis prometheus.Histogram
	held                prometheus.Histogram
	keys                prometheus.Counter
	last                prometheus.Gauge
	wake                chan struct{}
	begun, rested       time.Time // of Run: since when there is work, and the end of the last pause

	mu       sync.Mutex
	finished int64         // revision up to which everything is gone
	changed  chan struct{} // closed when finished moves
}

// NewCompaction makes it; Run does the work.
func NewCompaction(m Compacted, o CompactionOptions) *Compaction {
	return &Compaction{
		m: m, o: o, wake: make(chan struct{}, 1), changed: make(chan struct{}),
		millis:      o.Metrics.Histogram("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", "Bucketed histogram of db compaction total duration.", 100, 2, 14),
		pauseMillis: o.Metrics.Histogram("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", "Bucketed histogram of db compaction pause duration.", 1, 2, 13),
		held:        o.Metrics.Histogram("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds", "Bucketed histogram of index compaction pause duration.", 0.5, 2, 14),
		keys:        o.Metrics.Counter("etcd_debugging_mvcc_db_compaction_keys_total", "Total number of db keys compacted."),
		last:        o.Metrics.Gauge("etcd_debugging_mvcc_db_compaction_last", "The unix time of the last db compaction. Resets to 0 on start."),
	}
}

// Kick says that there may be something to remove.
func (c *Compaction) Kick() { wait.Signal(c.wake) }

// Wait returns when everything up to rev is gone from the database.
func (c *Compaction) Wait(ctx context.Context, rev int64) error {
	for {
		c.mu.Lock()
		finished, changed := c.finished, c.changed
		c.mu.Unlock()
		if finished >= rev {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return api.ErrCanceled
		}
	}
}

func (c *Compaction) done(rev int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if rev > c.finished {
		c.finished = rev
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

// Run works off scheduled compactions until ctx ends. One that was interrupted by
// a stop is taken up again first.
func (c *Compaction) Run(ctx context.Context) {
	for {
		c.compactAll(ctx)
		select {
		case <-c.wake:
		case <-ctx.Done():
			return
		}
	}
}

func (c *Compaction) compactAll(ctx context.Context) {
	start := time.Now()
	var paused time.Duration
	c.begun, c.rested = start, start
	for more := true; ctx.Err() == nil; {
		err := c.m.Stored(func(be *backend.Backend, m *machine.Machine) error {
			if err := c.hash(ctx, m.KV()); err != nil {
				if ctx.Err() != nil {
					return err
				}
				c.o.Log.Warn("failed to hash before a compaction", zap.Error(err))
			}
			_, before := m.KV().Compacting()
			left, err := c.step(m)
			if err != nil {
				return err
			}
			under, finished := m.KV().Compacting()
			if finished > before {
				if err := be.Flush(); err != nil { // who waits may defragment next
					return err
				}
				c.compacted(be, finished, start, paused)
				start, paused = time.Now(), 0
			}
			c.done(finished)
			more = left || under > finished
			return nil
		})
		if err != nil || !more {
			return
		}
		paused += c.rest(ctx)
	}
}

// The pause is etcd's at first and halved each pauseHalfLife: etcd's pace is 100,000 records a second, and
// clients may write more.
const firstPause, pauseHalfLife = 10 * time.Millisecond, 10 * time.Second

// pauseAfter returns the pause after a step that took so long, when there has been work for so long.
func pauseAfter(step, busy time.Duration) time.Duration {
	return min(max(firstPause>>(busy/pauseHalfLife), restShare*step), firstPause)
}

// rest pauses between two steps, and returns for how long.
func (c *Compaction) rest(ctx context.Context) time.Duration {
	now := time.Now()
	wait.Pause(ctx, cmp.Or(c.o.Pause, pauseAfter(now.Sub(c.rested), now.Sub(c.begun))))
	c.rested = time.Now()
	return c.rested.Sub(now)
}

// step removes a piece, between two batches of entries.
func (c *Compaction) step(m *machine.Machine) (left bool, err error) {
	before := m.KV().Removed()
	err = c.m.Writing(func(now *machine.Machine) error {
		start := time.Now()
		left = now == m && m.CompactStep(c.o.Batch)
		c.held.Observe(time.Since(start).Seconds() * 1000)
		return nil
	})
	c.keys.Add(float64(m.KV().Removed() - before))
	return left, err
}

// hash takes the hash of the compaction that is about to begin, at the compaction's pace.
func (c *Compaction) hash(ctx context.Context, kv *mvcc.Store) error {
	x, err := kv.StartCompactionHash()
	for done := x == nil; !done && err == nil; {
		if done, err = x.Step(); !done && err == nil {
			c.rest(ctx)
			err = ctx.Err()
		}
	}
	return err
}

// compacted measures and logs a compaction that has ended.
func (c *Compaction) compacted(be *backend.Backend, rev int64, start time.Time, paused time.Duration) {
	c.millis.Observe(float64(time.Since(start).Milliseconds()))
	c.pauseMillis.Observe(float64(paused.Milliseconds()))
	c.last.Set(float64(time.Now().Unix()))
	c.o.Log.Info("finished scheduled compaction", zap.Int64("compact-revision", rev), zap.Duration("took", time.Since(start)),
		zap.Int64("current-db-size-bytes", be.Size()), zap.Int64("current-db-size-in-use-bytes", be.SizeInUse()))
}
