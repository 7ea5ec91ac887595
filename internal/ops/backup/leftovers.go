package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/retention"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/objectstore"
	"theseus/internal/ops/output/progress"
	"theseus/internal/storage/storehash"
)

// sweep removes the partial files that killed backups of a cluster have left.
func sweep(url, cluster string) error {
	scratch.Sweep(os.TempDir())
	dir := localDir(url)
	if dir == "" {
		return nil
	}
	scratch.Sweep(dir)
	return scratch.SweepParts(dir, cluster)
}

// trimUnverified removes snapshots that failed verification, if the run has a retention policy.
func trimUnverified(ctx context.Context, o *RunOptions, good []manifest.Manifest) error {
	if o.Care.Keep == (retention.Keep{}) {
		return nil
	}
	s, err := openArchive(o.Archive)
	if err != nil {
		return err
	}
	return scratch.TrimUnverified(ctx, s, o.Cluster, good)
}

// makeRoom removes leftovers, and fails unless the snapshot and its verification then fit. A leftover that
// cannot be removed is no reason to go without a backup.
func (t *taking) makeRoom(ctx context.Context) error {
	_ = sweep(t.o.Archive, t.o.Cluster)
	if dir := localDir(t.o.Archive); dir != "" && t.far != nil { // encrypted on the way there
		if err := scratch.Room(dir, t.total); errors.Is(err, scratch.ErrNoRoom) {
			return err
		}
	}
	err := scratch.Room(t.dir, 2*t.total)
	if !errors.Is(err, scratch.ErrNoRoom) {
		return err
	}
	if s, _ := openArchive(t.o.Archive); s != nil && t.far == nil {
		if kept := scratch.Unverified(ctx, s, t.o.Cluster); len(kept) > 0 {
			return fmt.Errorf("%w; the unverified snapshot %s can be moved away", err, filepath.Join(t.dir, kept[0]))
		}
	}
	return err
}

// unproven keeps a snapshot for a person to look at, in place of the one that failed before. It goes into the
// archive, where it has the same encryption and access rules as a backup.
func (t *taking) unproven(ctx context.Context, part string, why error) error {
	why = fmt.Errorf("%w; no backup was created", why)
	s, err := openArchive(t.o.Archive)
	if err != nil {
		return why
	}
	earlier := scratch.Unverified(ctx, s, t.o.Cluster)
	name := t.m.ID + scratch.UnverifiedSuffix
	switch {
	case t.far == nil:
		err = t.rename(part, filepath.Join(t.dir, name))
	case len(earlier) > 1: // the store refuses to remove them, so they would pile up
		return why
	default:
		err = t.upload(ctx, s, name, part)
	}
	if err != nil {
		return why
	}
	if len(earlier) > 0 {
		_ = s.Remove(ctx, earlier[0]) // only a retention policy removes more
	}
	return fmt.Errorf("%w; the snapshot is kept in the archive as %s", why, name)
}

// upload copies a snapshot to an archive. This machine may be a member's, so the upload yields to the clients.
func (t *taking) upload(ctx context.Context, s objectstore.Store, name, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	paced := t.reader(ctx, f, t.m.Size > storehash.SmallBytes)
	defer func() { _ = paced.Close() }()
	return s.Create(ctx, name, struct {
		io.Reader
		io.Seeker
	}{io.TeeReader(paced, progress.Begin(ctx, "uploading the snapshot", t.m.Size)), f})
}

// withdraw removes the objects of a failed upload, unless its manifest may have arrived.
func (t *taking) withdraw(ctx context.Context) {
	if found, err := t.far.List(ctx, t.m.ID+manifest.Suffix); err == nil && len(found) == 0 {
		_ = changelog.RemoveAll(ctx, t.far, []string{t.m.File, t.m.ID + manifest.V2Suffix}) // or else prune does
	}
}
