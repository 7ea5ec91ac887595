package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/ownership"
)

// superseded reports whether a restored cluster had replaced that of backup i by a time; zero is now.
func (p *past) superseded(i int, by time.Time) bool {
	old := identity(p.backups[i])
	return slices.ContainsFunc(p.backups[i+1:], func(m Manifest) bool {
		return !m.Stale && (by.IsZero() || m.Taken.Add(manifest.TakenSlack).Before(by)) && identity(m).Supersedes(old)
	})
}

// keepSuperseded backs up a superseded cluster as a separate history, once after each backup of the owner.
// That saves what clients write to it, and tells the archive's readers that it runs.
func (r *runner) keepSuperseded(ctx context.Context, refusal error) {
	if !errors.Is(refusal, ownership.ErrSuperseded) {
		return
	}
	if f, err := Latest(ctx, r.o.Archive, r.o.Cluster); err != nil || !f.Superseded.IsZero() {
		return
	}
	if m, err := r.full(ctx, 0, "", 0); err != nil {
		r.once("full backup failed: " + oneLine(err))
	} else {
		r.o.Tell("full backup " + m.String())
	}
}
