package backup

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/index"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/backup/segment"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/output/progress"
	"theseus/internal/storage/backend"
)

// lateTTLLimit bounds how far beyond the restore point TTLs are looked for.
const lateTTLLimit = 10 * time.Minute

// rebuild makes a database of the snapshot of a backup and the changes after it.
func (p *past) rebuild(ctx context.Context, m *manifest.Manifest, image string, o RewindOptions, to string) (Reached, error) {
	return p.rebuildWith(ctx, m, image, o, to, p.replayOptions(m, o))
}

func (p *past) rebuildWith(
	ctx context.Context, m *manifest.Manifest, image string, o RewindOptions, to string, how replay.Options,
) (at Reached, err error) {
	defer func() { err = scratch.MarkFull(err) }()
	how.Dir = filepath.Dir(to)
	if err := how.Room(how.Dir, m.Size); err != nil {
		return at, err
	}
	if err := scratch.Unpack(ctx, image, to, m.Size); err != nil {
		return at, err
	}
	b, err := backend.Open(backend.Options{Path: to, NoSync: true, Streaming: true, Fatal: backend.ReturnErrors})
	if err != nil {
		return at, err
	}
	defer func() { err = cmp.Or(err, b.Close()) }()
	w, err := replay.NewWriter(b, how)
	if err != nil {
		return at, err
	}
	defer func() { err = cmp.Or(err, w.Close()) }()
	if at, err = p.replay(ctx, m, o.To, w); err != nil {
		return at, err
	}
	auth, err := p.authAt(ctx, m, o.To, &at)
	if err == nil && auth != nil {
		b.Begin()
		err = auth.Write(b)
		b.End()
	}
	if err != nil {
		return at, err
	}
	at.NewerSeparate = p.newerSeparate(m, o.To)
	if at.Stale = m.Stale; !o.NoV2 {
		at.V2, at.V2Err = m.V2, m.V2Err
	}
	if at.Database, err = w.Finish(ctx); err != nil || (o.Jump == 0 && !o.ToClock) || manifest.V2Only(m.Versions.Cluster) {
		return at, err
	}
	if o.ToClock {
		known := at.Revision
		for i := range p.all {
			known = max(known, p.all[i].Revision)
		}
		o.Jump = replica.NextRevision(known, time.Now()) - at.Revision
	}
	if at.StartRevision = at.Revision + o.Jump; at.StartRevision <= at.Revision {
		return at, fmt.Errorf("a jump of %d from revision %d is beyond the largest revision", o.Jump, at.Revision)
	}
	b.Begin()
	at.Database.Compacted = rebuild.RaiseRevision(b, at.StartRevision)
	b.End()
	return at, b.Flush()
}

// hints gathers what the backups from m to the first one after a point show about compactions.
func (p *past) hints(m *manifest.Manifest, to Point) replay.Hints {
	h := replay.Hints{FileBytes: m.Size}
	for i := range p.backups {
		later := &p.backups[i]
		if later.ClusterID != m.ClusterID || later.Taken.Before(m.Taken) || later.Revision <= m.Revision {
			continue
		}
		h.FileBytes = max(h.FileBytes, later.Size)
		if to.before(later) {
			h.AtMost = max(later.Compacted, 1)
			return h
		}
	}
	if l := index.LogOf(p.logs, m); l != nil && l.End().Tail.Compaction != nil {
		h.AtMost = max(l.End().Tail.Compaction.Revision, 1)
	}
	return h
}

func (p *past) replayOptions(m *manifest.Manifest, o RewindOptions) replay.Options {
	return replay.Options{
		Room: scratch.RoomToRestore, Revision: m.Revision, Compacted: m.Compacted,
		History: o.History, Hints: p.hints(m, o.To), Quota: condition.QuotaSetting(cmp.Or(o.QuotaBytes, m.QuotaBytes)),
	}
}

// before reports whether a point is not later than a backup.
func (p Point) before(m *manifest.Manifest) bool {
	return p != Point{} && p.Revision <= m.Revision && !p.Time.After(m.Taken)
}

// includes reports whether a compaction certainly happened before the point.
func (p Point) includes(c *segment.Compaction) bool {
	if p.Revision > 0 && c.KeyRevision >= p.Revision {
		return false
	}
	return p.Time.IsZero() || !c.Time.After(p.Time)
}

// replay passes the changes between a backup and a point to w.
func (p *past) replay(ctx context.Context, m *manifest.Manifest, to Point, w *replay.Writer) (Reached, error) {
	l := index.LogOf(p.logs, m)
	if l == nil {
		return Reached{Revision: m.Revision}, nil
	}
	stage := progress.Begin(ctx, "replaying the later changes", cmp.Or(to.Revision, l.End().Tail.Last)-m.Revision)
	last := segment.Header{Last: m.Revision}
	begin := func(h *segment.Header) {
		stage.Add(max(h.Last-last.Last, 0))
		last = *h
		w.Segment(h)
		if c := h.Compaction; c != nil && to.includes(c) {
			w.Compacted(c.Revision)
		}
	}
	at, err := p.segments(ctx, l, m.Revision, to, begin, w.Apply)
	if err != nil || !w.LateTTLs(&last) {
		return at, err
	}
	for s, err := range changelog.Walk(ctx, p.store, l, last.Last) {
		if err != nil { // the result counts the leases that stay unknown
			break
		}
		if !w.LateTTLs(&s.Header) || s.From.Sub(last.Until) > lateTTLLimit {
			break
		}
	}
	return at, context.Cause(ctx)
}
