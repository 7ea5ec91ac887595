package rollout

import (
	"encoding/json"
	"slices"
	"time"

	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/plan"
)

// recordServing is the kind of record that ends a member's downtime. Its ready step goes on to
// compare data, which takes minutes on a large store.
const recordServing journal.Kind = "serving"

// recordStopping is the kind of record that begins the downtime of a member whose stop step has prepared a restart.
const recordStopping journal.Kind = "stopping"

// measure reads from the records of an operation how long each member was away. steps are by ID.
func measure(recs []record, steps map[string]plan.Step, names []string) (out []MemberSummary) {
	for _, name := range names {
		d := downtime{MemberSummary: MemberSummary{Name: name}}
		for _, rec := range recs {
			if s := steps[rec.Step]; s.Member == name {
				d.take(s.Kind, rec)
			} else {
				d.takeOutage(s.Kind, rec)
			}
		}
		d.Incomplete = d.Incomplete || !d.asked.IsZero() // it has not been seen to serve again
		out = append(out, d.MemberSummary)
	}
	return out
}

// downtime follows one member through the records.
type downtime struct {
	MemberSummary
	asked    time.Time // when it was asked to stop; zero unless it is away
	repeated bool      // since then, a stop was begun again
	ended    bool
	served   bool // its ready step has yet to count the restart
}

// take takes a record of one of the member's own steps.
func (d *downtime) take(step plan.Kind, rec record) {
	away := !d.asked.IsZero()
	switch {
	case step == plan.Stop && rec.Kind == journal.Intent:
		if d.repeated = away; !away {
			d.asked = rec.Time
		}
	case rec.Kind == recordStopping && !d.ended:
		d.asked = rec.Time
	case step == plan.Stop && rec.Kind == journal.Failed:
		d.asked = time.Time{}
	case step == plan.Stop && rec.Kind == journal.Done && away && !d.ended:
		d.Ending += rec.Time.Sub(d.asked).Seconds()
		d.ended = true
		d.Incomplete = d.Incomplete || (rec.Text == control.WasNotRunning && !d.repeated)
	case step == plan.Ready && rec.Kind == recordServing:
		d.served = d.served || away
		d.back(rec.Time)
	case step == plan.Ready && rec.Kind == journal.Done:
		d.Moves++
		d.Incomplete = d.Incomplete || !(away || d.served) // it was down before
		d.served = false
		d.back(rec.Time)
	}
}

// takeOutage takes a record that may be of a restart of all members at once.
func (d *downtime) takeOutage(step plan.Kind, rec record) {
	switch {
	case step == plan.StopAll && rec.Kind == journal.Intent && d.asked.IsZero():
		d.asked = rec.Time
	case step == plan.StartAll && rec.Kind == journal.Done && !d.asked.IsZero():
		d.Moves++
		d.back(rec.Time)
	case rec.Kind == recordRunning:
		var running []runningMember
		_ = json.Unmarshal([]byte(rec.Text), &running) // the record has a checksum
		served := func(m runningMember) bool { return m.Name == d.Name && m.Healthy }
		d.Incomplete = d.Incomplete || !slices.ContainsFunc(running, served)
	case rec.Kind == recordAbandoned: // the members are started without a step
		d.Incomplete, d.asked = true, time.Time{}
	}
}

// back ends an absence, if there is one.
func (d *downtime) back(at time.Time) {
	if !d.asked.IsZero() {
		down := at.Sub(d.asked).Seconds()
		d.Down, d.Longest = d.Down+down, max(d.Longest, down)
	}
	d.asked, d.ended = time.Time{}, false
}
