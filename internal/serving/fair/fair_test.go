package fair

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

var epoch = time.Unix(1_800_000_000, 0)

// fullQueue returns a queue with a window of one request, which is taken.
func fullQueue(reserve int64) (*Queue[string], Place) {
	q := new(Queue[string])
	q.Resize(1, reserve)
	p, _ := q.Start(&Request{Size: 1})
	return q, p
}

func push(t *testing.T, q *Queue[string], name string, c Client, cost int64, n int) (last *Ticket[string]) {
	t.Helper()
	for range n {
		var err error
		if last, err = q.Push(Request{Client: c, Cost: cost, Size: 1}, name, epoch); err != nil {
			t.Fatal(err)
		}
	}
	return last
}

// serve runs up to n waiting requests, one at a time, and returns their names.
func serve(q *Queue[string], running *Place, n int) []string { return serveAt(q, running, n, epoch) }

func serveAt(q *Queue[string], running *Place, n int, now time.Time) (order []string) {
	for ; n > 0 && q.Len() > 0; n-- {
		q.Finish(*running)
		var t *Ticket[string]
		t, *running = q.Next(now)
		order = append(order, t.Item)
	}
	return order
}

func count(order []string, name string) int {
	return len(slices.DeleteFunc(slices.Clone(order), func(s string) bool { return s != name }))
}

func TestSharesAreEqualInCost(t *testing.T) {
	q, running := fullQueue(0)
	push(t, q, "L", Client{Conn: 1}, 40, 3)
	push(t, q, "s", Client{Conn: 2}, 10, 9)
	if got, want := strings.Join(serve(q, &running, 12), ""), "sssLssssLssL"; got != want {
		t.Errorf("order %s, want %s", got, want)
	}
	if len(q.shares) != 0 || q.turns.Len() != 0 || q.bytes != 0 {
		t.Errorf("an empty queue keeps %d shares and %d bytes", len(q.shares), q.bytes)
	}
}

func TestMoreConnectionsGainNothing(t *testing.T) {
	for name, tt := range map[string]struct{ greedy, other Client }{
		"users": {Client{User: "a", Host: "h"}, Client{User: "b", Host: "h"}},
		"hosts": {Client{Host: "h1"}, Client{Host: "h2"}},
	} {
		q, running := fullQueue(0)
		for tt.greedy.Conn = 1; tt.greedy.Conn <= 50; tt.greedy.Conn++ {
			push(t, q, "greedy", tt.greedy, 10, 10)
		}
		push(t, q, "other", tt.other, 10, 100)
		if got := count(serve(q, &running, 100), "other"); got != 50 {
			t.Errorf("%s: one connection beside 50 got %d of 100 turns, want 50", name, got)
		}
	}
}

func TestNewcomerPassesTheBacklog(t *testing.T) {
	q, running := fullQueue(0)
	for conn := range uint64(100) {
		push(t, q, "greedy", Client{User: "root", Conn: conn}, 100_000, 5)
	}
	serve(q, &running, 100)
	push(t, q, "small", Client{User: "root", Conn: 1000}, 1000, 1)
	if got := serve(q, &running, 1); got[0] != "small" {
		t.Errorf("the next request is %s", got[0])
	}
}

func TestIdlenessEarnsNoCredit(t *testing.T) {
	q, running := fullQueue(0)
	push(t, q, "a", Client{User: "a"}, 10, 200)
	serve(q, &running, 100)
	push(t, q, "b", Client{User: "b"}, 10, 200)
	if got := count(serve(q, &running, 20), "a"); got != 10 {
		t.Errorf("the earlier client got %d of 20 turns", got)
	}
}

func TestLargeRequestIsNotStarved(t *testing.T) {
	q, running := fullQueue(0)
	push(t, q, "large", Client{Conn: 1}, 1000, 1)
	for conn := range uint64(100) {
		push(t, q, "small", Client{Conn: 2 + conn}, 10, 1)
		if serve(q, &running, 1)[0] == "large" {
			return
		}
	}
	t.Error("new connections with small requests kept a large one waiting beyond its cost")
}

func TestOverdueRequestRunsWhateverItsCost(t *testing.T) {
	for name, large := range map[string]Client{"same account": {Conn: 2}, "other account": {User: "u", Conn: 2}} {
		q, running := fullQueue(0)
		push(t, q, "b", Client{Conn: 1}, 10, 100)
		push(t, q, "L", large, 1<<40, 2)
		push(t, q, "s", large, 10, 3)
		var rounds []string
		for _, after := range []time.Duration{overdueAfter - 1, overdueAfter, 2 * overdueAfter} {
			rounds = append(rounds, strings.Join(serveAt(q, &running, 6, epoch.Add(after)), ""))
		}
		// Each large request waits once, and the small ones behind them do not pay for them.
		if want := []string{"bbbbbb", "Lbbbbb", "Lbsbsb"}; !slices.Equal(rounds, want) {
			t.Errorf("%s: order %v, want %v", name, rounds, want)
		}
	}
}

func TestOverdueConnectionsGainNoLargerShare(t *testing.T) {
	for _, cost := range []int64{10, 1 << 40} {
		q, running := fullQueue(0)
		for conn := range uint64(200) {
			push(t, q, "greedy", Client{User: "a", Conn: conn}, cost, 1)
		}
		push(t, q, "other", Client{User: "b"}, 10, 100)
		if got := count(serveAt(q, &running, 100, epoch.Add(time.Second)), "other"); got < 49 {
			t.Errorf("one connection beside 200 overdue ones of cost %d got %d of 100 turns", cost, got)
		}
	}
}

func TestReserveIsForClientsWithoutABacklog(t *testing.T) {
	q, _ := fullQueue(2)
	greedy, light := Client{Conn: 1}, Client{Conn: 2}
	push(t, q, "greedy", greedy, 1, 1)
	if _, ok := q.Start(&Request{Client: greedy, Size: 1}); ok {
		t.Error("a request passed the backlog of its own connection")
	}
	if _, ok := q.Start(&Request{Client: light, Size: 3}); ok {
		t.Error("a request exceeded the reserve")
	}
	p, ok := q.Start(&Request{Client: light, Size: 2})
	if !ok || q.InFlight() != 3 {
		t.Fatalf("the light client started: %v; in flight: %d", ok, q.InFlight())
	}
	if q.Finish(p); q.Runnable() || q.InFlight() != 1 {
		t.Errorf("a place in the reserve was returned to the window")
	}
}

func TestRequestLargerThanTheWindowRuns(t *testing.T) {
	var q Queue[string]
	q.Resize(10, 0)
	if _, ok := q.Start(&Request{Size: 1000}); !ok {
		t.Error("it did not start")
	}
	if _, ok := q.Start(&Request{Size: 1}); ok {
		t.Error("another request started beside it")
	}
}

func TestCancel(t *testing.T) {
	q, running := fullQueue(0)
	first := push(t, q, "first", Client{Conn: 1}, 1000, 1)
	push(t, q, "second", Client{Conn: 1}, 1, 1)
	push(t, q, "other", Client{Conn: 2}, 5, 1)
	if q.Oldest() != first || !q.Cancel(first) || q.Cancel(first) {
		t.Fatal("the oldest ticket must be canceled exactly once")
	}
	if got := serve(q, &running, 5); !slices.Equal(got, []string{"second", "other"}) {
		t.Errorf("order %v: a canceled request must cost nothing", got)
	}
}

func TestFullQueueRefusesTheClientThatFilledIt(t *testing.T) {
	q, _ := fullQueue(0)
	add := func(conn uint64) error {
		_, err := q.Push(Request{Client: Client{Conn: conn}, Cost: 1, Size: 1, Bytes: maxWaitingBytes}, "", epoch)
		return err
	}
	for i, tt := range []struct {
		conn uint64
		want error
	}{{1, nil}, {1, ErrFull}, {2, nil}, {3, ErrFull}} {
		if err := add(tt.conn); !errors.Is(err, tt.want) {
			t.Errorf("request %d: %v, want %v", i, err, tt.want)
		}
	}
}

// TestWindowKeepsThroughput models a cluster that commits one window at a time, for a fixed latency
// plus the time of the work.
func TestWindowKeepsThroughput(t *testing.T) {
	const rate, tick = 200 << 20, 100 * time.Millisecond
	for _, fixed := range []time.Duration{200 * time.Microsecond, 2 * time.Millisecond, 20 * time.Millisecond} {
		var w Window
		w.Latency(fixed, OpCost)
		round := func(shared bool) (took time.Duration, efficiency float64) {
			size, _ := w.Size(shared)
			work := time.Duration(size) * time.Second / rate
			return fixed + work, float64(work) / float64(fixed+work)
		}
		for range 100 {
			took, efficiency := round(true)
			w.Latency(took, minWindow)
			w.Observe(Interval{Length: tick, Completed: int64(efficiency * rate * tick.Seconds()), Saturated: true})
		}
		if took, efficiency := round(true); efficiency < 0.8 || took > max(minDelay, roundTrips*fixed)*11/10 {
			t.Errorf("commit latency %s, shared: a round takes %s, at %.2f of the capacity", fixed, took, efficiency)
		}
		if _, efficiency := round(false); efficiency < 0.98 {
			t.Errorf("commit latency %s: a lone client gets %.2f of the capacity", fixed, efficiency)
		}
		before := w.size
		if w.Observe(Interval{Length: tick}); w.size != before {
			t.Error("an idle interval changed the window")
		}
	}
}

func TestIdleLatencyIgnoresStallsAndLoad(t *testing.T) {
	const slow = 20 * time.Millisecond
	var w Window
	if w.Latency(slow, maxWindow); w.idle() != 0 {
		t.Errorf("a loaded write set the idle latency to %s", w.idle())
	}
	w.Latency(time.Millisecond, OpCost)
	for range len(w.quiet) - 1 {
		w.Latency(slow, OpCost)
	}
	if w.idle() != time.Millisecond {
		t.Errorf("stalls raised the idle latency to %s", w.idle())
	}
	if w.Latency(slow, OpCost); w.idle() != slow {
		t.Errorf("on a disk that stays slow, the idle latency is %s", w.idle())
	}
	if w.Latency(time.Millisecond, maxWindow); w.idle() != time.Millisecond {
		t.Errorf("a faster write left the idle latency at %s", w.idle())
	}
}

func allowed(l *Limiter, c Client, bytes, tries int, now time.Time) (n int) {
	for range tries {
		if l.Allow(c, bytes, now) {
			n++
		}
	}
	return n
}

func TestRequestLimits(t *testing.T) {
	var l Limiter
	l.Set(Limits{Users: map[string]Limit{"alice": {Requests: 10}, "root": {}, "slow": {Requests: 0.5}}, Default: Limit{Requests: 3}, Anonymous: Limit{Requests: 2}})
	for i, tt := range []struct {
		c     Client
		after time.Duration
		want  int
	}{
		{Client{User: "alice"}, 0, 10},
		{Client{User: "alice", Host: "elsewhere", Conn: 2}, 0, 0},
		{Client{User: "alice"}, 500 * time.Millisecond, 5},
		{Client{User: "alice"}, time.Hour, 10},
		{Client{User: "root"}, 0, 100},
		{Client{User: "bob"}, 0, 3},
		{Client{User: "carol"}, 0, 3},
		{Client{Host: "a"}, 0, 2},
		{Client{Host: "a", Conn: 2}, 0, 0},
		{Client{Host: "alice"}, 0, 2},
		{Client{User: "slow"}, 0, 1},
		{Client{User: "slow"}, time.Second, 0},
		{Client{User: "slow"}, 2 * time.Second, 1},
	} {
		if got := allowed(&l, tt.c, 1, 100, epoch.Add(tt.after)); got != tt.want {
			t.Errorf("step %d, %+v: %d requests passed, want %d", i, tt.c, got, tt.want)
		}
	}
	if l.Sweep(epoch.Add(2 * time.Hour)); len(l.buckets) != 0 {
		t.Errorf("%d idle accounts are remembered", len(l.buckets))
	}
}

func TestByteDebtIsRepaid(t *testing.T) {
	var l Limiter
	l.Set(Limits{Default: Limit{Bytes: 1000}})
	c := Client{User: "u"}
	if !l.Allow(c, 2000, epoch) {
		t.Fatal("a request above one second's allowance can never run")
	}
	l.Charge(c, 1000, epoch)
	l.Sweep(epoch.Add(time.Second))
	if l.Allow(c, 1, epoch.Add(1900*time.Millisecond)) || !l.Allow(c, 1, epoch.Add(2100*time.Millisecond)) {
		t.Error("3000 bytes at 1000 a second, with a burst of 1000, must block for two seconds")
	}
}

func TestRequestAboveTheByteLimitIsNotStarved(t *testing.T) {
	var l Limiter
	l.Set(Limits{Default: Limit{Bytes: 1000}})
	c, now := Client{User: "u"}, epoch
	for range 100 { // small requests keep the bucket empty
		now = now.Add(100 * time.Millisecond)
		allowed(&l, c, 10, 200, now)
	}
	if !l.Allow(c, 1<<20, now.Add(100*time.Millisecond)) {
		t.Error("a large request was refused when a small one would have passed")
	}
}

func TestNewLimitsKeepOtherBalances(t *testing.T) {
	var l Limiter
	a, b := Client{User: "a"}, Client{User: "b"}
	l.Set(Limits{Default: Limit{Requests: 1}})
	l.Allow(a, 0, epoch)
	l.Allow(b, 0, epoch)
	l.Set(Limits{Default: Limit{Requests: 1}, Users: map[string]Limit{"b": {Requests: 5}}})
	if gotA, gotB := allowed(&l, a, 0, 10, epoch), allowed(&l, b, 0, 10, epoch); gotA != 0 || gotB != 5 {
		t.Errorf("unchanged user: %d, want 0; changed user: %d, want 5", gotA, gotB)
	}
}
