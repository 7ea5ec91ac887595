package tenure

import (
	"container/heap"
	"slices"
	"time"
)

// clock is one lease of the leader.
type clock struct {
	id, ttl    int64
	remaining  int64 // checkpointed, 0 none
	expiry     moment
	again      moment // when its revoke is tried again
	checkpoint moment // when the next is due; 0 none
	forgetAt   moment // when forgetting a checkpoint is tried again; 0 none
	waiters    *waiters

	position int32 // in its queue
	overdue  bool  // that is Tenure.overdue
}

// moment is a time since the clocks of the term were started: there may be many.
type moment = time.Duration

// waiters are the renewals that wait for something of one lease.
type waiters struct {
	overdue    []renewal // for its revoke
	forgetting []renewal // until its checkpoint is forgotten
}

func (c *clock) wait() *waiters {
	if c.waiters == nil {
		c.waiters = &waiters{}
	}
	return c.waiters
}

// all takes all of them.
func (c *clock) all() (out []renewal) {
	if w := c.waiters; w != nil {
		out = slices.Concat(w.overdue, w.forgetting)
		c.waiters = nil
	}
	return out
}

func newClock(x Lease) *clock {
	return &clock{id: x.ID, ttl: x.TTL, remaining: x.Remaining}
}

func (c *clock) left(now moment) int64 { return int64((c.expiry - now).Seconds()) }

// wake is when something of the lease is due next.
func (c *clock) wake(now moment) moment {
	if c.expiry <= now {
		return max(c.expiry, c.again)
	}
	at := c.expiry
	for _, x := range [2]moment{c.checkpoint, c.forgetAt} {
		if x != 0 && x < at {
			at = x
		}
	}
	return at
}

// queue is a min-heap of clocks by due time. Ties go by id, so that what comes out does not
// hang on the order in which they went in.
type queue []slot

// slot has what it is ordered by beside its clock, which may be anywhere in the memory.
type slot struct {
	due moment // when the queue looks at it; not after its next event
	id  int64
	c   *clock
}

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	if q[i].due != q[j].due {
		return q[i].due < q[j].due
	}
	return q[i].id < q[j].id
}
func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].c.position, q[j].c.position = int32(i), int32(j)
}

// Push implements heap.Interface.
func (q *queue) Push(x any) {
	s := x.(slot)
	s.c.position = int32(len(*q))
	*q = append(*q, s)
}

// Pop implements heap.Interface.
func (q *queue) Pop() any {
	old := *q
	c := old[len(old)-1].c
	old[len(old)-1] = slot{}
	*q = old[:len(old)-1]
	return c
}

// crowd are the leases whose time is over, and that wait to be given up. They leave in sweeps over
// their ids, which is the order of their records: at random each would cost every member a page of
// its file.
type crowd struct {
	queue      // by the number of their sweep
	last  slot // that has left
}

func (w *crowd) join(c *clock) {
	s := slot{w.last.due, c.id, c}
	if c.overdue = true; c.id <= w.last.id {
		s.due++
	}
	heap.Push(&w.queue, s)
}

func (w *crowd) next() *clock {
	w.last = w.queue[0]
	w.last.c.overdue = false
	return heap.Pop(&w.queue).(*clock)
}
