// Package merge compares the records of a database with the requests in its log. It does no I/O.
//
// Fill an [Evidence] with both. [Evidence.Audit] then finds a write that the log proves and the database
// lacks. [Evidence.Merge] finds the newest value of each key, for a database that has holes.
//
// The records and the log may come from several members and backups of one history, which an [Outline] of
// each establishes.
//
// Three facts carry the reasoning:
//   - A record never changes, and carries its revision. Any copy of it is as good as the one in the tree.
//   - Only a compaction removes records, and for good. Two neighbors in a leaf of any age therefore prove
//     that every record between them was superseded or deleted.
//   - A log entry carries no revision and no result. It makes one revision or none, so records that match
//     entries fix the revisions of the entries between them.
package merge

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"theseus/internal/ops/data/salvage/pages"
	"theseus/internal/storage/crc32c"
)

// Origin says where a record was found.
type Origin uint8

// The origins. Of two equal copies, the one with the higher origin says more about the final state.
const (
	Loose  Origin = iota // any other page
	Backup               // an intact older state
	Tree                 // a member's newest tree, if it has finished the last compaction
	Log
)

// File numbers the databases from which records were added. The caller chooses the numbers.
type File uint8

// InLog stands for the log in the place of a File.
const InLog File = math.MaxUint8

// Location says where a value can be read again.
type Location struct {
	// Offset and Size are in bytes. For InLog they are the entry's index, and the place among its [Puts].
	Offset int64
	Size   uint32
	Sum    uint32 // see [Sum]
	In     File

	others uint8 // how many equal copies were found elsewhere; a record has no room left for it
}

// Sum stands for a value. It is only compared between values of the same key.
func Sum(value []byte) uint32 { return crc32c.Checksum(value) }

type keyID int32

// record is a put or a deletion, without its value.
type record struct {
	pages.Revision
	create, version, lease int64
	value                  Location
	key                    keyID
	origin                 Origin
	trust                  pages.Trust
	deleted                bool
	// removed says that a compaction has removed it, by the evidence of some page.
	removed bool
	guess   *guess // only for records from the log
}

func (r *record) present() bool { return r != nil && !r.deleted }

func (r *record) sameWrite(other *record) bool {
	return r.key == other.key && r.deleted == other.deleted && r.value.Sum == other.value.Sum
}

// void is a range without records. It excludes both ends.
type void struct{ after, before pages.Revision }

// Evidence is what is left of the members and their backups. Set its fields before adding to it.
type Evidence struct {
	// Applied is the last entry that the newest tree has applied, and LastIndex the last that is known to exist.
	Applied, LastIndex uint64
	// Compacted is the last compaction that was begun, and Finished the last that has removed all its records.
	Compacted, Finished int64
	// EndLost says that the last leaf of the newest tree was not found, so that it may have had later revisions.
	EndLost bool
	// BackupRevision is the revision of the Backup, or 0.
	BackupRevision int64
	// Leases are those at Applied. LeasesWhole says that none is missing.
	Leases      map[int64]bool
	LeasesWhole bool
	// Alarmed says that an alarm was raised at Applied.
	Alarmed bool
	Auth    Auth
	// OfMember has the files that are members' databases, and no backups. They should have the lowest numbers.
	OfMember map[File]bool

	ids      map[string]keyID
	names    []string
	byName   []keyID
	records  []*record
	broken   map[keyID]int64 // the newest revision of a key whose value is unreadable
	voids    []void
	requests []request
	disputes map[*record]dispute
}

func (e *Evidence) intern(key []byte) keyID {
	if id, ok := e.ids[string(key)]; ok {
		return id
	}
	if e.ids == nil {
		e.ids = map[string]keyID{}
		e.broken = map[keyID]int64{}
	}
	id := keyID(len(e.names))
	e.names = append(e.names, string(key))
	e.ids[e.names[id]] = id
	return id
}

// Mentions reports whether a request or a record has named a key.
func (e *Evidence) Mentions(key []byte) bool {
	_, ok := e.ids[string(key)]
	return ok
}

// Add adds one copy of a record.
func (e *Evidence) Add(r pages.Record, in File, from Origin) {
	key := e.intern(r.Key)
	if r.Trust == pages.Broken {
		e.broken[key] = max(e.broken[key], r.Main)
		return
	}
	e.records = append(e.records, &record{
		Revision: r.Revision, create: r.Create, version: r.Version, lease: r.Lease,
		value: Location{Offset: r.ValueOffset, Size: uint32(len(r.Value)), Sum: Sum(r.Value), In: in},
		key:   key, origin: from, trust: r.Trust, deleted: r.Deleted || len(r.Key) == 0,
	})
}

// AddLeaf adds all records of a sound leaf.
func (e *Evidence) AddLeaf(records []pages.Record, in File, from Origin) {
	for i, r := range records {
		e.Add(r, in, from)
		if i > 0 {
			e.AddVoid(records[i-1].Revision, r.Revision)
		}
	}
}

// DistrustTree turns the records of the Tree in a file into Loose ones. Call it before [Evidence.Fold].
func (e *Evidence) DistrustTree(in File) {
	for _, r := range e.records {
		if r.origin == Tree && r.value.In == in {
			r.origin = Loose
		}
	}
}

// AddVoid notes that some state of the database had no record between two revisions.
func (e *Evidence) AddVoid(after, before pages.Revision) {
	if after.Compare(before) < 0 && !consecutive(after, before) {
		e.voids = append(e.voids, void{after, before})
	}
}

func consecutive(a, b pages.Revision) bool { return a.Main == b.Main && a.Sub+1 == b.Sub }

// keysIn returns the known keys of a range. No key may be added afterwards.
func (e *Evidence) keysIn(key keyID, end string) []keyID {
	if end == "" {
		return []keyID{key}
	}
	if e.byName == nil {
		for id := range e.names {
			e.byName = append(e.byName, keyID(id))
		}
		slices.SortFunc(e.byName, func(a, b keyID) int { return strings.Compare(e.names[a], e.names[b]) })
	}
	find := func(name string) int {
		at, _ := slices.BinarySearchFunc(e.byName, name, func(id keyID, name string) int { return cmp.Compare(e.names[id], name) })
		return at
	}
	from := find(e.names[key])
	if end == openEnd {
		return e.byName[from:]
	}
	return e.byName[from:max(from, find(end))]
}

// openEnd is the end of a range that has no upper bound.
const openEnd = "\x00"
