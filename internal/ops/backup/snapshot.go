package backup

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/objectstore"
	"theseus/internal/ops/output/progress"
)

// image returns a backup and the path of its snapshot, which it has compared with the manifest. The snapshot
// is downloaded unless the archive is a directory. The caller calls done when it no longer needs the file.
func image(ctx context.Context, url, id string) (m manifest.Manifest, path string, done func(), err error) {
	if m, err = Load(ctx, url, id); err != nil {
		return m, "", nil, err
	}
	path, done, err = snapshotOf(ctx, url, &m)
	return m, path, done, err
}

// Intact returns a backup whose snapshot and v2 keys still have the bytes that its manifest describes.
func Intact(ctx context.Context, url, id string) (manifest.Manifest, error) {
	m, err := Load(ctx, url, id)
	if err == nil {
		_, err = ReadV2(ctx, url, &m)
	}
	if err != nil {
		return m, err
	}
	return m, copySnapshot(ctx, url, &m, io.Discard)
}

// snapshotOf is image for a manifest that has been read.
func snapshotOf(ctx context.Context, url string, m *manifest.Manifest) (path string, done func(), err error) {
	if dir, err := objectstore.DirOf(url); err == nil {
		return filepath.Join(dir, m.File), func() {}, copySnapshot(ctx, url, m, io.Discard)
	}
	if err := scratch.RoomToDownload(os.TempDir(), m.Size); err != nil {
		return "", nil, fmt.Errorf("download to TMPDIR: %w", err)
	}
	dir, err := scratch.NewDir("", scratch.TempPrefix)
	if err != nil {
		return "", nil, err
	}
	done = func() { _ = dir.Remove() }
	path = filepath.Join(dir.Path, m.File)
	err = scratch.Write(path, func(w io.Writer) error { return copySnapshot(ctx, url, m, w) })
	if err != nil {
		done()
		return "", nil, fmt.Errorf("fetch %s: %w", m.File, err)
	}
	return path, done, nil
}

// copySnapshot writes the snapshot of a backup to w and compares it with the manifest. After an error,
// what was written must not be used.
func copySnapshot(ctx context.Context, url string, m *manifest.Manifest, w io.Writer) error {
	s, err := openArchive(url)
	if err != nil {
		return err
	}
	r, err := s.Read(ctx, m.File)
	if err != nil {
		return readError(m, unreadableError{err})
	}
	defer r.Close() //nolint:errcheck // only read
	stage := progress.Begin(ctx, "fetching the full backup", m.Size)
	sum, size, err := scratch.Copy(io.MultiWriter(w, stage), io.LimitReader(archiveReader{r}, m.Size+1))
	if err != nil {
		return readError(m, err)
	}
	if size != m.Size || sum != m.SHA256 {
		return damaged(m, fmt.Errorf("%s has %d bytes with sha256 %s, but its manifest says %d and %s: "+
			"the backup is damaged, use another one", m.File, size, sum, m.Size, m.SHA256))
	}
	return nil
}

// archiveReader marks its errors, to tell them from those of a copy's destination.
type archiveReader struct{ io.Reader }

func (r archiveReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF { // a wrapped EOF is a failure, as for io.Copy
		err = unreadableError{err}
	}
	return n, err
}

// Fetch copies at most limit bytes of an archive's object to a new file, and also writes them to on.
func Fetch(ctx context.Context, url, name, to string, limit int64, on io.Writer) error {
	s, err := openArchive(url)
	if err != nil {
		return err
	}
	r, err := s.Read(ctx, name)
	if err != nil {
		return err
	}
	defer r.Close() //nolint:errcheck // only read
	return scratch.Write(to, func(w io.Writer) error {
		_, err := io.Copy(io.MultiWriter(w, on), io.LimitReader(r, limit))
		return err
	})
}

// Verify proves a backup of an archive once more: the image has the size and the bytes
// of its manifest, and restored into a scratch store the same hash.
func Verify(ctx context.Context, archive, id string) (manifest.Manifest, error) {
	m, path, done, err := image(ctx, archive, id)
	if err != nil {
		return m, err
	}
	defer done()
	return m, proveImage(ctx, archive, path, &m)
}

func proveImage(ctx context.Context, archive, path string, m *manifest.Manifest) error {
	dir := scratchFor(path)
	if err := scratch.Room(dir, m.Size); err != nil {
		return err
	}
	v2, err := ReadV2(ctx, archive, m)
	if err != nil {
		return err
	}
	s, err := scratch.Open(ctx, dir, path, m.Size, v2, false)
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	return matches(m, s)
}

// scratchFor returns where a snapshot is restored as a test: beside it, or in TMPDIR if the archive is read-only.
func scratchFor(snapshot string) string {
	dir := filepath.Dir(snapshot)
	probe, err := scratch.NewDir(dir, scratch.StorePrefix)
	if err != nil {
		return os.TempDir()
	}
	_ = probe.Remove() // or else the next sweep does
	return dir
}

// matches returns an error unless the store has the revision and the hash of the manifest.
func matches(m *manifest.Manifest, s *scratch.Store) error {
	h, err := s.Hash(m.Compacted)
	if err == nil && (s.Revision != m.Revision || h != m.HashKV) {
		err = damaged(m, fmt.Errorf("%s restores to revision %d and hash %d, but its manifest says %d and %d: "+
			"the backup is damaged, use another one", m.ID, s.Revision, h, m.Revision, m.HashKV))
	}
	return err
}

// Restore makes the data directory of one member of a new cluster from a backup. Do it
// once for each member with the same Cluster and Token. It includes the backup's v2 data.
func Restore(ctx context.Context, archive, id string, o offline.RestoreOptions) error {
	m, path, done, err := image(ctx, archive, id)
	if err != nil {
		return err
	}
	defer done()
	if o.V2, err = ReadV2(ctx, archive, &m); err != nil {
		return err
	}
	o.Term = max(o.Term, m.Term)
	if p, err := openPast(ctx, archive, m.Cluster); err == nil { // one backup can be restored without the others
		p.cluster.ReadRecent(ctx)
		o.Term = max(o.Term, highestTerm(p.cluster.Backups()))
	}
	if err := offline.Restore(path, o); err != nil {
		return fmt.Errorf("restore %s: %w", id, err)
	}
	return nil
}
