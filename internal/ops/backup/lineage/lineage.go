// Package lineage decides whether a backup descends from the state before it. It does no I/O.
//
// Members that lose their data and start again with the same flags get their old IDs, and in time their old
// revisions. Only the contents show that a new history has begun. Each manifest therefore has a [Record] with a
// sample of its keys, and with the earlier histories that ended without a restore. The rules are in
// docs/reference/backups.md.
package lineage

import (
	"fmt"
	"slices"
	"time"

	"theseus/internal/consensus/timeline"
	"theseus/internal/ops/cli/plural"
	"theseus/internal/shared/hexid"
)

// State is a cluster at one time.
type State struct {
	ClusterID                 hexid.ID
	Revision, Compacted, Keys int64
	Term                      uint64
	V2Index                   uint64  // 0 without v2 data
	Sample                    *Sample // nil if the contents could not be read
}

// Diverges reports whether no run of the cluster leads from s to a later state.
func (s State) Diverges(later State) bool {
	switch {
	case s.ClusterID != later.ClusterID:
	case later.Revision < s.Revision, later.Compacted < s.Compacted, later.Term < s.Term:
	case later.V2Index != 0 && later.V2Index < s.V2Index:
	case s.Sample == nil || later.Sample == nil:
		return false
	default:
		return s.Sample.contradicts(later.Sample, s.Revision)
	}
	return true
}

// RestoredAs reports whether a later state has the term that a restore or a recovery by Theseus gives it.
func (s State) RestoredAs(later State) bool { return later.Term >= s.Term+timeline.TermMargin }

// Halved reports whether a later state has less than half as many keys.
func (s State) Halved(later State) bool { return 2*later.Keys < s.Keys }

// LastsIn reports whether a later state has most of the oldest keys, one of them unchanged, and at least half as
// many keys in all.
func (s State) LastsIn(later State) bool {
	if !s.Sample.survivesIn(later) || s.Halved(later) {
		return false
	}
	return slices.ContainsFunc(s.Sample.Keys, func(old Key) bool {
		return slices.ContainsFunc(later.Sample.Keys, func(k Key) bool { return old.same(k) && old.Modified == k.Modified })
	})
}

// Ending is the last state of a history that ended without a restore.
type Ending struct {
	Backup   string `json:"backup"`            // the ID of its full backup
	Changes  bool   `json:"changes,omitempty"` // it includes all archived changes after Backup
	Revision int64  `json:"revision"`
	Keys     int64  `json:"keys"`
	// Every time from Until to Replaced selects this state. Both are whole seconds.
	Until    time.Time `json:"until"`
	Replaced time.Time `json:"replaced"`
	// Open is true until the data is back, or an operator has accepted the new history.
	Open bool `json:"open,omitempty"`
	// Doubtful replaces Open if the new history may be a restore by another tool.
	Doubtful bool    `json:"doubtful,omitempty"`
	Sample   *Sample `json:"sample,omitempty"`

	// Next is the first backup of the new history, while no manifest records the ending. Without that backup,
	// the ending might not be found again.
	Next string `json:"-"`
}

// At returns the value of --at that selects the state.
func (e Ending) At() string { return e.Until.UTC().Format(time.RFC3339) }

// Recent reports whether the new history was less than a week old at a time. After that it counts as established.
func (e Ending) Recent(at time.Time) bool { return at.Sub(e.Replaced) < 7*24*time.Hour }

func (e Ending) String() string {
	return fmt.Sprintf("an earlier history ended at %s with %s (revision %d, backup %s)",
		e.At(), plural.Count(e.Keys, "key"), e.Revision, e.Backup)
}

// Endings are those of one name in an archive, the oldest first.
type Endings []Ending

// Step is the change from one archived state to the next full backup.
type Step struct {
	From, To State
	// Ending locates From in the archive.
	Ending Ending
	// Base is the sample of the full backup that From builds on, or nil. Differs says that To contradicts that backup.
	Base    *Sample
	Differs bool
	// Moved says that To is at other addresses, where only its data or an operator can have given it the name.
	Moved bool
}

// After returns the endings that hold after a step.
func (all Endings) After(s Step) Endings {
	// Nothing contradicts a store that was never written to, so there the data alone shows that it is back.
	lost := all.Lost()
	if lost != nil && s.From.Revision == 1 && (State{Keys: lost.Keys, Sample: lost.Sample}).LastsIn(s.To) {
		return all.Closed()
	}
	restored := s.From.RestoredAs(s.To)
	if !restored && !s.Differs && !s.From.Diverges(s.To) {
		return all
	}
	returned := func(e Ending) bool { return (e.Open || (e.Doubtful && restored)) && e.returnsIn(s) }
	if slices.ContainsFunc(all, returned) {
		return all.Closed()
	}
	empty := s.From.Keys == 0 && s.From.V2Index == 0 && (s.From.Sample != nil || s.From.Revision <= 1)
	if restored || empty || s.From.LastsIn(s.To) {
		return all
	}
	// A related store is an old snapshot, or an empty store in which clients have repeated their first writes.
	// In such doubt the state is kept, but raises no alarm.
	related := s.From.Sample.survivesIn(s.To)
	if s.Differs && s.Base != nil && len(s.Base.Keys) > 0 {
		related = s.Base.survivesIn(s.To)
	}
	e := s.Ending
	e.Revision = s.From.Revision
	e.Keys = s.From.Keys
	e.Sample = s.From.Sample
	compared := s.From.Sample != nil && s.To.Sample != nil
	e.Open = !related && !s.Moved && (compared || s.From.Halved(s.To) || s.To.Keys == 0)
	e.Doubtful = !e.Open && !s.Moved
	return append(slices.Clone(all), e)
}

// returnsIn reports whether a step brings the lost data back.
func (e Ending) returnsIn(s Step) bool {
	if 2*s.To.Keys < e.Keys {
		return false
	}
	if e.Keys == 0 || e.Sample == nil || s.To.Sample == nil {
		return s.From.RestoredAs(s.To)
	}
	return e.Sample.survivesIn(s.To)
}

// Closed returns a copy in which none is open.
func (all Endings) Closed() Endings {
	all = slices.Clone(all)
	for i := range all {
		all[i].Open = false
		all[i].Doubtful = false
		all[i].Sample = nil
	}
	return all
}

// Lost returns the open ending with the most keys, or nil. A script may have emptied the cluster several times.
func (all Endings) Lost() (lost *Ending) {
	for i, e := range all {
		if e.Open && (lost == nil || e.Keys > lost.Keys) {
			lost = &all[i]
		}
	}
	return lost
}

// Has reports whether a full backup is that of an ending.
func (all Endings) Has(backup string) bool {
	return slices.ContainsFunc(all, func(e Ending) bool { return e.Backup == backup })
}

// maxRecorded bounds the endings in one manifest. The backups of those endings record the earlier ones.
const maxRecorded = 32

// Record is the part of a manifest that describes its descent.
type Record struct {
	Sample  *Sample `json:"sample,omitempty"`
	Endings Endings `json:"endings,omitempty"`
}

// NewRecord returns the record of a backup. Manifests are never encrypted, so that of an encrypted backup
// has only the revisions and sizes of keys.
func NewRecord(sample *Sample, endings Endings, encrypted bool) *Record {
	r := &Record{Sample: sample}
	if encrypted {
		r.Sample = sample.withoutSums()
	}
	lost := endings.Lost()
	for i, e := range endings {
		e.Next = ""
		if encrypted {
			e.Sample = e.Sample.withoutSums()
		}
		if i >= len(endings)-maxRecorded || &endings[i] == lost {
			r.Endings = append(r.Endings, e)
		}
	}
	return r
}
