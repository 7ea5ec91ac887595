package stall

import "time"

// Rank records a follower's leader priority, relative to the default. Among followers that are equally
// healthy, the one with the highest is the first choice as the next leader.
func (p *Pace) Rank(id uint64, rank int) {
	if v := p.find(id); v != nil {
		v.rank = rank
	}
}

// CouldLead reports whether these rules allow a handover to a follower for another reason than storage,
// and how many other followers it reaches. They allow none while the leader itself is in trouble, because
// [Pace.Handover] decides then.
func (p *Pace) CouldLead(m *Monitor, id uint64, now time.Duration) (ok bool, reach int) {
	v := p.find(id)
	if v == nil || m.Troubled() || p.stranded(m, now) {
		return false, 0
	}
	caughtUp := v.match > 0 && (v.timed == 0 || now-v.since <= m.unit/2)
	// etcd does not report on its storage, so only its latency shows a slow disk.
	fit := v.fitness == Fit || (v.fitness == Unknown && v.latency(now) <= p.usual(m, now))
	return v.responds(m, now) && caughtUp && fit, v.reach
}

// Troubled reports whether the member would give the leadership up because of its storage.
func (m *Monitor) Troubled() bool {
	why, _ := m.trouble()
	return why != None
}
