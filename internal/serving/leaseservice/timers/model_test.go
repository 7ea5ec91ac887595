package timers

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"theseus/internal/etcd/api"
	"theseus/test/harness/short"
)

var (
	modelSeed  = flag.Uint64("model.seed", 0, "run the model with this seed only")
	modelTrace = flag.Int("model.trace", 60, "how much of its end is shown of a run that fails")
	modelRuns  = flag.Int("model.runs", 150, "how many seeds the model runs")
)

// model is a cluster's worth of tenures with one log, driven by a seed: members are elected
// and deposed, some without hearing of it; proposals are applied late, in order, or never;
// rounds are confirmed only by a quorum; keepers renew, slowly and late, at whom they think
// leads. It judges what the tenures do.
type model struct {
	t      *testing.T
	rng    *rand.Rand
	seed   uint64
	now    time.Time
	log    []entry // all of it is committed
	who    []*subject
	leases map[int64]*truth

	term, leader uint64 // of the quorum
	next         int64
	tally        map[string]int
	trace        []string
}

// entry is one of the log.
type entry struct {
	term       uint64
	start      bool
	grant      Lease
	revoke     int64
	checkpoint *Lease
}

// subject is a member.
type subject struct {
	number  int
	t       *Tenure
	thinks  uint64 // the term it believes to lead
	applied int
	leases  map[int64]Lease
	asked   map[uint64]time.Time // when a round of its present term began
	begun   map[int]int64        // renewals on their way: number to lease
}

// truth is what has been promised of a lease.
type truth struct {
	ttl      time.Duration
	promised time.Time // its keeper was told that it lives until then
	gone     bool
}

func (m *model) failf(format string, args ...any) {
	m.t.Helper()
	for _, line := range m.trace[max(0, len(m.trace)-*modelTrace):] {
		m.t.Log(line)
	}
	m.t.Fatalf("seed %d at %v: %s", m.seed, m.now.Sub(t0), fmt.Sprintf(format, args...))
}

func (m *model) note(format string, args ...any) {
	m.trace = append(m.trace, fmt.Sprintf("%8.3f ", m.now.Sub(t0).Seconds())+fmt.Sprintf(format, args...))
}

const extension = time.Second

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rng: rand.New(rand.NewPCG(seed, 7)), seed: seed, now: t0, leases: map[int64]*truth{}, tally: map[string]int{}}
	for i := range 3 {
		m.who = append(m.who, &subject{number: i + 1, t: New(Options{Extension: extension, Checkpoints: seed%2 == 0}), leases: map[int64]Lease{}, asked: map[uint64]time.Time{}, begun: map[int]int64{}})
	}
	m.elect()
	return m
}

// elect makes somebody lead the next term. Who led may hear of it later.
func (m *model) elect() {
	m.term++
	x := m.who[m.rng.IntN(len(m.who))]
	m.leader = uint64(x.number)
	for _, o := range m.who {
		if o != x && (o.thinks == 0 || m.rng.IntN(2) == 0) {
			m.think(o, 0)
		}
	}
	m.think(x, m.term)
	m.log = append(m.log, entry{term: m.term, start: true})
	m.tally["terms"]++
}

func (m *model) think(x *subject, term uint64) {
	if x.thinks == term {
		return
	}
	m.note("member %d leads %d", x.number, term)
	x.thinks, x.asked = term, map[uint64]time.Time{}
	x.t.Lead(term)
	m.act(x)
}

// real tells whether a member leads the term that the quorum follows.
func (m *model) real(x *subject) bool { return x.thinks != 0 && x.thinks == m.term }

// apply lets a member apply some of the log, a batch at a time: effects come after the batch,
// as in the server.
func (m *model) apply(x *subject) {
	n := m.rng.IntN(len(m.log) - x.applied + 1)
	batch := m.log[x.applied : x.applied+n]
	var effects []func()
	for _, e := range batch {
		effects = append(effects, m.applyOne(x, e)...)
	}
	x.applied += n
	for _, fn := range effects {
		fn()
	}
	m.act(x)
}

func (m *model) applyOne(x *subject, e entry) []func() {
	switch {
	case e.start:
		return []func(){func() {
			if x.t.Started(e.term, m.now, maps.Values(x.leases)) {
				m.note("the clocks of member %d run in term %d, %d leases", x.number, e.term, len(x.leases))
				m.tally["promotions"]++
			}
		}}
	case e.grant.ID != 0:
		x.leases[e.grant.ID] = e.grant
		return []func(){func() { x.t.Granted(Lease{ID: e.grant.ID, TTL: e.grant.TTL}, m.now) }}
	case e.checkpoint != nil:
		c := *e.checkpoint
		l, ok := x.leases[c.ID]
		if !ok {
			return nil
		}
		l.Remaining = c.Remaining
		x.leases[c.ID] = l
		return []func(){func() { x.t.Checkpointed(Lease{ID: c.ID, Remaining: c.Remaining}, m.now) }}
	default:
		if _, ok := x.leases[e.revoke]; !ok {
			return nil
		}
		delete(x.leases, e.revoke)
		return []func(){func() { x.t.Revoked(e.revoke) }}
	}
}

// act does what a tenure wants done: under its term or not at all.
func (m *model) act(x *subject) {
	var a Actions
	x.t.Take(&a)
	if work := len(a.Revoke) + len(a.Checkpoint) + int(a.Confirm); work > 0 && (a.Term == 0 || a.Term != x.thinks) {
		m.failf("member %d, which leads %d, acts in term %d", x.number, x.thinks, a.Term)
	}
	for _, id := range a.Revoke {
		m.revoke(x, id)
	}
	for _, c := range a.Checkpoint {
		if m.real(x) && m.rng.IntN(10) > 0 { // else it is lost on the way to the log
			m.log = append(m.log, entry{term: a.Term, checkpoint: &c})
			m.tally["checkpoints"]++
			m.note("member %d checkpoints lease %d at %d", x.number, c.ID, c.Remaining)
		}
	}
	if a.Confirm != 0 {
		x.asked[a.Confirm] = m.now
	}
	for _, r := range a.Answers {
		m.told(x, r)
	}
}

func (m *model) revoke(x *subject, id int64) {
	lease := m.leases[id]
	if !m.real(x) {
		m.tally["revokes of the deposed"]++
		return // its term is over: node drops it, or it is never committed
	}
	if m.rng.IntN(10) == 0 {
		return // refused by a full queue
	}
	if m.now.Before(lease.promised) {
		m.failf("member %d revokes lease %d, whose keeper was told that it lives until %v", x.number, id, lease.promised.Sub(t0))
	}
	if !lease.gone {
		m.note("member %d revokes lease %d", x.number, id)
		m.tally["revokes"]++
	}
	lease.gone = true
	m.log = append(m.log, entry{term: x.thinks, revoke: id})
}

// told is a keeper that hears the answer.
func (m *model) told(x *subject, r Answer) {
	number := r.To.(int)
	id, ok := x.begun[number]
	if !ok {
		m.failf("renewal %d is answered twice", number)
	}
	delete(x.begun, number)
	lease := m.leases[id]
	switch r.Err {
	case nil:
		if r.TTL != int64(lease.ttl/time.Second) {
			m.failf("lease %d of %v is renewed to %d", id, lease.ttl, r.TTL)
		}
		if lease.gone {
			m.failf("lease %d is renewed at member %d after it was revoked", id, x.number)
		}
		if m.term != x.thinks {
			m.failf("member %d renews lease %d in term %d; the quorum is in %d", x.number, id, x.thinks, m.term)
		}
		if until := m.now.Add(lease.ttl); until.After(lease.promised) {
			lease.promised = until
		}
		m.note("member %d has renewed lease %d", x.number, id)
		m.tally["renewals"]++
	case api.ErrLeaseNotFound:
		if !lease.gone {
			m.failf("member %d says that lease %d is gone, which nobody has revoked", x.number, id)
		}
		m.tally["renewals of the gone"]++
	case ErrNotPrimary, api.ErrTimeout:
		m.tally["renewals elsewhere"]++
	default:
		m.failf("renewal of %d: %v", id, r.Err)
	}
}

// confirm lets a round of a member end. A quorum confirms it only if it began in the term
// that the quorum still follows, and the answer counts when all that was committed is
// applied.
func (m *model) confirm(x *subject) {
	for round := range x.asked {
		delete(x.asked, round)
		switch {
		case !m.real(x) && m.rng.IntN(2) == 0:
			x.t.Confirmed(x.thinks, round, api.ErrTimeout, m.now)
		case !m.real(x):
			x.asked[round] = m.now // it waits
			return
		default:
			for x.applied < len(m.log) {
				m.apply(x)
			}
			x.t.Confirmed(x.thinks, round, nil, m.now)
			m.tally["rounds"]++
		}
		m.act(x)
		return
	}
}

func (m *model) pass(d time.Duration) { m.now = m.now.Add(d) }

func (m *model) grant() {
	m.next++
	ttl := []int64{1, 2, 5, 10, 30, 400, 900}[m.rng.IntN(7)]
	m.leases[m.next] = &truth{ttl: seconds(ttl), promised: m.now.Add(seconds(ttl))}
	m.log = append(m.log, entry{term: m.term, grant: Lease{ID: m.next, TTL: ttl}})
}

func (m *model) renew() {
	if m.next == 0 {
		return
	}
	x := m.who[m.rng.IntN(len(m.who))]
	if m.rng.IntN(3) > 0 {
		x = m.who[m.leader-1]
	}
	number := len(m.trace)*1000 + m.rng.IntN(1000)
	id := 1 + m.rng.Int64N(m.next)
	m.note("renewal %d of lease %d at member %d", number, id, x.number)
	x.begun[number] = id
	x.t.Renew(number, id, m.now)
	m.act(x)
}

func (m *model) step() {
	x := m.who[m.rng.IntN(len(m.who))]
	switch n := m.rng.IntN(1000); {
	case n < 5:
		m.elect()
	case n < 15:
		if !m.real(x) {
			m.think(x, 0) // it hears at last
		}
	case n < 60:
		m.grant()
	case n < 300:
		m.renew()
	case n < 500:
		m.confirm(x)
	case n < 700:
		m.apply(x)
	case n < 900:
		x.t.Tick(m.now, m.rng.IntN(10) > 0)
		m.act(x)
	default:
		m.pass(time.Duration(m.rng.IntN(int(2 * time.Second))))
		if m.rng.IntN(50) == 0 {
			m.pass(time.Duration(m.rng.IntN(int(400 * time.Second))))
		}
	}
}

// calm lets the last leader rule on without renewals: every lease is gone by its TTL, plus the
// extension if it was promoted meanwhile, and every renewal is answered.
func (m *model) calm() {
	x := m.who[m.leader-1]
	for _, o := range m.who {
		if o != x {
			m.think(o, 0)
		}
	}
	bound := map[int64]time.Time{}
	for x.applied < len(m.log) || x.t.Term() != m.term {
		m.apply(x)
	}
	for id, l := range m.leases {
		// What waits is renewed once more when it is confirmed; a pause counts from now.
		bound[id] = m.now.Add(l.ttl + extension)
	}
	for i := 0; len(x.leases) > 0 || len(x.begun) > 0; i++ {
		for id := range x.leases {
			if late := m.now.Sub(bound[id]); late > 30*time.Second { // retries of what was refused
				m.failf("lease %d is not revoked %v after its time", id, late)
			}
		}
		for len(x.asked) > 0 {
			m.confirm(x)
		}
		x.t.Tick(m.now, true)
		m.act(x)
		for x.applied < len(m.log) {
			m.apply(x)
		}
		m.pass(TickEvery)
	}
	for _, o := range m.who {
		if len(o.begun) > 0 {
			m.failf("%d renewals at member %d are never answered", len(o.begun), o.number)
		}
	}
}

// TestModel: whatever happens, a lease whose renewals are answered is not revoked, one that
// nobody renews is, nothing is done under another term, and every renewal has one answer.
func TestModel(t *testing.T) {
	short.SkipSlow(t)
	first, runs := uint64(1), *modelRuns
	if *modelSeed != 0 {
		first, runs = *modelSeed, 1
	}
	tally := map[string]int{}
	for seed := first; seed < first+uint64(runs); seed++ {
		m := newModel(t, seed)
		for range 3000 {
			m.step()
		}
		m.calm()
		for k, n := range m.tally {
			tally[k] += n
		}
	}
	for _, k := range slices.Sorted(maps.Keys(tally)) {
		t.Logf("%8d %s", tally[k], k)
	}
	for _, k := range []string{"promotions", "renewals", "revokes", "checkpoints", "renewals elsewhere", "renewals of the gone", "revokes of the deposed", "rounds"} {
		if tally[k] == 0 && runs > 1 {
			t.Errorf("the model has met no %s", k)
		}
	}
}
