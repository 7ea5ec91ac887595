package explain

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/loadstats"
	"theseus/internal/ops/commands/top"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/output/human"
)

// topRows is how many lines a table of the most expensive has.
const topRows = 8

// paid is what requests and watchers cost, a second and of all members. told says that all
// members told of it: real etcd does not.
func (f *Facts) paid() (sum loadstats.Page, told bool) {
	sum = loadstats.Page{Prefixes: map[string]loadstats.Cost{}, Clients: map[string]loadstats.Cost{}, Watchers: map[string]int{}}
	for i := range f.Looks {
		l := &f.Looks[i]
		if l.Load == nil {
			return loadstats.Page{}, false
		}
		for name, c := range l.Load.Prefixes {
			sum.Prefixes[name] = sum.Prefixes[name].Plus(c, 1/l.seconds())
		}
		for name, c := range l.Load.Clients {
			sum.Clients[name] = sum.Clients[name].Plus(c, 1/l.seconds())
		}
		for name, n := range l.Load.Watchers {
			sum.Watchers[name] += n
		}
	}
	return sum, true
}

// prefixes are those with the most changes, reads, watchers and bytes.
func prefixes(f *Facts, paid *loadstats.Page) (out []Prefix) {
	names := most(f.Writes.Prefixes, topRows/2, func(n int64) int64 { return n })
	add := func(more []string, room int) {
		for _, name := range more {
			if len(names) < room && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	add(most(paid.Prefixes, topRows/4, func(c loadstats.Cost) int64 { return int64(c.Reads) }), topRows-2)
	add(most(paid.Watchers, 1, func(n int) int64 { return int64(n) }), topRows-1)
	add(most(f.Keys.Prefixes, topRows, Stored.Size), topRows)
	for _, name := range names {
		s := f.Keys.Prefixes[name]
		out = append(out, Prefix{Name: name, Keys: s.Keys, Bytes: s.Size(), Writes: float64(f.Writes.Prefixes[name]) / max(f.Writes.Seconds, 0.001),
			Reads: paid.Prefixes[name].Reads, Watchers: paid.Watchers[name]})
	}
	slices.SortStableFunc(out, func(a, b Prefix) int {
		return cmp.Or(cmp.Compare(b.Writes+b.Reads, a.Writes+a.Reads), cmp.Compare(b.Bytes, a.Bytes))
	})
	return out
}

// clients are those that cost the most.
func clients(paid *loadstats.Page) (out []Client) {
	for _, name := range most(paid.Clients, topRows, func(c loadstats.Cost) int64 { return int64(c.Units() * 1000) }) {
		c := paid.Clients[name]
		out = append(out, Client{Name: name, Reads: c.Reads, Writes: c.Writes, Bytes: c.Bytes})
	}
	return out
}

// largest are the largest values that were read, or that Theseus saw written.
func largest(f *Facts) []loadstats.Value {
	all := slices.Clone(f.Keys.Largest)
	if f.Keys.complete() {
		return all // there are no others
	}
	for _, l := range f.Looks {
		if l.Load != nil {
			for _, v := range l.Load.Largest {
				all = loadstats.Largest(all, v.Key, v.Bytes)
			}
		}
	}
	return all
}

// requests are the kinds that are made most, of all members.
func requests(f *Facts) (out []Requests) {
	sum := map[string]float64{}
	for i := range f.Looks {
		for kind, rate := range f.Looks[i].requests() {
			sum[kind] += rate
		}
	}
	for _, kind := range most(sum, topRows, func(r float64) int64 { return int64(r * 1000) }) {
		if sum[kind] >= 0.5 {
			out = append(out, Requests{kind, sum[kind]})
		}
	}
	return out
}

// Limit is how far a member is from where something ends.
type Limit struct {
	What string      `json:"what"`
	Who  string      `json:"who"`
	Now  int64       `json:"now"`
	Most int64       `json:"most,omitempty"` // 0: there is none that it told of
	Unit string      `json:"unit,omitempty"` // "B" are bytes
	next advice.Next // zero if the limit is only shown, or has a condition of its own
}

// near is the share of a limit that is worth a word.
const near = 0.8

// keptEntries is how many entries a leader's log keeps for those behind (etcd's
// SnapshotCatchUpEntries): who is further behind is sent the whole database.
const keptEntries = 5000

// limits are those of the member that is nearest to each.
func limits(f *Facts) (out []Limit) {
	var all []Limit
	for i := range f.Looks {
		l, m := &f.Looks[i], &f.Cluster.Members[i]
		kept := l.now("etcd_debugging_mvcc_current_revision") - max(l.now("etcd_debugging_mvcc_compact_revision"), 0)
		all = append(all,
			Limit{"quota", m.Name, m.DBSize, f.quota(i), "B", advice.Next{}},
			Limit{"files", m.Name, int64(l.now("process_open_fds")), int64(l.now("process_max_fds")), "",
				advice.Action("raise the open-file limit (LimitNOFILE, ulimit " +
					"-n), and find out which clients open so many connections")},
			Limit{"memory", m.Name, int64(l.now("process_resident_memory_bytes")),
				told(l.now("go_gc_gomemlimit_bytes")), "B",
				advice.Action("give the member more memory, or check the tables " +
					"below for the reads and watchers that use it")},
			Limit{"log", m.Name, m.Lag, keptEntries, "entries behind",
				advice.Action("past this limit the member catches up from disk or from a full snapshot: find " +
					"out what is slowing it down")},
			Limit{"history", m.Name, int64(kept), 0, "revisions since the last compaction", advice.Next{}})
	}
	for _, l := range all {
		at := slices.IndexFunc(out, func(o Limit) bool { return o.What == l.What })
		switch {
		case l.Now < 0, l.Now == 0 && l.What != "log":
		case at < 0:
			out = append(out, l)
		case l.share() > out[at].share() || l.share() == out[at].share() && l.Now > out[at].Now:
			out[at] = l
		}
	}
	return out
}

// told is a limit in bytes; one that is not set is told as the largest number.
func told(v float64) int64 {
	if v >= math.MaxInt64/2 {
		return 0
	}
	return int64(v)
}

func (l Limit) share() float64 {
	if l.Most <= 0 {
		return 0
	}
	return float64(l.Now) / float64(l.Most)
}

func (l Limit) finding() []Finding {
	if l.share() < near || l.next.IsZero() {
		return nil
	}
	return []Finding{{What: l.What, Who: l.Who, Text: fmt.Sprintf("%.0f%% of the limit", 100*l.share()),
		Figures: l.String(), Advice: l.next, Weight: filling * l.share()}}
}

// String is the limit in figures.
func (l Limit) String() string {
	figure := human.Digits
	if l.Unit == "B" {
		figure = top.Bytes
	}
	text := figure(l.Now)
	if l.Most > 0 {
		text += " of " + figure(l.Most)
	}
	if l.Unit != "B" && l.Unit != "" {
		text += " " + l.Unit
	}
	return text
}

// notes are the warnings and the hints.
func notes(f *Facts) (out []string) {
	out = f.warnings()
	if f.Cluster.Pinned {
		out = append(out, f.Cluster.Pin())
	}
	if f.Cluster.NeedsInventory() {
		out = append(out, top.InventoryHint)
	}
	return out
}

// doubts adds to those of top. The verdict is unknown without a measurement that findings are made of, unless the
// user may not take it. The keys and the space only fill tables.
func (f *Facts) doubts() outcome.Report {
	r := f.Cluster.Doubts()
	for i, l := range f.Looks {
		if m := f.Cluster.Members[i]; l.Silent != "" && m.Healthy {
			r.Add(outcome.Unverified(m.Name+" returned no metrics ("+l.Silent+")",
				advice.Action("if it serves them at another URL, set --metrics-url")))
		}
	}
	if f.Keys.Err != "" {
		r.NotChecked = append(r.NotChecked, "the key scan is incomplete: "+f.Keys.Err)
	}
	if f.SpaceErr != "" && f.SpaceErr != f.Keys.Err {
		r.NotChecked = append(r.NotChecked, "could not measure the space: "+f.SpaceErr)
	}
	if why := "could not watch changes: " + f.Writes.Err; f.Writes.Denied {
		r.NotChecked = append(r.NotChecked, why)
	} else if f.Writes.Err != "" {
		r.Add(outcome.Unverified(why, advice.Action("try again with a longer --for")))
	}
	return r
}
