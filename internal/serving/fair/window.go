package fair

import (
	"slices"
	"time"
)

// OpCost is the cost of writing one key, apart from its bytes. The unit of write cost is the work
// of writing one byte.
const OpCost = 1 << 10

// Bounds of the write window, in units of cost.
const (
	minWindow  = 1 << 20
	maxWindow  = 32 << 20
	loneFactor = 16 // the window of a lone client is this much larger
	// maxSlowWindow bounds the window on a slow disk. With the reserve, it is less than the bytes that
	// Raft lets wait.
	maxSlowWindow = 192 << 20
)

// The window holds minDelay of work, or roundTrips times the latency of an idle cluster if that is
// more. A batch then spends at most 1/roundTrips of its time on the fixed cost of a commit.
const (
	minDelay   = 8 * time.Millisecond
	roundTrips = 6
	slowWrite  = 50 * time.Millisecond // no idle latency is this high; see Latency
)

// A saturated member has no idle moment in which to notice that its disk has become faster. So the
// window is narrowed for the last recheckFor of every recheckEvery of saturation.
const (
	recheckEvery = 10 * time.Second
	recheckFor   = 400 * time.Millisecond
)

// Whatever the present latency is, the window admits a pace of so much cost per second.
const (
	// basePace is less than a healthy cluster carries. If the work in flight is itself the cause of the
	// latency, this pace therefore lets it drain; if the disk is, the window stays wide.
	basePace = 32 << 20
	// urgentPace applies once a write's time in the queue and its commit add up to urgentAfter. It may
	// be more than the cluster carries, and then gives up some fairness to avoid timeouts.
	urgentPace  = 256 << 20
	urgentAfter = 2 * time.Second
)

// Window sizes the write work in flight. All that is in flight delays a new request, so the window
// should be small; but it must cover the latency of a commit, or throughput falls. It is the larger
// of two values:
//
//   - The measured throughput times a target delay. This suits a healthy cluster, but needs many
//     commits to adapt.
//   - A fixed pace times the present latency. This follows a slow or frozen disk at once, so that
//     writes join the next sync instead of waiting for the end of this one.
//
// The zero Window is ready for use.
type Window struct {
	size int64
	// quiet holds the latencies of the last writes that had the cluster to themselves, and 0 in unused
	// places. Their minimum is the idle latency: an average would let one stall widen the window.
	quiet     [16]time.Duration
	next      int
	saturated time.Duration // since the last recheck

	latest time.Duration // the latency of the last timed write
	stall  time.Duration // how long writes have been in flight without one succeeding
	waited time.Duration // by the oldest queued write
	// narrow holds the latencies of the last writes that had no more in flight than basePace admits.
	// There are several so that one stall does not count.
	narrow [3]time.Duration
}

// Interval is what was observed since the last call of [Window.Observe].
type Interval struct {
	Length    time.Duration
	Completed int64 // the cost of the writes that succeeded
	Saturated bool  // a write had to wait

	Busy   bool          // a write is in flight at the end of the interval
	Waited time.Duration // how long the oldest queued write has waited by then
}

// Size returns the window and the reserve for a Queue. shared tells whether more than one client
// is active.
func (w *Window) Size(shared bool) (window, reserve int64) {
	window, paced := max(w.size, minWindow), w.paced()
	reserve = max(window, paced) / 8
	switch {
	case !shared:
		window *= loneFactor
	case w.rechecking():
		window = minWindow
	}
	return max(window, paced), reserve
}

// paced returns the work that arrives at the pace while one write commits.
func (w *Window) paced() int64 {
	latency := max(w.latest, w.stall)
	work := basePace * latency.Seconds()
	switch {
	case latency >= urgentAfter:
		work = urgentPace * latency.Seconds()
	case latency+w.waited >= urgentAfter:
		// With the present latency, a window that is too wide would widen itself further.
		work = max(work, urgentPace*slices.Min(w.narrow[:]).Seconds())
	}
	return int64(min(work, maxSlowWindow))
}

func (w *Window) rechecking() bool {
	return roundTrips*w.idle() > minDelay && w.saturated >= recheckEvery-recheckFor
}

// Latency records how long a successful write took. inFlight is the most work that was seen in flight
// with it. A loaded write can lower the estimate of the idle latency, but not raise it. Neither can
// a slow one: the pace covers those, and leaves nothing to unlearn when the disk recovers.
func (w *Window) Latency(took time.Duration, inFlight int64) {
	w.latest = took
	// The margin is for the reserve, and for the request that overshoots the window.
	atBasePace := float64(inFlight) <= 1.25*basePace*took.Seconds()+2*minWindow
	if atBasePace || took < slices.Min(w.narrow[:]) {
		w.narrow = [...]time.Duration{took, w.narrow[0], w.narrow[1]}
	}
	switch {
	case inFlight <= minWindow/8 && took < slowWrite:
		w.quiet[w.next], w.next = took, (w.next+1)%len(w.quiet)
	case took < w.idle():
		w.quiet[w.next] = took
	}
}

// idle returns the latency of a write on an idle cluster, or 0 if it is unknown.
func (w *Window) idle() (least time.Duration) {
	for _, took := range w.quiet {
		if least == 0 || 0 < took && took < least {
			least = took
		}
	}
	return least
}

// Observe records an interval. One in which no request had to wait shows the demand, not the
// capacity, so it cannot shrink the window.
func (w *Window) Observe(in Interval) {
	if in.Length <= 0 {
		return
	}
	w.waited, w.stall = in.Waited, w.stall+in.Length
	if in.Completed > 0 || !in.Busy {
		w.stall = 0
	}
	delay := max(minDelay, roundTrips*w.idle())
	want := int64(min(float64(in.Completed)*delay.Seconds()/in.Length.Seconds(), maxWindow))
	if (in.Saturated && !w.rechecking()) || want > w.size {
		w.size += (want - w.size) / 4
	}
	if w.saturated += in.Length; !in.Saturated || w.saturated >= recheckEvery {
		w.saturated = 0
	}
}
