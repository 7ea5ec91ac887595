package merge

import (
	"cmp"
	"math"
	"slices"

	"theseus/internal/ops/data/salvage/pages"
)

// This file weighs the copies of a record against each other.

// Fold keeps one of the equal copies of each record, and counts the others. Calling it after each file
// keeps the memory from growing with the number of files.
func (e *Evidence) Fold() {
	slices.SortFunc(e.records, func(a, b *record) int {
		if order := a.Compare(b.Revision); order != 0 {
			return order
		}
		return cmp.Or(compareContents(a, b), cmp.Compare(a.value.In, b.value.In))
	})
	kept := e.records[:0]
	for _, r := range e.records {
		if n := len(kept); n > 0 && kept[n-1].Revision == r.Revision && compareContents(kept[n-1], r) == 0 {
			kept[n-1].absorb(r, e.OfMember[kept[n-1].value.In] && e.OfMember[r.value.In])
		} else {
			kept = append(kept, r)
		}
	}
	clear(e.records[len(kept):])
	e.records = kept
}

func compareContents(a, b *record) int {
	return cmp.Or(
		cmp.Compare(a.key, b.key), cmp.Compare(a.value.Sum, b.value.Sum), compareBools(a.deleted, b.deleted),
		cmp.Compare(a.lease, b.lease), cmp.Compare(a.create, b.create), cmp.Compare(a.version, b.version))
}

// compareBools puts false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// absorb adds what an equal copy shows. Two files are unlikely to have the same damage, but a backup may have
// copied a zeroed sector.
func (r *record) absorb(other *record, ofMembers bool) {
	r.trust = max(r.trust, other.trust)
	if r.value.In != other.value.In && (r.trust > pages.Zeroed || ofMembers) {
		r.trust = max(r.trust, pages.Copied)
	}
	r.origin = max(r.origin, other.origin)
	r.value.others = uint8(min(int(r.value.others)+int(other.value.others)+1, math.MaxUint8))
}

// byRevision yields the sorted records in groups of one revision.
func (e *Evidence) byRevision(yield func([]*record) bool) {
	for rest := e.records; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Revision == rest[0].Revision {
			n++
		}
		if !yield(rest[:n]) {
			return
		}
		rest = rest[n:]
	}
}

// bestCopy chooses among the different copies of a record. It prefers one that the log or a checksum
// confirms, then one without signs of damage, then the commonest.
func (e *Evidence) bestCopy(copies []*record, puts map[putID]occurrence) *record {
	for _, r := range copies {
		if _, logged := puts[r.putID()]; logged && !r.deleted {
			r.trust = pages.Verified
		}
	}
	if len(copies) == 1 {
		return copies[0]
	}
	first := slices.MaxFunc(copies, func(a, b *record) int { return cmp.Compare(a.origin, b.origin) })
	// Another key with another value is from before a restore, or has a changed revision.
	copies = slices.DeleteFunc(slices.Clone(copies), func(r *record) bool {
		return r.key != first.key && r.value.Sum != first.value.Sum && r.origin < first.origin
	})
	best := slices.MaxFunc(copies, func(a, b *record) int {
		return cmp.Or(
			compareBools(a.trust == pages.Verified, b.trust == pages.Verified),
			compareBools(a.trust >= pages.Spanning, b.trust >= pages.Spanning),
			compareBools(e.Leases[a.lease], e.Leases[b.lease]),
			compareBools(a.trust == pages.Copied, b.trust == pages.Copied),
			cmp.Compare(a.value.others, b.value.others), cmp.Compare(a.trust, b.trust), cmp.Compare(a.origin, b.origin))
	})
	for _, r := range copies {
		outweighed := r.trust < pages.Spanning || (best.trust == pages.Verified && r.trust != pages.Verified)
		switch {
		case r.sameWrite(best) && r.lease == best.lease:
		case outweighed && best.trust >= pages.Copied: // a lone copy without a checksum may be damaged too
			e.dispute(best, settled, r.key)
		default:
			e.dispute(best, unsettled, r.key)
		}
	}
	best.origin = first.origin
	return best
}

type disputeState uint8

const (
	undisputed disputeState = iota
	settled                 // the record is known to be right
	unsettled
)

// dispute is what contradicts a record.
type dispute struct {
	state disputeState
	rival keyID // the key that the other copy names
}

func (e *Evidence) dispute(r *record, state disputeState, rival keyID) {
	if e.disputes == nil {
		e.disputes = map[*record]dispute{}
	}
	if state > e.disputes[r].state {
		e.disputes[r] = dispute{state, rival}
	}
}

// passDispute notes that a record from the log takes the place of a stored one with another value.
func (e *Evidence) passDispute(old, derived *record) {
	if old.present() && old.origin != Log && old.trust != pages.Verified && old.Main == derived.Main && !old.sameWrite(derived) {
		derived.Sub = old.Sub
		e.dispute(derived, settled, old.key)
	}
}

// mayBeMisnamed returns the keys that may have lost their newest record to another key, by a change in its name.
func (p *replay) mayBeMisnamed() map[keyID]bool {
	keys := map[keyID]bool{}
	for r, d := range p.disputes {
		if newest := p.newest[d.rival]; d.state == unsettled && d.rival != r.key && (newest == nil || newest.Main < r.Main) {
			keys[d.rival] = true
		}
	}
	return keys
}

// Dispute is the best copy of a record that is zeroed, or of which another copy or the log has another version.
type Dispute struct {
	Key   string
	Sum   uint32 // of the value
	Lease int64
	// Doubt is Zeroed, Unconfirmed, or Corrected if this copy is known to be right.
	Doubt Doubt
}

// Matches reports whether a stored record equals the best copy.
func (d Dispute) Matches(r pages.Record) bool {
	return d.Key == string(r.Key) && d.Sum == Sum(r.Value) && d.Lease == r.Lease
}

func (p *replay) listDisputes() map[pages.Revision]Dispute {
	all := map[pages.Revision]Dispute{}
	add := func(r *record, doubt Doubt) { all[r.Revision] = Dispute{p.names[r.key], r.value.Sum, r.lease, doubt} }
	for r, d := range p.disputes {
		switch {
		case p.newest[r.key] != r && d.rival == r.key: // a later write has replaced it
		case d.state == settled:
			add(r, Corrected)
		default:
			add(r, Unconfirmed)
		}
	}
	for _, r := range p.newest {
		if r.present() && r.trust == pages.Zeroed {
			add(r, Zeroed)
		}
	}
	return all
}
