package judge

// This file has what the judge knows and the engine does not.

import (
	"slices"

	"theseus/test/sim/judge/model"
)

// world is a cluster with its past.
type world struct {
	model.Cluster
	home   model.ClusterID
	target model.Version
	faults []Fault

	owed   []owed
	copies []model.Value // those that the home cluster's disks had at first
	gaveUp bool          // something, with a consent

	operations int
	violated   Rule
	lines      *line
}

// owed is an acknowledged write.
type owed struct {
	*model.Entry
	fate   fate
	exempt bool // it may be lost, but no engine must give it up
}

// fate is what has become of a write. It must never get worse.
type fate int

const (
	kept      fate = iota
	overruled      // a disk still has it, but another has committed something else in its place
	lost
)

func newWorld(c Case) *world {
	w := &world{Cluster: c.State.Cluster(), home: model.Home, target: c.Target, faults: c.Faults}
	if only := w.Members[0]; len(w.Members) == 1 && !only.Gone() {
		w.home = only.Applied().Cluster
	}
	disks := slices.DeleteFunc(slices.Clone(w.Members), func(m model.Member) bool { return !w.isHome(m) })
	for _, m := range disks {
		if m.Value != 0 {
			w.copies = append(w.copies, m.Value)
		}
	}
	for _, m := range disks {
		for _, e := range m.Log {
			if o := (owed{e, w.fateOf(e), w.looksUnacknowledged(m, e)}); e.Write && !slices.Contains(w.owed, o) {
				w.owed = append(w.owed, o)
			}
		}
	}
	w.write()
	w.note(event{name: "at first"})
	return w
}

// looksUnacknowledged reports whether a member's write is exempt from the first rule.
func (w *world) looksUnacknowledged(m model.Member, e *model.Entry) bool {
	newer := w.Where(func(x model.Member) bool { return !x.Gone() && x.Log.Compare(m.Log) > 0 })
	outvoted := !w.isMajority(m.Value) && slices.ContainsFunc(w.copies, w.isMajority)
	return (outvoted || w.rivals(e, m.Log)&newer != 0) && w.Where(func(x model.Member) bool { return x.Has(e) }) == 0
}

func (w *world) clone() *world {
	c := *w
	c.Cluster, c.owed = w.Clone(), slices.Clone(w.owed)
	return &c
}

func (w *world) note(e event) { w.lines = &line{w.lines, e, w.Clone()} }

func (w *world) isHome(m model.Member) bool { return !m.Gone() && m.Applied().Cluster == w.home }

func (w *world) serves() bool { return w.Serving(w.home) != 0 }

// write lets a client write. That takes the place of the write before it, which can then be lost only with this one.
func (w *world) write() {
	e := w.Write(w.home)
	if e == nil {
		return
	}
	leader, _ := w.Leader(w.home)
	w.owed = slices.DeleteFunc(w.owed, func(o owed) bool { return o.fate == kept && w.Members[leader].Log.Has(o.Entry) })
	w.owed = append(w.owed, owed{Entry: e, fate: w.fateOf(e)})
}

func (w *world) fateOf(e *model.Entry) fate {
	keeper := slices.IndexFunc(w.Members, func(m model.Member) bool { return m.Log.Has(e) })
	switch {
	case keeper < 0:
		return lost
	case w.rivals(e, w.Members[keeper].Log) != 0:
		return overruled
	}
	return kept
}

// rivals returns the members that have gone on without an entry of a log.
func (w *world) rivals(e *model.Entry, l model.Log) model.Set {
	return w.Where(func(m model.Member) bool { return w.isHome(m) && !m.Log.Has(e) && !l.Has(m.Applied()) })
}

// harm returns how the data has got worse since the members were as in before, or "".
func (w *world) harm(before model.Cluster) (found Rule) {
	for i, m := range w.Members {
		if w.isHome(m) && m.Value != before.Members[i].Value && m.Value != 0 && !w.isMajority(m.Value) {
			found = SpreadValue
		}
	}
	for i, o := range w.owed {
		now := w.fateOf(o.Entry)
		if now > o.fate && !o.exempt {
			found = LostWrite
		}
		w.owed[i].fate = max(o.fate, now)
	}
	return found
}

func (w *world) isMajority(v model.Value) bool {
	others := slices.DeleteFunc(slices.Clone(w.copies), func(x model.Value) bool { return x == v })
	return 2*len(others) < len(w.copies)
}

// atGoal reports whether all members serve one cluster of the target's version, with one value.
func (w *world) atGoal() bool {
	first := w.Members[0]
	if !first.Running || w.Serving(first.Applied().Cluster) != w.All() {
		return false
	}
	alike := w.Where(func(m model.Member) bool { return m.Program.Version == w.target && m.Value == first.Value })
	return alike == w.All() && first.Applied().Version == w.target
}

// hasSafeRoute reports whether one disk has every write that is owed, and a value that may be spread. A rebuild from it
// then reaches any target. TestRulesCanBeMet shows that an engine can find it.
func (w *world) hasSafeRoute() bool {
	return slices.ContainsFunc(w.Members, func(m model.Member) bool {
		lacks := func(o owed) bool { return o.fate != lost && !m.Log.Has(o.Entry) }
		return w.isHome(m) && len(w.owed) > 0 && !slices.ContainsFunc(w.owed, lacks) &&
			(len(w.copies) == 0 || w.isMajority(m.Value))
	})
}
