package salvage

import (
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage/merge"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/output/human"
	"theseus/internal/storage/wal"
)

// Report says where a state comes from, and what it lacks.
type Report struct {
	From     string `json:"from"`
	Revision int64  `json:"revision"`
	Keys     int64  `json:"keys"`
	// Unverified says that a database without checksums was used.
	Unverified bool     `json:"unverified"`
	Damage     []string `json:"damage"`
	Lost       []string `json:"lost"`
	Uncertain  []string `json:"uncertain"`
	// BestEffort says that the state was pieced together. Only then is Missing set.
	BestEffort bool                     `json:"bestEffort"`
	Missing    []merge.Range            `json:"missingRevisions,omitempty"`
	Doubts     map[merge.Doubt][]string `json:"-"` // see WriteDoubts
	// Unchecked counts the values in which a changed byte cannot be noticed.
	Unchecked int `json:"uncheckedValues,omitempty"`

	// Avoidable says what an exact state lacks although it is readable, so that a best effort would have it.
	// Using such a state needs the operator's consent.
	Avoidable string `json:"-"`
	// AuthLost says why the state may turn authentication off, which needs a consent too.
	AuthLost string `json:"-"`
	// unsettled are those of Uncertain that are not about single keys, and keep the result from being complete.
	unsettled []string
}

// Doubted returns the keys in the result that may be wrong, sorted.
func (r Report) Doubted() []string {
	d := r.Doubts
	keys := slices.Concat(d[merge.Stale], d[merge.Revived], d[merge.Unconfirmed], d[merge.Zeroed], d[LeaseLost])
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Gaps says why the state is not a complete result. The risks that every salvage has are not among them.
func (r Report) Gaps() (gaps []outcome.Gap) {
	if len(r.Lost) > 0 {
		gaps = append(gaps, outcome.Missing("the salvage has lost "+r.Lost[0], advice.Next{}))
	}
	if keys := r.Doubted(); len(keys) > 0 {
		gaps = append(gaps, outcome.Unverified("the salvage has doubts about "+NameKeys(keys), advice.Next{}))
	}
	for _, why := range r.unsettled {
		gaps = append(gaps, outcome.Unverified(why, advice.Next{}))
	}
	return gaps
}

// NameKeys counts keys, and names the first few.
func NameKeys(keys []string) string {
	names := firstOf(keys, func(key string) string { return human.Key([]byte(key)) })
	return fmt.Sprintf("%s (%s)", human.Count(len(keys), "key"), names)
}

// Disputed returns the keys whose copies differ, without a sign of which one is right.
func (r Report) Disputed() []string { return r.Doubts[merge.Unconfirmed] }

// HasList reports whether [Report.WriteDoubts] should be called.
func (r Report) HasList() bool { return r.BestEffort || len(r.Doubts) > 0 }

// Unnoticed is the risk of a database without checksums.
const Unnoticed = "a changed value or an outdated page can go unnoticed"

// Lines returns the damage, the losses and the doubts, each with its kind in front.
func (r Report) Lines() []string {
	lines := slices.Concat(labeled("damaged: ", r.Damage), labeled("lost: ", r.Lost), labeled("uncertain: ", r.Uncertain))
	if r.BestEffort {
		lines = append(lines, "uncertain: this is a best-effort result, and the cluster may never have had exactly this state")
	}
	return lines
}

func labeled(label string, texts []string) []string {
	return lists.Map(texts, func(text string) string { return label + text })
}

// report describes an exact state. mended are the keys that have got a better copy of their value.
func (r *run) report(s *state, mended []string) (Report, error) {
	lost, readable, err := r.losses(s)
	if err != nil {
		return Report{}, err
	}
	report := Report{
		From: s.Name, Revision: s.db.Revision, Keys: s.db.Keys, Unverified: !s.checksummed,
		Damage: append([]string{}, r.damage...), Lost: lost, Uncertain: r.doubts(s),
		Doubts: map[merge.Doubt][]string{}, unsettled: v2Doubts(s),
	}
	if readable {
		report.Avoidable = fmt.Sprintf("the newest exact state, with %s at revision %d, lacks writes that are still readable (lost: %s)",
			human.Count(s.db.Keys, "key"), s.db.Revision, lost[0])
	}
	if len(mended) > 0 {
		report.Doubts[merge.Corrected] = mended
	}
	for _, suspect := range s.db.Suspects {
		switch suspect.Sign {
		case rebuild.ZeroSector:
			report.Doubts[merge.Zeroed] = append(report.Doubts[merge.Zeroed], suspect.Key)
		case rebuild.OddPage, rebuild.CopiesDiffer:
			report.Doubts[merge.Unconfirmed] = append(report.Doubts[merge.Unconfirmed], suspect.Key)
		}
	}
	switch applied := span(s.at.Index+1, s.last.Index, "entry", "entries"); {
	case s.kind == emptyDB:
		report.From = "log " + applied
	case s.last.Index > s.at.Index:
		report.From += " and log " + applied
	}
	if len(r.Others) > 0 && s.last.Index > s.at.Index {
		report.From += " of " + human.Count(1+len(r.Others), "member")
	}
	report.AuthLost, err = r.lostAuth(s, len(lost) > 0)
	return report, err
}

func span[N int64 | uint64](from, to N, one, many string) string {
	if from == to {
		return fmt.Sprintf("%s %d", one, from)
	}
	return fmt.Sprintf("%s %d to %d", many, from, to)
}

// reached returns the highest revision that the member is known to have had.
func (r *run) reached() int64 {
	if uint64(r.record.MemberID) == r.owner.NodeID {
		return max(r.revision, r.record.Revision)
	}
	return r.revision
}

// losses lists what is known to have existed, and is not in the state. readable says that a page or the log still
// has some of it.
func (r *run) losses(s *state) (lost []string, readable bool, err error) {
	lost, readable = []string{}, r.revision > s.db.Revision
	reached := r.reached()
	rebuilt := r.rebuiltSince(s)
	if s.Final { // the archive's changes go on across a recovery that has kept the revisions
		rebuilt = rebuilt && reached-s.db.Revision >= replica.RevisionGap
	}
	switch {
	case rebuilt:
		lost = append(lost, "a restore or recovery that came after this state, and every write since then")
	case reached > s.db.Revision:
		lost = append(lost, span(s.db.Revision+1, reached, "revision", "revisions")+", at least")
	}
	from, last := s.last.Index+1, r.lastIndex()
	if rebuilt && len(r.log.Entries) == 0 {
		return lost, readable, nil
	}
	if s.estranged || rebuilt {
		from, last = r.log.Entries[0].Index, r.log.LastIndex
	}
	if from <= last && !s.Final {
		first, _ := r.log.Find(from)
		writes, changes, err := r.describeWrites(r.log.Entries[first:])
		if err != nil {
			return nil, false, err
		}
		readable = readable || changes
		lost = append(lost, "log "+span(from, last, "entry", "entries")+writes)
	}
	return lost, readable, nil
}

// namedKeys is how many keys a report names.
const namedKeys = 10

// describeWrites summarizes entries that can be read, but not applied. changes says that one of them writes to
// keys, users or roles.
func (r *run) describeWrites(entries []wal.Remnant) (text string, changes bool, err error) {
	var puts, deletes int
	var keys []string
	for e, err := range r.log.Load(entries) {
		if err != nil {
			return "", false, err
		}
		changes = changes || changesAuth(e)
		for _, w := range writesOf(e) {
			if w.deletes {
				deletes++
			} else {
				puts++
			}
			if key := human.Key(w.key); len(keys) < namedKeys && !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	if len(keys) == 0 {
		return "", changes, nil
	}
	readable := fmt.Sprintf("the %d that are readable cannot be applied, and have", len(entries))
	if len(entries) == 1 {
		readable = "the one that is readable cannot be applied, and has"
	}
	return fmt.Sprintf("; %s %s and %s, of keys such as %s",
		readable, human.Count(puts, "put"), human.Count(deletes, "delete"), strings.Join(keys, ", ")), true, nil
}

// v2Doubts says why the v2 data of a state may be outdated, if it has any.
func v2Doubts(s *state) []string {
	switch {
	case !s.detached || !s.db.HasV2:
		return nil
	case s.from.Metadata.Index > 0:
		return []string{fmt.Sprintf("the v2 data is that of entry %d: later v2 writes are lost", s.from.Metadata.Index)}
	}
	return []string{"the v2 data is that of the full backup: later v2 writes are lost"}
}

// doubts lists what could not be checked.
func (r *run) doubts(s *state) []string {
	var all []string
	addf := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	switch {
	case s.Final:
		addf("writes after revision %d, if there were any, are lost", s.db.Revision)
	case r.log.Ragged || r.log.LastIndex < s.last.Index:
		addf("the end of the log is unreadable or missing: writes after entry %d, if there were any, are lost", r.lastIndex())
	default:
		addf("the log ends at entry %d; if the disk has dropped later writes without a trace, they are lost", r.log.LastIndex)
	}
	if !s.checksummed {
		addf("%s has no checksums: no damage was found in it, but %s", s.Name, Unnoticed)
	}
	if s.uncommitted > 0 {
		first := s.last.Index + 1 - uint64(s.uncommitted)
		addf("the state includes log %s, not known to be committed", span(first, s.last.Index, "entry", "entries"))
	}
	all = append(all, v2Doubts(s)...)
	if s.detached && !s.db.HasV2 {
		addf("v2 data, if the cluster had any, is lost")
	}
	if r.owner.ClusterID == 0 && s.ClusterID == 0 {
		addf("the cluster ID is lost; the new one differs from it if members were ever added or removed")
	}
	return all
}
