package stall

import (
	"cmp"
	"slices"
	"time"
)

// Handover returns the follower that should take over now, and why; 0 if leadership should stay.
// After returning one, it returns none for a time that doubles with each attempt.
func (p *Pace) Handover(m *Monitor, now time.Duration) (to uint64, why Cause) {
	why, lasted := m.trouble()
	if why == None && p.slowCount >= slowWrites && p.slowUntil-p.slowSince >= 2*m.unit {
		why = SlowLog
	}
	if why != Log && p.stranded(m, now) {
		why = NoQuorum
	}
	if p.asks = false; why == None || now < p.retryAt {
		return 0, None
	}
	v := p.choose(m, why, lasted, now)
	if v == nil {
		return 0, None
	}
	p.retryAt = now + 2*m.unit<<min(p.attempts, 3)
	p.attempts++
	v.tried++
	return v.id, why
}

// AsksReach reports whether the followers should find out how many of the others they reach. A leader
// that cannot commit asks this, because the voters that it misses may be down or only cut off from it.
func (p *Pace) AsksReach() bool { return p.asks }

// stranded reports whether the leader keeps its quorum only with the heartbeat responses of stalled followers.
func (p *Pace) stranded(m *Monitor, now time.Duration) bool {
	working, stalled := 1, 0
	for i := range p.followers {
		switch v := &p.followers[i]; {
		case !v.responds(m, now):
		case v.fitness == Stalled:
			stalled++
		default:
			working++
		}
	}
	return stalled > 0 && working < p.quorum()
}

// Successor returns the follower that should take over from a leader that is about to stop; 0 if
// none responds.
func (p *Pace) Successor(m *Monitor, now time.Duration) uint64 {
	if v := p.best(now, func(v *voter) bool { return v.responds(m, now) }); v != nil {
		return v.id
	}
	return 0
}

// Unhealthy returns the followers that are a poor choice as the next leader: those in trouble, and those
// that a healthy one outranks.
func (p *Pace) Unhealthy(m *Monitor, now time.Duration) (ids []uint64) {
	healthy := func(v voter) bool {
		return v.fitness < Unfit && v.responds(m, now) && v.latency(now) <= p.usual(m, now)
	}
	for _, v := range p.followers {
		outranked := slices.ContainsFunc(p.followers, func(w voter) bool { return w.rank > v.rank && healthy(w) })
		if outranked || !healthy(v) {
			ids = append(ids, v.id)
		}
	}
	return ids
}

func (v *voter) responds(m *Monitor, now time.Duration) bool {
	return v.heard != 0 && now-v.heard <= m.unit/2
}

// usual is the latency up to which a follower's log is no worse than the leader's healthy one.
func (p *Pace) usual(m *Monitor, now time.Duration) time.Duration {
	return max(m.unit/4, 2*p.own.latency(now))
}

// quickWithin is the latency up to which a voter is worth an election, which takes several of its writes.
// It grows with the time that the leader's trouble has lasted.
func (p *Pace) quickWithin(m *Monitor, why Cause, lasted time.Duration) time.Duration {
	switch why {
	case Log:
		return lasted / slowRatio
	case SlowLog:
		return p.own.took / slowRatio
	case NoQuorum:
		return max(m.unit/4, 2*p.own.took)
	}
	return max(m.unit/4, lasted/(2*slowRatio)) // a database commit syncs twice
}

// choose returns the best follower that does not share the leader's trouble, if that follower can win an
// election and then commit. A failed handover leaves the cluster without a leader until the trouble ends.
func (p *Pace) choose(m *Monitor, why Cause, lasted, now time.Duration) *voter {
	limit := p.quickWithin(m, why, lasted)
	quick := func(v *voter) bool { return v.responds(m, now) && v.latency(now) <= limit && v.fitness != Stalled }
	stuck := why == Log || why == NoQuorum // the leader cannot commit by its own means
	votes, possible := 0, 0
	if !stuck && why != SlowLog && p.own.latency(now) <= limit {
		votes++
	}
	for i := range p.followers {
		v := &p.followers[i]
		// It may be waiting for a snapshot, which a stalled disk cannot produce.
		starved := m.log.age >= patienceUnits*m.unit && v.fitness != Stalled
		switch {
		case quick(v):
			votes++
		case stuck && (starved || !v.responds(m, now)):
			possible++
		}
	}
	if votes+possible < p.quorum() {
		return nil
	}
	p.asks = votes > 0 && votes < p.quorum()
	return p.best(now, func(v *voter) bool {
		switch {
		case stuck:
			return quick(v) && max(votes, 1+v.reach) >= p.quorum()
		case why == Apply && m.condition.Stalled == None:
			return quick(v) && v.fitness == Fit // one that does not report may be applying the same long entry
		}
		return quick(v) && v.fitness < Unfit
	})
}

// best returns the most promising of the eligible followers, or nil.
func (p *Pace) best(now time.Duration, eligible func(*voter) bool) (best *voter) {
	preference := map[Fitness]int{Fit: -1, Unfit: 1, Stalled: 2}
	for i := range p.followers {
		v := &p.followers[i]
		if !eligible(v) {
			continue
		}
		if best == nil || cmp.Or(
			cmp.Compare(v.tried, best.tried),
			cmp.Compare(v.latency(now)/slowAbove, best.latency(now)/slowAbove),
			cmp.Compare(preference[v.fitness], preference[best.fitness]),
			cmp.Compare(best.rank, v.rank),
			cmp.Compare(best.match, v.match),
		) < 0 {
			best = v
		}
	}
	return best
}
