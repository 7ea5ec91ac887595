package merge

import (
	"cmp"
	"slices"

	"theseus/internal/ops/data/salvage/pages"
)

// Outline stands for the records of a database, to compare its history with that of another. IDs cannot do
// that, because a cluster that was wiped or restored keeps them and uses its revisions again.
type Outline struct {
	marks  []mark
	sorted bool
}

// mark stands for one copy of a record.
type mark struct {
	pages.Revision
	put      Put
	size     uint32 // of the key and the value
	counters uint32 // a digest of its create revision and version; 0 for a deletion
}

// Put stands for a key with a value.
type Put struct{ key, value uint32 }

// PutOf returns the Put of a key and a value.
func PutOf(key, value []byte) Put { return Put{Sum(key), Sum(value)} }

func countersOf(create, version int64) uint32 { return uint32(create<<8 + version) }

// Add adds a copy of a record, unless it shows signs of damage.
func (o *Outline) Add(r pages.Record) {
	if r.Trust >= pages.Spanning && len(r.Key) > 0 {
		size := uint32(len(r.Key) + len(r.Value))
		o.marks = append(o.marks, mark{r.Revision, PutOf(r.Key, r.Value), size, countersOf(r.Create, r.Version)})
		o.sorted = false
	}
}

// Outline returns the outline of the records so far.
func (e *Evidence) Outline() *Outline {
	o := &Outline{marks: make([]mark, 0, len(e.records))}
	for _, r := range e.records {
		if name := e.names[r.key]; r.trust >= pages.Spanning && name != "" {
			put := Put{Sum([]byte(name)), r.value.Sum}
			o.marks = append(o.marks, mark{r.Revision, put, uint32(len(name)) + r.value.Size, countersOf(r.create, r.version)})
		}
	}
	return o
}

func (o *Outline) sort() {
	if !o.sorted {
		slices.SortFunc(o.marks, func(a, b mark) int { return cmp.Or(a.Compare(b.Revision), cmp.Compare(a.put.value, b.put.value)) })
		o.marks = slices.Compact(o.marks)
		o.sorted = true
	}
}

// Records returns the number of different records.
func (o *Outline) Records() int {
	o.sort()
	return len(o.marks)
}

// Newest returns the highest revision, or 0.
func (o *Outline) Newest() int64 {
	if o.sort(); len(o.marks) == 0 {
		return 0
	}
	return o.marks[len(o.marks)-1].Main
}

// LastPuts returns the last n puts, or all if there are fewer.
func (o *Outline) LastPuts(n int) (puts []Put) {
	o.sort()
	for _, m := range slices.Backward(o.marks) {
		if len(puts) == n {
			break
		}
		if m.counters != 0 {
			puts = append(puts, m.put)
		}
	}
	return puts
}

// HasMost reports whether it has more than half of some puts.
func (o *Outline) HasMost(puts []Put) bool {
	found := map[Put]bool{}
	for _, m := range o.marks {
		if slices.Contains(puts, m.put) {
			found[m.put] = true
		}
	}
	return 2*len(found) > len(puts)
}

// Kinship is the result of [Outline.Compare]. It is zero if no revision is in both.
type Kinship struct {
	// Forked says that the two differ by more than damage explains.
	Forked bool
	// Shared is the last revision up to which they are known to have one history, or 0.
	Shared int64
}

// tally counts the revisions that two outlines have.
type tally struct {
	equal   int
	similar int // they differ in one field, and in no length
	other   int
}

// isDamage reports whether the differences are few enough for damage, which rarely makes a record of another shape.
func (t tally) isDamage() bool {
	return t.equal > 0 && t.similar <= 2+t.equal/10 && t.other <= t.equal/100
}

// Compare tells damage from a fork. Damage hits single records, and a fork all records from some revision on.
func (o *Outline) Compare(other *Outline) (k Kinship) {
	o.sort()
	other.sort()
	var all, shared tally // shared ends with the last equal record
	a, b := o.marks, other.marks
	for len(a) > 0 && len(b) > 0 {
		at := a[0].Revision
		if b[0].Compare(at) < 0 {
			at = b[0].Revision
		}
		m, n := leading(a, at), leading(b, at)
		switch fields := distance(a[:m], b[:n]); {
		case m == 0 || n == 0:
		case fields == 0:
			all.equal++
			shared = all
			k.Shared = at.Main
		case fields == 1:
			all.similar++
		default:
			all.other++
		}
		a, b = a[m:], b[n:]
	}
	if all == (tally{}) {
		return Kinship{}
	}
	if !shared.isDamage() {
		return Kinship{Forked: true}
	}
	k.Forked = all.other > shared.other || all.similar > shared.similar+1
	return k
}

// leading counts the first marks that have a revision.
func leading(marks []mark, at pages.Revision) (n int) {
	for n < len(marks) && marks[n].Revision == at {
		n++
	}
	return n
}

// maxCompared bounds the copies of a record that are compared with each other.
const maxCompared = 16

// distance returns in how many fields the two closest copies differ. Another size counts as all.
func distance(ours, theirs []mark) int {
	least := 3
	for _, a := range ours[:min(len(ours), maxCompared)] {
		for _, b := range theirs[:min(len(theirs), maxCompared)] {
			fields := 0
			for _, differs := range []bool{a.put.key != b.put.key, a.put.value != b.put.value, a.counters != b.counters} {
				if differs {
					fields++
				}
			}
			if a.size == b.size {
				least = min(least, fields)
			}
		}
	}
	return least
}
