package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/index"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/output/human"
)

// search reads one history after the other until accept returns true.
type search struct {
	*Finder
	accept func(*history) (bool, error)
	since  int64 // see history

	ended    bool // the search has reached a history that a wipe ended, whose revisions are not the cluster's
	done     bool
	places   []string // that were searched
	warnings []string
	gaps     []outcome.Gap
	lost     []string // warnings that name the histories which a wipe ended
}

// LastValue returns the last value of the one key, even if it was deleted. If only the cluster has the key,
// preferDeleted chooses the value before its last deletion over the present one.
func (f *Finder) LastValue(ctx context.Context, preferDeleted bool) (found Found, err error) {
	exists := false
	if f.live != nil && f.file == "" && f.live.usable(ctx) == nil {
		exists = f.live.head.Count > 0
	}
	if exists && !preferDeleted && f.archive == nil && f.noBackup == nil {
		return f.At(ctx, backup.Point{})
	}
	s := search{Finder: f, accept: func(h *history) (ok bool, _ error) {
		found, ok = h.lastValue(f.keys.Prefix, preferDeleted && h.at.Source == liveName)
		return ok, nil
	}}
	if err := s.run(ctx, !exists); err != nil {
		return found, err
	}
	if !s.done {
		return found, s.notFound("key " + human.Key(f.keys.Prefix) + " was not found")
	}
	archived := f.file == "" && found.At.Source != liveName
	gone := f.reachable() && !exists
	if archived && gone && found.Deletion == (Span{}) {
		s.warnings = append(s.warnings, fmt.Sprintf("the deletion of %s was not found, so the archive's value, "+
			"as of revision %d, may not be its last", human.Key(f.keys.Prefix), found.At.Revision))
	}
	s.addWarnings(&found)
	return found, nil
}

// Deleted returns the keys of the last deletion or, unless since is 0, of all from that revision on. Keys with
// leases come and go all the time, so their deletion is selected only if there is no other.
// [Found.PassedOver] then returns them.
func (f *Finder) Deleted(ctx context.Context, since int64) (found Found, err error) {
	var fallback Found
	var newer *Found
	s := search{Finder: f, since: since}
	s.accept = func(h *history) (bool, error) {
		if s.ended && since > 0 {
			found = fallback
			return true, nil
		}
		created, err := f.created(ctx, h)
		if err != nil {
			return false, err
		}
		found = h.lastDeletion(created, func(e *replay.Entry) bool { return e.Lease == 0 })
		if since > 0 {
			if found.SelectSince(since) && fallback.Deletion == (Span{}) {
				fallback = found
			}
			// The source must reach back far enough, and must not end before a deletion that another one has shown.
			return h.at.Compacted < since && found.Deletion.Last >= fallback.Deletion.Last, nil
		}
		all := h.lastDeletion(created, func(*replay.Entry) bool { return true })
		if s.ended { // a wipe takes keys with leases too, and --since cannot select other deletions here
			all.Keys = all.Selected()
			found = all
		}
		if fallback.Deletion == (Span{}) {
			fallback = all
		}
		found.newer = newer
		if newer == nil && len(found.Keys) > 0 {
			newer = new(found)
		}
		return found.Deletion != Span{}, nil
	}
	if err := s.run(ctx, true); err != nil {
		return found, err
	}
	if !s.done {
		found = fallback
	}
	if found.Deletion == (Span{}) {
		return found, s.notFound("no such deletion was found")
	}
	if since > 0 {
		found.SelectFirstSince(since)
	}
	if since > 0 && since <= found.At.Compacted {
		s.gaps = append(s.gaps, outcome.Unverified(
			fmt.Sprintf("keys that were deleted up to revision %d are not included, because they are compacted", found.At.Compacted),
			advice.Action("read those from an archive or a snapshot, with --revision")))
	}
	s.addWarnings(&found)
	return found, nil
}

// created returns the create revisions of the keys in the newest known state, or nil if h is that state.
func (f *Finder) created(ctx context.Context, h *history) (all map[string]int64, _ error) {
	switch {
	case h.at.Source == liveName:
	case f.reachable():
		return f.live.created(ctx)
	case f.latest != nil && f.latest != h:
		all = map[string]int64{}
		for key, e := range f.latest.current {
			all[key] = e.Create
		}
	}
	return all, nil
}

func (f *Finder) reachable() bool { return f.live != nil && f.live.err == nil }

// Before returns the state just before the selected deletion.
func (f *Finder) Before(ctx context.Context, found *Found) backup.Reached {
	at := found.At
	if found.Deletion == (Span{}) {
		return at
	}
	at.Revision = found.Deletion.First - 1
	if at.Source == "" && f.archive != nil {
		logged, _ := f.archive.Reach(ctx, backup.Point{Revision: at.Revision}) // zero inside a full backup
		at.Seen = logged.Seen
		at.Changes = logged.Changes
	}
	return at
}

// recentDeletion is how long before a deletion another one may be part of the same accident.
const recentDeletion = time.Hour

// Recent reports whether earlier deletions may belong to the selected one. They do not if a full backup or
// snapshot lies in between, or if the archive shows that they were long before it. Without times, see [Found.covers].
func (f *Finder) Recent(ctx context.Context, found *Found) bool {
	earlier := found.Earlier()
	backupBetween := found.Deletion.First > found.At.Revision && found.At.Changes == 0
	if len(earlier) == 0 || backupBetween {
		return false
	}
	if f.archive == nil {
		return !found.covers()
	}
	then, errThen := f.archive.Reach(ctx, backup.Point{Revision: SpanOf(earlier).Last})
	now, errNow := f.archive.Reach(ctx, backup.Point{Revision: found.Deletion.First})
	if errThen != nil || errNow != nil || then.Seen.IsZero() {
		return !found.covers()
	}
	if now.Seen.Sub(then.Seen) < recentDeletion {
		return true
	}
	// The later one may have been made earlier than it was seen, while the backup was not following the cluster.
	between, err := f.archive.Reach(ctx, backup.Point{Time: then.Seen.Add(recentDeletion)})
	return err != nil || between.Missed != nil
}

// After returns the first known state after the selected deletion.
func (f *Finder) After(found *Found) backup.Reached {
	if found.Deletion.Last > found.At.Revision { // see created
		if !f.reachable() {
			return f.latest.at
		}
		return backup.Reached{Revision: f.live.head.Header.GetRevision(), Source: liveName}
	}
	return backup.Reached{Revision: found.Deletion.Last, Source: cmp.Or(found.At.Source, "the archive")}
}

// run searches the sources. The cluster usually comes first: it has the newest values, and may soon lose them.
func (s *search) run(ctx context.Context, liveFirst bool) error {
	if s.file != "" {
		return s.scan(func(q replay.Query) (backup.Reached, error) { return s.file.Read(ctx, backup.Point{}, q) })
	}
	if s.archive != nil { // afterwards, because the cluster may be compacted meanwhile
		defer func() { s.lost = s.archive.LostHistories(ctx) }()
	}
	steps := []func(context.Context) error{s.inArchive, s.inCluster}
	if liveFirst {
		slices.Reverse(steps)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil || s.done {
			return err
		}
	}
	return nil
}

// addWarnings also names the lost histories, unless the keys are from one. Its own warnings name those before it.
func (s *search) addWarnings(found *Found) {
	found.At.Gaps = slices.Concat(found.At.Gaps, s.gaps)
	all := s.warnings
	if !s.ended || found.Perishable() {
		all = slices.Concat(all, s.lost)
	}
	for _, text := range all {
		found.At.Warnings = lists.AppendNew(found.At.Warnings, text)
	}
}

func (s *search) inCluster(ctx context.Context) error {
	if s.live == nil {
		return nil
	}
	err := s.scan(func(q replay.Query) (backup.Reached, error) { return s.live.readSnapshot(ctx, backup.Point{}, q) })
	if err == nil || s.archive == nil {
		return err
	}
	s.gaps = append(s.gaps, outcome.Unverified("only the archive was searched: "+err.Error(),
		advice.Action("a time or revision skips the search")))
	return context.Cause(ctx)
}

func (s *search) inArchive(ctx context.Context) error {
	if s.noBackup != nil {
		s.warnings = append(s.warnings, s.noBackup.Error())
	}
	if s.archive == nil {
		return nil
	}
	for lead, err := range s.archive.Leads(ctx, s.keys) {
		if err == nil {
			s.ended = lead.Ending != nil
			err = s.scan(func(q replay.Query) (backup.Reached, error) { return s.archive.ReadLead(ctx, lead, q) })
		}
		if err != nil && !errors.Is(err, index.ErrNotCovered) {
			return fmt.Errorf("search the archive (a time or revision skips the search): %w", err)
		}
		if s.done {
			break
		}
	}
	return nil
}

func (s *search) scan(read func(replay.Query) (backup.Reached, error)) error {
	h := newHistory()
	h.since = s.since
	at, err := read(replay.Query{Want: s.keys.Has, Visit: h.add, TTLs: h.ttls})
	if err != nil {
		return err
	}
	h.finish(at)
	if s.latest == nil && at.Source == "" {
		s.latest = h
	}
	place := "the archive's logs and newest backups"
	if at.Source != "" && !s.ended {
		place = fmt.Sprintf("%s (revisions %d to %d)", at.Source, max(at.Compacted, 1), at.Revision)
	}
	s.places = lists.AppendNew(s.places, place)
	s.done, err = s.accept(h)
	return err
}

func (s *search) notFound(what string) error {
	text := fmt.Sprintf("%s in %s: check the spelling, name an older copy with --snapshot or --archive, "+
		"or give an earlier time or revision", what, strings.Join(s.places, " or in "))
	doubts := lists.Map(s.gaps, func(g outcome.Gap) string { return g.Why })
	return errors.New(strings.Join(slices.Concat([]string{text}, doubts, s.warnings, s.lost), "\n"))
}
