package stall

import (
	"testing"
	"time"
)

const tick = 100 * time.Millisecond

// hold shows a monitor the same sample for a time.
func hold(m *Monitor, s Sample, d time.Duration) (c Condition) {
	for range d/tick + 1 {
		c = m.Tick(s)
	}
	return c
}

func TestMonitor(t *testing.T) {
	const busy = Activity(1)
	for name, c := range map[string]struct {
		sample Sample
		after  time.Duration
		want   Condition
	}{
		"log":      {Sample{Log: busy}, 7 * time.Second, Condition{Log}},
		"database": {Sample{Flush: busy}, 15 * time.Second, Condition{Flush}},
		"apply":    {Sample{Apply: busy}, 7 * time.Second, Condition{Apply}},
	} {
		m := NewMonitor(tick, 200*time.Millisecond) // a short election timeout lowers no limit
		if got := hold(&m, c.sample, c.after-tick); got != (Condition{}) {
			t.Errorf("%s: %v too early", name, got)
		}
		if got := m.Tick(c.sample); got != c.want || m.Fitness() == Fit {
			t.Errorf("%s: %v and fitness %d; want %v", name, got, m.Fitness(), c.want)
		}
		if got := m.Tick(Sample{}); got != (Condition{}) {
			t.Errorf("%s: %v after the operation has ended", name, got)
		}
	}
}

func TestProgressIsNoStall(t *testing.T) {
	m := NewMonitor(tick, time.Second)
	var apply Meter
	apply.Begin()
	for range 200 {
		if apply.Progress(); m.Tick(Sample{Apply: apply.Read()}) != (Condition{}) || !m.Prompt() {
			t.Fatal("a long batch that makes progress counts as a stall")
		}
	}
}

func TestStallOutlastsOneWrite(t *testing.T) {
	m := NewMonitor(tick, time.Second)
	hold(&m, Sample{Log: 1}, 8*time.Second)
	if got := hold(&m, Sample{Log: 3}, time.Second); got.Stalled != Log {
		t.Errorf("%v during the next write, which is as slow", got)
	}
}

// TestSuccessor: member 1 leads, and both followers acknowledge at once.
func TestSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		sample  Sample
		fitness [2]Fitness // of members 2 and 3
		want    uint64
	}{
		"healthy":                     {Sample{}, [2]Fitness{Fit, Fit}, 0},
		"restoring":                   {Sample{Restoring: true}, [2]Fitness{Fit, Fit}, 0},
		"log, beside etcd":            {Sample{Log: 1}, [2]Fitness{Unknown, Unknown}, 2},
		"log, Theseus preferred":      {Sample{Log: 1}, [2]Fitness{Unknown, Fit}, 3},
		"log, no quorum":              {Sample{Log: 1}, [2]Fitness{Stalled, Fit}, 0},
		"low space":                   {Sample{LowSpace: true}, [2]Fitness{Unfit, Unknown}, 3},
		"low space everywhere":        {Sample{LowSpace: true}, [2]Fitness{Unfit, Unfit}, 0},
		"long apply":                  {Sample{Apply: 1}, [2]Fitness{Unfit, Fit}, 3},
		"long apply, perhaps in etcd": {Sample{Apply: 1}, [2]Fitness{Unknown, Unknown}, 0},
	} {
		m, now := NewMonitor(tick, time.Second), time.Minute
		hold(&m, c.sample, 2*time.Second)
		var p Pace
		p.SetVoters(1, []uint64{1, 2, 3})
		p.Appended(7, now)
		for i, f := range c.fitness {
			p.Acknowledged(uint64(i+2), 7, now)
			p.Responded(uint64(i+2), f, 0, now)
		}
		if to, why := p.Handover(&m, now); to != c.want {
			t.Errorf("%s: handover to %d for %q; want %d", name, to, why, c.want)
		}
		if to, _ := p.Handover(&m, now+tick); to != 0 {
			t.Errorf("%s: another handover at once, to %d", name, to)
		}
	}
}

// leading returns the pace of member 1, whose followers 2 and 3 have not acknowledged its entry 7 yet.
func leading(now time.Duration) *Pace {
	var p Pace
	p.SetVoters(1, []uint64{1, 2, 3})
	p.Appended(7, now)
	return &p
}

// TestSuccessorNeedsAQuorum: the leader's log has stalled, and it does not hear from member 3.
func TestSuccessorNeedsAQuorum(t *testing.T) {
	m, now := NewMonitor(tick, time.Second), time.Minute
	hold(&m, Sample{Log: 1}, 20*time.Second)
	p := leading(now)
	p.Acknowledged(2, 7, now)
	p.Responded(2, Fit, 0, now)
	if to, _ := p.Handover(&m, now); to != 0 || !p.AsksReach() {
		t.Errorf("handover to %d, asks %v; want only the question whom the follower reaches", to, p.AsksReach())
	}
	p.Responded(2, Fit, 1, now)
	if to, _ := p.Handover(&m, now); to != 2 {
		t.Errorf("handover to %d, although member 2 reaches member 3", to)
	}
}

// TestLeaderWaitsForEtcdFollowers: their silence is excused only while the leader's own log is slow too.
func TestLeaderWaitsForEtcdFollowers(t *testing.T) {
	for name, c := range map[string]struct {
		own     Sample
		fitness Fitness
		silence time.Duration
		want    bool
	}{
		"equally slow":      {Sample{Log: 1}, Unknown, 4 * time.Second, true},
		"silent for long":   {Sample{Log: 1}, Unknown, 5 * time.Second, false},
		"a fast leader":     {Sample{}, Unknown, 2 * time.Second, false},
		"Theseus followers": {Sample{Log: 1}, Fit, 2 * time.Second, false},
	} {
		m, began := NewMonitor(tick, time.Second), time.Minute
		p := leading(began)
		p.Responded(2, c.fitness, 0, began)
		p.Responded(3, c.fitness, 0, began)
		hold(&m, c.own, c.silence)
		if got := p.Waits(&m, began+c.silence); got != c.want {
			t.Errorf("%s: waits %v, want %v", name, got, c.want)
		}
	}
}
