package pace

import (
	"context"
	"errors"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"theseus/internal/base/wait"
)

const (
	probeEvery   = 50 * time.Millisecond // between a response and the next probe
	probeTimeout = time.Second
	// tolerance is how much a probe may exceed twice the shortest latency before it counts as slow.
	tolerance = 40 * time.Millisecond
	// minBytesPerSecond lets a read end even if something else keeps the cluster slow. An open snapshot has costs too.
	minBytesPerSecond = 32 << 20
	// burst is how far a Reader may run ahead of its rate, so that it does not set a timer for every small read.
	burst = 5 * time.Millisecond
)

// Probe sends one request as a client of the cluster would, and waits for the response.
type Probe func(context.Context) error

// Reader returns a reader of r that is as fast as the cluster's clients allow. It slows down whenever a probe takes
// much longer than usual, and then speeds up again. A nil probe sets no limit. Reads fail once ctx has ended.
// Close stops the probes, and does not close r.
func Reader(ctx context.Context, r io.Reader, probe Probe) io.ReadCloser {
	ctx, cancel := context.WithCancel(ctx)
	paced := &reader{cancel: cancel}
	paced.read = func(p []byte) (int, error) {
		paced.rest(ctx)
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		return r.Read(p[:min(len(p), StepBytes)])
	}
	if probe != nil {
		g := newGovernor(latencyOf(ctx, probe))
		paced.probing.Go(func() { paced.govern(ctx, g, probe) })
	}
	return paced
}

type reader struct {
	read    func(p []byte) (int, error)
	cancel  context.CancelFunc
	probing sync.WaitGroup

	bytes  atomic.Int64 // read since the last probe
	perMiB atomic.Int64 // the time that a MiB must take; 0 is no limit
	due    time.Time    // when the bytes read so far are paid for
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.read(p)
	r.bytes.Add(int64(n))
	if now := time.Now(); r.due.Before(now) {
		r.due = now
	}
	r.due = r.due.Add(time.Duration(int64(n) * r.perMiB.Load() >> 20))
	return n, err
}

func (r *reader) Close() error {
	r.cancel()
	r.probing.Wait()
	return nil
}

func (r *reader) rest(ctx context.Context) {
	if ahead := time.Until(r.due); ahead > burst {
		wait.Pause(ctx, ahead)
	}
}

// govern sets the rate after each probe, until ctx ends.
func (r *reader) govern(ctx context.Context, g governor, probe Probe) {
	for ctx.Err() == nil {
		began := time.Now()
		wait.Pause(ctx, probeEvery)
		latency := latencyOf(ctx, probe)
		g.observe(latency, float64(r.bytes.Swap(0))/time.Since(began).Seconds())
		r.perMiB.Store(int64(float64(time.Second) * (1 << 20) / g.rate))
	}
}

// refused stands for the latency of a probe that was turned down, as by a learner or without a leader. Such a member
// has no clients to protect.
const refused time.Duration = -1

func latencyOf(ctx context.Context, probe Probe) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	began := time.Now()
	if err := probe(ctx); err != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return refused
	}
	return time.Since(began)
}

// governor chooses a rate. It backs off quickly and recovers slowly, so that few requests meet a delay.
type governor struct {
	shortest time.Duration // of the latencies so far
	speed    float64       // a moving average of the bytes read per second
	rate     float64       // the limit, in bytes per second
}

func newGovernor(idle time.Duration) governor {
	if idle == refused {
		idle = probeTimeout
	}
	return governor{shortest: idle, rate: math.Inf(1)}
}

// observe takes a probe's latency, and the bytes per second that were read since the probe before it.
func (g *governor) observe(latency time.Duration, speed float64) {
	const backOff, recovery, newWeight = 0.7, 1.1, 0.25
	if g.speed == 0 {
		g.speed = speed
	}
	g.speed += newWeight * (speed - g.speed)
	if latency != refused {
		g.shortest = min(g.shortest, latency)
	}
	if limit := 2*g.shortest + tolerance; latency > limit {
		share := min(backOff, float64(limit)/float64(latency)) // a long delay calls for a larger step
		g.rate = max(minBytesPerSecond, share*min(g.rate, g.speed))
	} else {
		g.rate *= recovery
	}
}
