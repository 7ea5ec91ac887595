package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/leftovers"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/scratch"
)

// unverifiedDir is where the last snapshot that failed verification is kept.
func unverifiedDir(url string) string {
	if dir, err := Dir(url); err == nil {
		return dir
	}
	return os.TempDir()
}

// sweep removes what failed or killed backups of a cluster have left.
func sweep(url, cluster string) error {
	err := leftovers.TrimUnverified(unverifiedDir(url), cluster, 1)
	scratch.Sweep(os.TempDir())
	if dir := localDir(url); dir != "" {
		scratch.Sweep(dir)
		err = errors.Join(err, leftovers.Sweep(dir, cluster))
	}
	return err
}

// makeRoom removes leftovers, and fails unless the snapshot and its verification then fit. A leftover that
// cannot be removed is no reason to go without a backup.
func (t *taking) makeRoom() error {
	_ = sweep(t.o.Archive, t.o.Cluster)
	if dir := localDir(t.o.Archive); dir != "" && t.far != nil { // encrypted on the way there
		if err := scratch.Room(dir, t.total); errors.Is(err, ErrNoRoom) {
			return err
		}
	}
	if scratch.Room(t.dir, 2*t.total) == nil {
		return nil
	}
	_ = leftovers.TrimUnverified(unverifiedDir(t.o.Archive), t.o.Cluster, 0)
	return scratch.Room(t.dir, 2*t.total)
}

// unproven keeps a snapshot for a person to look at, in place of the one that failed before.
func (t *taking) unproven(part string, why error) error {
	dir := unverifiedDir(t.o.Archive)
	_ = leftovers.TrimUnverified(dir, t.o.Cluster, 0) // a run reports it when it sweeps
	to := filepath.Join(dir, t.m.ID+leftovers.UnverifiedSuffix)
	if err := t.rename(part, to); err != nil {
		return fmt.Errorf("%w; no backup was created", why)
	}
	return fmt.Errorf("%w; no backup was created; the snapshot is kept as %s", why, to)
}

// withdraw removes the objects of a failed upload, unless its manifest may have arrived.
func (t *taking) withdraw(ctx context.Context) {
	if found, err := t.far.List(ctx, t.m.ID+manifest.Suffix); err == nil && len(found) == 0 {
		_ = changelog.RemoveAll(ctx, t.far, []string{t.m.File, t.m.ID + manifest.V2Suffix}) // or else prune does
	}
}
