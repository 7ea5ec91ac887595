package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/index"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/cli/keytext"
	"theseus/internal/ops/lists"
)

// search reads one history after the other until accept returns true.
type search struct {
	*Finder
	accept func(*history) (bool, error)

	done     bool
	places   []string // that were searched
	warnings []string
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
		return found, s.notFound("key " + keytext.Key(f.keys.Prefix) + " was not found")
	}
	found.At.Warnings = append(found.At.Warnings, s.warnings...)
	return found, nil
}

// Deleted returns the keys of the last deletion or, unless since is 0, of all from that revision on. Keys with
// leases come and go all the time, so their deletion counts as the last only if there is no other.
func (f *Finder) Deleted(ctx context.Context, since int64) (found Found, err error) {
	var fallback Found
	s := search{Finder: f, accept: func(h *history) (_ bool, err error) {
		var created map[string]int64
		if f.live != nil && f.live.err == nil && h.at.Source != liveName {
			if created, err = f.live.created(ctx); err != nil {
				return false, err
			}
		}
		found = h.lastDeletion(created, func(e *replay.Entry) bool { return e.Lease == 0 })
		if since > 0 {
			if found.SelectSince(since) && fallback.Deletion == (Span{}) {
				fallback = found
			}
			// The source must reach back far enough, and must not end before a deletion that another one has shown.
			return h.at.Compacted < since && found.Deletion.Last >= fallback.Deletion.Last, nil
		}
		if fallback.Deletion == (Span{}) {
			fallback = h.lastDeletion(created, func(*replay.Entry) bool { return true })
		}
		return found.Deletion != Span{}, nil
	}}
	if err := s.run(ctx, true); err != nil {
		return found, err
	}
	if !s.done {
		found = fallback
	}
	if found.Deletion == (Span{}) {
		return found, s.notFound("no such deletion was found")
	}
	if since > 0 && since <= found.At.Compacted {
		s.warnings = append(s.warnings, fmt.Sprintf("keys that were deleted up to revision %d are not included, because "+
			"they are compacted: read those from an archive or a snapshot, with --revision", found.At.Compacted))
	}
	found.At.Warnings = append(found.At.Warnings, s.warnings...)
	return found, nil
}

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

// After returns the first known state after the selected deletion.
func (f *Finder) After(found *Found) backup.Reached {
	if found.Deletion.Last > found.At.Revision { // only the running cluster can have shown that
		return backup.Reached{Revision: f.live.head.Header.GetRevision(), Source: liveName}
	}
	return backup.Reached{Revision: found.Deletion.Last, Source: cmp.Or(found.At.Source, "the archive")}
}

// run searches the sources. The cluster usually comes first: it has the newest values, and may soon lose them.
func (s *search) run(ctx context.Context, liveFirst bool) error {
	if s.file != "" {
		return s.scan(ctx, s.file.Read, backup.Point{})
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

func (s *search) inCluster(ctx context.Context) error {
	if s.live == nil {
		return nil
	}
	err := s.scan(ctx, s.live.readSnapshot, backup.Point{})
	if err == nil || s.archive == nil {
		return err
	}
	s.warnings = append(s.warnings, "only the archive was searched: "+err.Error())
	return context.Cause(ctx)
}

func (s *search) inArchive(ctx context.Context) error {
	if s.noBackup != nil {
		s.warnings = append(s.warnings, s.noBackup.Error())
	}
	if s.archive == nil {
		return nil
	}
	for point, err := range s.archive.Leads(ctx, s.keys) {
		if err == nil {
			err = s.scan(ctx, s.archive.Read, point)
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

func (s *search) scan(
	ctx context.Context, read func(context.Context, backup.Point, replay.Query) (backup.Reached, error), to backup.Point,
) error {
	h := newHistory()
	at, err := read(ctx, to, replay.Query{Want: s.keys.Has, Visit: h.add, TTLs: h.ttls})
	if err != nil {
		return err
	}
	h.finish(at)
	place := "the archive's logs and newest backups"
	if at.Source != "" {
		place = fmt.Sprintf("%s (revisions %d to %d)", at.Source, max(at.Compacted, 1), at.Revision)
	}
	s.places = lists.AppendNew(s.places, place)
	s.done, err = s.accept(h)
	return err
}

func (s *search) notFound(what string) error {
	text := fmt.Sprintf("%s in %s: check the spelling, name an older copy with --snapshot or --archive, "+
		"or give an earlier time or revision", what, strings.Join(s.places, " or in "))
	return errors.New(strings.Join(append([]string{text}, s.warnings...), "\n"))
}
