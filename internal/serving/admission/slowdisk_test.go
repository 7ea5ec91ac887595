package admission

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/serving/fair"
)

// member models the write path behind a controller, in virtual time. It commits all admitted writes
// in one batch, which takes one sync plus the time to write its cost.
type member struct {
	t         *testing.T
	a         *Controller
	unqueued  bool  // writes bypass the controller
	bandwidth int64 // cost per second
	syncTime  atomic.Int64
	proposals chan proposal
	clients   sync.WaitGroup
}

type proposal struct {
	cost int64
	done chan struct{}
}

const (
	mib      = 1 << 20
	fastSync = 500 * time.Microsecond
	largePut = 200_000
)

// newMember returns a member that has taken small writes from several connections on a fast disk.
func newMember(t *testing.T, bandwidth int64) *member {
	a, _ := running(t)
	m := &member{t: t, a: a, bandwidth: bandwidth, proposals: make(chan proposal, 1<<14)}
	m.setSync(fastSync)
	go m.commit()
	m.steady(fair.OpCost, 50*time.Millisecond, time.Second)
	return m
}

func (m *member) setSync(d time.Duration) { m.syncTime.Store(int64(d)) }

func (m *member) commit() {
	for {
		var batch []proposal
		select {
		case p := <-m.proposals:
			batch = append(batch, p)
		case <-m.t.Context().Done():
			return
		}
		time.Sleep(time.Microsecond) // writes that start together share a batch
		cost := batch[0].cost
		for len(m.proposals) > 0 {
			p := <-m.proposals
			batch, cost = append(batch, p), cost+p.cost
		}
		time.Sleep(time.Duration(m.syncTime.Load()) + time.Duration(cost)*time.Second/time.Duration(m.bandwidth))
		for _, p := range batch {
			close(p.done)
		}
	}
}

// write returns the latency of one write, which admission must not refuse.
func (m *member) write(from *Origin, cost int64) time.Duration {
	begin, c := time.Now(), &Call{Origin: from, Cost: cost, Priority: m.unqueued}
	err := m.a.Wait(m.t.Context(), c)
	if err == nil {
		p := proposal{cost, make(chan struct{})}
		m.proposals <- p
		<-p.done
	} else if !m.t.Failed() {
		m.t.Errorf("a write of cost %d failed after %s: %v", cost, time.Since(begin), err)
	}
	m.a.Finish(c, Result{Err: err})
	return time.Since(begin)
}

func connection() *Origin { return NewOrigin("10.0.0.1:1", "") }

// steady sends writes at a fixed rate, each on a new connection, and returns their sorted latencies.
func (m *member) steady(cost int64, every, length time.Duration) []time.Duration {
	took := make([]time.Duration, length/every)
	var writes sync.WaitGroup
	for i := range took {
		writes.Go(func() { took[i] = m.write(connection(), cost) })
		time.Sleep(every)
	}
	writes.Wait()
	slices.Sort(took)
	return took
}

// greedy keeps n writes in flight on one connection until stop is called.
func (m *member) greedy(n int, cost int64) (stop func()) {
	var stopped atomic.Bool
	from := connection()
	for range n {
		m.clients.Go(func() {
			for !stopped.Load() {
				m.write(from, cost)
			}
		})
	}
	return func() { stopped.Store(true); m.clients.Wait() }
}

// slowest returns the highest latency of a load, with the queue and without it.
func slowest(t *testing.T, load func(*member) []time.Duration) (queued, unqueued time.Duration) {
	run := func(bypass bool) (worst time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			m := newMember(t, 400*mib)
			m.unqueued = bypass
			worst = slices.Max(load(m))
		})
		return worst
	}
	return run(false), run(true)
}

func TestSlowDiskAddsNoWaitInTheQueue(t *testing.T) {
	for _, ms := range []time.Duration{60, 300, 700, 1200, 2200, 4000} {
		for _, once := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d ms, once %v", ms, once), func(t *testing.T) {
				queued, unqueued := slowest(t, func(m *member) []time.Duration {
					m.setSync(ms * time.Millisecond)
					if once {
						time.AfterFunc(time.Millisecond, func() { m.setSync(fastSync) })
					}
					return m.steady(300_000, 50*time.Millisecond, 18*time.Second)
				})
				if queued > unqueued+tickEvery {
					t.Errorf("the slowest write took %s, and %s without a queue", queued, unqueued)
				}
			})
		}
	}
}

// Above the base pace writes do wait, but the queue must not keep growing.
func TestSlowDiskCarriesAHeavyLoad(t *testing.T) {
	for _, ms := range []time.Duration{15, 45, 60, 300, 700, 1200} {
		queued, unqueued := slowest(t, func(m *member) []time.Duration {
			m.setSync(ms * time.Millisecond)
			return m.steady(mib, 12*time.Millisecond, 30*time.Second)
		})
		if queued > unqueued+2500*time.Millisecond {
			t.Errorf("syncs of %d ms: the slowest write took %s, and %s without a queue", ms, queued, unqueued)
		}
	}
}

func TestExpensiveWritesDoNotStarve(t *testing.T) {
	for _, syncTime := range []time.Duration{fastSync, 300 * time.Millisecond, 2200 * time.Millisecond} {
		for _, keys := range []int64{40_000, 1_000_000} {
			t.Run(fmt.Sprintf("%s, %d keys", syncTime, keys), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := newMember(t, 400*mib)
					m.setSync(syncTime)
					defer m.greedy(200, largePut)()
					time.Sleep(3 * time.Second)
					call, begin := &Call{Origin: connection(), Cost: keys * fair.OpCost}, time.Now()
					err := m.a.Wait(t.Context(), call)
					if waited := time.Since(begin); err != nil || waited > time.Second {
						t.Errorf("the delete waited %s: %v", waited, err)
					}
					m.a.Finish(call, Result{Err: err})
				})
			})
		}
	}
}

// A greedy client's long wait is no reason to give up fairness, even after a short stall. Below about
// 80 MiB/s, a backlog this deep can look like a slow disk, and the window then stays wide.
// Near 100 MiB/s, that depends on the order in which simultaneous writes finish, so the test stays well above it.
func TestLightClientPassesADeepBacklog(t *testing.T) {
	for _, bandwidth := range []int64{200 * mib, 300 * mib} {
		synctest.Test(t, func(t *testing.T) {
			const backlog = 3 * time.Second
			m := newMember(t, bandwidth)
			defer m.greedy(int(bandwidth*int64(backlog/time.Second)/mib), mib)()
			time.Sleep(backlog)
			m.setSync(200 * time.Millisecond)
			time.Sleep(200 * time.Millisecond)
			m.setSync(fastSync)
			time.Sleep(5 * time.Second)
			took := m.steady(fair.OpCost, 50*time.Millisecond, time.Second)
			if median := took[len(took)/2]; median > backlog/5 {
				t.Errorf("at %d MiB/s, a small write takes %s beside a backlog of %s", bandwidth/mib, median, backlog)
			}
		})
	}
}

func TestLightClientIsFastAgainAfterASlowDisk(t *testing.T) {
	for _, bandwidth := range []int64{60 * mib, 300 * mib} {
		for _, ms := range []time.Duration{0, 20, 100, 300, 2200} {
			t.Run(fmt.Sprintf("%d MiB/s, %d ms", bandwidth/mib, ms), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := newMember(t, bandwidth)
					m.setSync(max(ms*time.Millisecond, fastSync))
					m.steady(fair.OpCost, time.Second, 20*time.Second) // the window learns the slow disk
					defer m.greedy(50, mib)()
					m.steady(fair.OpCost, 100*time.Millisecond, 3*time.Second)
					m.setSync(fastSync)
					m.steady(fair.OpCost, 100*time.Millisecond, 12*time.Second)
					took := m.steady(fair.OpCost, 50*time.Millisecond, time.Second)
					backlog := 50 * mib * time.Second / time.Duration(bandwidth)
					if median := took[len(took)/2]; median > backlog/4 {
						t.Errorf("a small write takes %s beside a backlog of %s", median, backlog)
					}
				})
			})
		}
	}
}
