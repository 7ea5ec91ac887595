package replica

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"iter"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/ops/output/human"
)

// Record stands for one version of a key.
type Record struct {
	Key      uint64 // its hash
	Revision int64
	Order    uint32 // within the revision
	Sum      uint32 // of the value, the lease and the counters; 0 for a deletion
}

// Contents are all records of a copy.
type Contents struct {
	records   []Record // by key, and then from the oldest
	compacted int64
}

// NewContents takes over the records of a store that is compacted up to a revision.
func NewContents(records []Record, compacted int64) Contents {
	slices.SortFunc(records, func(a, b Record) int {
		if a.Key != b.Key {
			return cmp.Compare(a.Key, b.Key)
		}
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Order, b.Order))
	})
	return Contents{records, compacted}
}

// next returns the first key that exists at a revision, and the records after that key's.
func next(records []Record, revision int64) (found Record, rest []Record) {
	for len(records) > 0 && found.Sum == 0 {
		for key := records[0].Key; len(records) > 0 && records[0].Key == key; records = records[1:] {
			if records[0].Revision <= revision {
				found = records[0]
			}
		}
	}
	return found, records
}

// pairs yields each key that exists in a or b at a revision. Where it does not, the record is zero.
func pairs(a, b []Record, revision int64) iter.Seq2[Record, Record] {
	return func(yield func(Record, Record) bool) {
		x, a := next(a, revision)
		y, b := next(b, revision)
		for x.Sum != 0 || y.Sum != 0 {
			var left, right Record
			inA, inB := x.Sum != 0 && (y.Sum == 0 || x.Key <= y.Key), y.Sum != 0 && (x.Sum == 0 || y.Key <= x.Key)
			if inA {
				left = x
				x, a = next(a, revision)
			}
			if inB {
				right = y
				y, b = next(b, revision)
			}
			if !yield(left, right) {
				return
			}
		}
	}
}

// Digest stands for the keys at a revision, with their values. It is never 0.
func (c Contents) Digest(revision int64) uint64 {
	h := fnv.New64a()
	var encoded []byte
	for r := range pairs(c.records, nil, revision) {
		encoded = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(encoded[:0], r.Key), r.Sum)
		h.Write(encoded)
	}
	return max(h.Sum64(), 1)
}

// namedKeys bounds the keys that a [Dispute] names.
const namedKeys = 5

// Dispute is the result of comparing two copies.
type Dispute struct {
	Revision      int64
	Equal, Differ int      // the numbers of keys
	Hashes        []uint64 // of the first keys that differ
	Keys          []string // their names, which the caller of [Contents.Compare] looks up
}

func (d Dispute) String() string {
	names := lists.Map(d.Keys, func(key string) string { return human.Key([]byte(key)) })
	if more := d.Differ - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return fmt.Sprintf("%s at revision %d (%s)", human.Count(d.Differ, "key"), d.Revision, strings.Join(names, ", "))
}

// Compare compares the keys and values at a revision. A store that is compacted beyond it has dropped the keys that
// changed later, so only those that it still has count.
func (c Contents) Compare(other Contents, revision int64) Dispute {
	d := Dispute{Revision: revision}
	for ours, theirs := range pairs(c.records, other.records, revision) {
		switch {
		case ours.Sum == theirs.Sum && ours.Revision == theirs.Revision:
			d.Equal++
		case ours.Sum == 0 && c.compacted > revision, theirs.Sum == 0 && other.compacted > revision:
		default:
			if d.Differ++; d.Differ <= namedKeys {
				d.Hashes = append(d.Hashes, ours.Key|theirs.Key)
			}
		}
	}
	return d
}

// CommonRevision returns the highest revision at which two copies of one history must have the same data. Logs that
// end in one term continue each other. Otherwise the entries that were not known to be committed may differ.
func CommonRevision(a, b Copy) int64 {
	if a.LastTerm == b.LastTerm {
		return min(a.Revision, b.Revision)
	}
	return min(a.History.Revision, b.History.Revision)
}

// Values is what the comparison of a copy with the others has found. It is zero without one.
type Values struct {
	Digest   uint64             // of its newest keys
	Disputes map[string]Dispute // with the copies that differ from it, by their names
}

// contradiction says how the data of two copies differs although their logs allow no difference, or returns "".
func contradiction(a, b Copy) string {
	d, disputed := a.Values.Disputes[b.Name]
	switch {
	case disputed:
		return fmt.Sprintf("%s and %s differ in %s", a.Name, b.Name, d)
	case a.Comparable(b) && !a.Salvaged && !b.Salvaged && compareLogs(a, b) == 0 && a.Revision != b.Revision:
		return fmt.Sprintf("%s and %s differ: one log has led to the revisions %d and %d", a.Name, b.Name, a.Revision, b.Revision)
	}
	return ""
}
