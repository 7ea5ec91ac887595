package lookup

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/judge/outcome"
)

// Key is an old value.
type Key struct {
	*replay.Entry
	DeletedAt int64 `json:"deletedAt,omitempty"` // a revision; 0 if no deletion was searched for or found
	Back      bool  `json:"back,omitempty"`      // the key was created again
	Survived  bool  `json:"-"`                   // it was not deleted, and is only part of the state before the deletion
	Others    []Key `json:"others,omitempty"`    // its values before other deletions, the oldest first
}

// Span is a range of revisions, with both ends.
type Span struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

func (s Span) has(revision int64) bool { return s.First <= revision && revision <= s.Last }

// Found is what one source has of the keys.
type Found struct {
	At   backup.Reached `json:"at"` // the state that was read
	Keys []Key          `json:"-"`
	TTLs replay.TTLs    `json:"ttls,omitempty"`
	// Deletion selects the Keys to restore by their DeletedAt. Keys that were deleted at an unknown revision after At
	// count as deleted at the next one.
	Deletion Span `json:"deletion"`

	newer *Found // a newer source in which only keys with leases were deleted, or nil
}

// Perishable reports whether a compaction would make it impossible to find the keys again.
func (f *Found) Perishable() bool { return f.At.Source == liveName }

// Report returns the outcome of reading the keys.
func (f *Found) Report() outcome.Report {
	r := f.At.Report()
	if f.Deletion.Last > f.At.Revision {
		r.NotChecked = []string{fmt.Sprintf("changes between revision %d and the deletion, which no source has", f.At.Revision)}
	}
	return r
}

// Selected returns the keys to restore.
func (f *Found) Selected() []Key {
	return lists.Filter(f.Keys, func(k Key) bool { return f.Deletion.has(k.DeletedAt) })
}

// Earlier returns the missing keys that were deleted before the selected ones, from the first without a lease on.
func (f *Found) Earlier() []Key {
	missing := lists.Filter(f.Keys, func(k Key) bool { return k.DeletedAt < f.Deletion.First && !k.Back })
	first := SpanOf(lists.Filter(missing, func(k Key) bool { return k.Lease == 0 })).First
	return lists.Filter(missing, func(k Key) bool { return first > 0 && k.DeletedAt >= first })
}

// covers reports whether the selected deletion is one request that was larger than each earlier one, and for a directory
// that includes their keys. It would have removed those too, so they were no earlier steps of a loop or a batch job.
func (f *Found) covers() bool {
	selected := f.Selected()
	if len(selected) == 0 || f.Deletion.First != f.Deletion.Last || f.Deletion.Last > f.At.Revision {
		return false
	}
	dir := selected[0].Key
	for _, k := range selected {
		for !bytes.HasPrefix(k.Key, dir) {
			dir = dir[:len(dir)-1]
		}
	}
	dir = dir[:bytes.LastIndexByte(dir, '/')+1]
	sizes := map[int64]int{}
	for _, k := range f.Keys {
		for _, d := range k.deletions() {
			sizes[d.DeletedAt]++
		}
	}
	return !slices.ContainsFunc(f.Earlier(), func(k Key) bool {
		return k.Lease == 0 && (sizes[k.DeletedAt] >= len(selected) || !bytes.HasPrefix(k.Key, dir))
	})
}

// PassedOver selects the keys with leases that were deleted after the selected ones, if any. They look like routine
// expiry if they are fewer, and their leases are not known to have outlived them. Otherwise the user may well mean them.
func (f *Found) PassedOver() (later Found, routine bool) {
	later = *cmp.Or(f.newer, f)
	if !later.SelectSince(later.Deletion.Last + 1) {
		return Found{}, true
	}
	keys := later.Selected()
	lost := lists.Filter(f.Selected(), func(k Key) bool { return !k.Survived })
	leaseExists := func(k Key) bool { return k.DeletedAt <= later.At.Revision && later.TTLs[k.Lease] > 0 }
	return later, len(keys) < len(lost) && !slices.ContainsFunc(keys, leaseExists)
}

// Later returns the missing keys that were deleted after the selected ones. They all had leases.
func (f *Found) Later() []Key {
	later, _ := f.PassedOver()
	return lists.Filter(later.Selected(), func(k Key) bool { return !k.Back })
}

// SelectSince selects all keys that were deleted at a revision or later, and reports whether there are any.
func (f *Found) SelectSince(revision int64) bool {
	f.Deletion = SpanOf(lists.Filter(f.Keys, func(k Key) bool { return k.DeletedAt >= revision }))
	return f.Deletion != Span{}
}

// SpanOf returns the revisions at which keys were deleted.
func SpanOf(keys []Key) Span {
	if len(keys) == 0 {
		return Span{}
	}
	revisions := lists.Map(keys, func(k Key) int64 { return k.DeletedAt })
	return Span{First: slices.Min(revisions), Last: slices.Max(revisions)}
}

// LastDeletion returns the last revision that deleted any of the keys. Consecutive revisions that delete one key
// each, as a loop does, count as one deletion.
//
// Keys that were created again still count. Otherwise a second run would restore an older, intended deletion.
func LastDeletion(keys []Key) Span {
	counts := map[int64]int{}
	for _, k := range keys {
		counts[k.DeletedAt]++
	}
	if len(counts) == 0 {
		return Span{}
	}
	last := slices.Max(slices.Collect(maps.Keys(counts)))
	first := last
	for counts[first] == 1 && counts[first-1] == 1 {
		first--
	}
	return Span{First: first, Last: last}
}
