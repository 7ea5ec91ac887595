package fair

import (
	"container/heap"
	"container/list"
	"errors"
	"time"
)

// Limits of a queue. Beyond either one, it refuses the requests of connections that already have
// one waiting. Beyond twice as much, it refuses all.
const (
	maxWaiting      = 1 << 16
	maxWaitingBytes = 256 << 20
)

// overdueAfter is how long a connection may go without a turn before its price stops counting.
const overdueAfter = 250 * time.Millisecond

// ErrFull means that a request was refused because too many are waiting.
var ErrFull = errors.New("the admission queue is full")

// Request is what a Queue needs to know about a request.
type Request struct {
	Client Client
	Cost   int64 // what the client is charged; at least 1
	Size   int64 // how much of the window it takes while it runs
	Bytes  int64 // how much memory it holds while it waits
}

// A Place is the capacity that a running request occupies. The zero Place occupies none.
type Place struct {
	size     int64
	reserved bool
}

// A Ticket is a waiting request.
type Ticket[T any] struct {
	Request
	Item  T
	Since time.Time

	conn          *share[T] // nil once the ticket has left the queue
	inConn, inAll *list.Element
}

// Queue bounds the work in flight, and starts waiting requests so that each account gets the same
// share of the cost, and each connection the same share of its account's. One connection's requests
// start in the order of their arrival.
//
// By cost alone, an expensive request would wait until the others had been served as much, which can
// take longer than it may wait. So overdue connections get every second turn, whatever their cost.
//
// Beside the window there is a reserve for connections with nothing waiting. It lets a light client
// start at once while a heavy one keeps the window full.
//
// The zero Queue has a window of 0; call Resize first.
type Queue[T any] struct {
	window, used         int64
	reserve, reserveUsed int64

	root    share[T]
	shares  map[shareKey]*share[T]
	all     list.List // of *Ticket[T], oldest first
	bytes   int64     // of the waiting requests
	arrived uint64    // counts shares, to break ties

	turns  list.List // of the connections' shares, by their since
	jumped bool      // the last turn went to an overdue connection, out of order
}

type shareKey struct {
	account account
	conn    uint64
	isConn  bool
}

// share is the root, an account or a connection. The last two exist only while they have a ticket.
type share[T any] struct {
	key           shareKey
	parent        *share[T]
	start, finish int64 // of its next request, in the parent's virtual time
	arrival       uint64
	index         int // in parent.children

	clock    int64 // virtual time: the finish of the child that was served last
	children shareHeap[T]

	// Of a connection:
	tickets list.List
	since   time.Time // its last turn, or when it began to wait
	inTurns *list.Element
}

// Resize sets the window and the reserve. Running requests keep their places.
func (q *Queue[T]) Resize(window, reserve int64) { q.window, q.reserve = window, reserve }

// Len returns the number of waiting requests.
func (q *Queue[T]) Len() int { return q.all.Len() }

// InFlight returns the total size of the running requests.
func (q *Queue[T]) InFlight() int64 { return q.used + q.reserveUsed }

// Start returns a place if the request may run without waiting. The last request to enter the
// window may overshoot it, so that no request is too large to run.
func (q *Queue[T]) Start(r *Request) (p Place, ok bool) {
	switch {
	case q.Len() == 0 && q.used < q.window:
		q.used += r.Size
		return Place{size: r.Size}, true
	case q.reserveUsed+r.Size <= q.reserve && !q.waits(r.Client):
		q.reserveUsed += r.Size
		return Place{size: r.Size, reserved: true}, true
	}
	return Place{}, false
}

// Finish frees the place of a request.
func (q *Queue[T]) Finish(p Place) {
	if p.reserved {
		q.reserveUsed -= p.size
	} else {
		q.used -= p.size
	}
}

// Push queues a request that Start did not admit. It fails with ErrFull.
func (q *Queue[T]) Push(r Request, item T, now time.Time) (*Ticket[T], error) {
	headroom := 2
	if q.waits(r.Client) {
		headroom = 1
	}
	if q.Len() >= headroom*maxWaiting || q.bytes >= int64(headroom)*maxWaitingBytes {
		return nil, ErrFull
	}
	account := q.child(&q.root, shareKey{account: r.Client.account()})
	t := &Ticket[T]{Request: r, Item: item, Since: now, conn: q.child(account, connKey(r.Client))}
	t.inConn, t.inAll = t.conn.tickets.PushBack(t), q.all.PushBack(t)
	q.bytes += r.Bytes
	if t.conn.tickets.Len() == 1 {
		t.conn.since, t.conn.inTurns = now, q.turns.PushBack(t.conn)
		q.reorder(t.conn)
	}
	return t, nil
}

// Runnable reports whether Next would return a ticket.
func (q *Queue[T]) Runnable() bool { return q.Len() > 0 && q.used < q.window }

// Next starts the waiting request whose turn it is. It returns nil if none waits or the window is full.
func (q *Queue[T]) Next(now time.Time) (*Ticket[T], Place) {
	if !q.Runnable() {
		return nil, Place{}
	}
	t, longest := q.root.head(), q.turns.Front().Value.(*share[T])
	q.jumped = !q.jumped && longest != t.conn && now.Sub(longest.since) >= overdueAfter
	if q.jumped {
		// It pays no more than the request that it passes. The rest of its cost would starve the requests
		// behind it.
		charge := min(t.Cost, longest.head().Cost)
		t = longest.head()
		for s := t.conn; s.parent != nil; s = s.parent {
			s.start = max(s.start+charge, s.parent.clock)
		}
	} else {
		for s := t.conn; s.parent != nil; s = s.parent {
			s.start, s.parent.clock = s.finish, max(s.parent.clock, s.finish)
		}
	}
	t.conn.since = now
	q.turns.MoveToBack(t.conn.inTurns)
	q.Cancel(t)
	q.used += t.Size
	return t, Place{size: t.Size}
}

// Oldest returns the ticket that has waited longest, or nil.
func (q *Queue[T]) Oldest() *Ticket[T] {
	if q.Len() == 0 {
		return nil
	}
	return q.all.Front().Value.(*Ticket[T])
}

// Cancel removes a ticket without charging its client. It reports false if the ticket has left already.
func (q *Queue[T]) Cancel(t *Ticket[T]) bool {
	conn := t.conn
	if conn == nil {
		return false
	}
	conn.tickets.Remove(t.inConn)
	q.all.Remove(t.inAll)
	if conn.tickets.Len() == 0 {
		q.turns.Remove(conn.inTurns)
	}
	t.conn = nil
	q.bytes -= t.Bytes
	q.reorder(conn)
	return true
}

func connKey(c Client) shareKey { return shareKey{account: c.account(), conn: c.Conn, isConn: true} }

func (q *Queue[T]) waits(c Client) bool { return q.shares[connKey(c)] != nil }

// child finds or adds a share. A new one starts at the present virtual time, so idleness earns no credit.
func (q *Queue[T]) child(parent *share[T], key shareKey) *share[T] {
	s := q.shares[key]
	if s != nil {
		return s
	}
	if q.shares == nil {
		q.shares = map[shareKey]*share[T]{}
	}
	q.arrived++
	s = &share[T]{key: key, parent: parent, start: parent.clock, arrival: q.arrived}
	q.shares[key] = s
	heap.Push(&parent.children, s)
	return s
}

// reorder updates a connection and its account after the connection's first ticket has changed.
func (q *Queue[T]) reorder(s *share[T]) {
	for ; s.parent != nil; s = s.parent {
		if s.tickets.Len() == 0 && len(s.children) == 0 {
			heap.Remove(&s.parent.children, s.index)
			delete(q.shares, s.key)
			continue
		}
		s.finish = s.start + s.head().Cost
		heap.Fix(&s.parent.children, s.index)
	}
}

// head returns the ticket that a share would start next.
func (s *share[T]) head() *Ticket[T] {
	for len(s.children) > 0 {
		s = s.children[0]
	}
	return s.tickets.Front().Value.(*Ticket[T])
}

// shareHeap implements heap.Interface, earliest finish first.
type shareHeap[T any] []*share[T]

func (h shareHeap[T]) Len() int { return len(h) }

func (h shareHeap[T]) Less(i, j int) bool {
	if h[i].finish != h[j].finish {
		return h[i].finish < h[j].finish
	}
	return h[i].arrival < h[j].arrival
}

func (h shareHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *shareHeap[T]) Push(x any) {
	s := x.(*share[T])
	s.index = len(*h)
	*h = append(*h, s)
}

func (h *shareHeap[T]) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return s
}
