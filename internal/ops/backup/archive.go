package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"theseus/archive"
	"theseus/internal/cli/bytesize"
	"theseus/internal/ops/progress"
	"theseus/internal/pace"
	"theseus/internal/vfs"
	"theseus/offline"
)

// The names in an archive, after the backup's ID.
const (
	imageSuffix    = ".db"
	manifestSuffix = ".json"
	partSuffix     = ".db.part"
	unprovenSuffix = ".db.unproven"
	scratchPrefix  = ".proof-"
)

// Dir returns the directory of an archive that is written dir:/path.
func Dir(archive string) (string, error) {
	dir, ok := strings.CutPrefix(archive, "dir:")
	if !ok || dir == "" {
		return "", fmt.Errorf("archive %q: use dir:PATH, such as dir:/var/backups/etcd", archive)
	}
	return filepath.Abs(dir)
}

// Location returns the URL of an archive as a user names it: a bare path is a directory. With
// recipients (even an empty, non-nil list) or an identity file, the archive is encrypted.
func Location(text string, recipients []string, identityFile string) string {
	if text != "" && !strings.Contains(text, ":") {
		text = "dir:" + text
	}
	if text != "" && (recipients != nil || identityFile != "") {
		text = archive.Sealed(text, recipients, identityFile)
	}
	return text
}

// openArchive is for archives that are no directory; tests have one of their own.
var openArchive = archive.Open

// List returns the backups of an archive, the oldest first. A manifest that cannot be
// read is told in the error, beside all those that can. An archive that is not there
// holds no backup.
func List(ctx context.Context, archive string) ([]Manifest, error) {
	s, err := openArchive(archive)
	if err != nil {
		return nil, err
	}
	files, err := s.List(ctx, "")
	if err != nil {
		return nil, err
	}
	var all []Manifest
	var bad []error
	for _, f := range files {
		id, ok := strings.CutSuffix(f.Name, manifestSuffix)
		if !ok {
			continue
		}
		m, err := load(ctx, s, id)
		if err != nil {
			bad = append(bad, err)
			continue
		}
		all = append(all, m)
	}
	slices.SortStableFunc(all, func(a, b Manifest) int {
		return cmp.Or(a.Taken.Compare(b.Taken), cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.ID, b.ID))
	})
	return all, errors.Join(bad...)
}

// Load returns one backup. It does not look at the image.
func Load(ctx context.Context, archive, id string) (Manifest, error) {
	s, err := openArchive(archive)
	if err != nil {
		return Manifest{}, err
	}
	return load(ctx, s, id)
}

func load(ctx context.Context, s archive.Store, id string) (Manifest, error) {
	if !plainName().MatchString(id) {
		return Manifest{}, fmt.Errorf("invalid backup ID %q: list the backups with theseus backup list", id)
	}
	data, err := archive.ReadAll(ctx, s, id+manifestSuffix, maxManifestBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return Manifest{}, fmt.Errorf("backup %s: no manifest in the archive: list the backups with theseus backup list", id)
	}
	if err != nil {
		return Manifest{}, fmt.Errorf("read the manifest: %w", err)
	}
	m, err := Decode(data)
	if err == nil && m.ID != id {
		err = fmt.Errorf("the manifest belongs to backup %s", m.ID)
	}
	if err != nil {
		return Manifest{}, fmt.Errorf("%s%s: %w", id, manifestSuffix, err)
	}
	return m, nil
}

// image returns a backup and the path of its image, which is fetched from an archive that
// is no directory. The caller calls done when it needs the file no more.
func image(ctx context.Context, archive, id string) (m Manifest, path string, done func(), err error) {
	s, err := openArchive(archive)
	if err != nil {
		return m, "", nil, err
	}
	if m, err = load(ctx, s, id); err != nil {
		return m, "", nil, err
	}
	if dir, err := Dir(archive); err == nil {
		r, err := s.Read(ctx, m.File) // which tells whether it is there, and is not encrypted
		if err != nil {
			return m, "", nil, err
		}
		return m, filepath.Join(dir, m.File), func() {}, r.Close()
	}
	dir, err := os.MkdirTemp("", "theseus-backup-")
	if err != nil {
		return m, "", nil, err
	}
	done = func() { _ = os.RemoveAll(dir) }
	path = filepath.Join(dir, m.File)
	stage := progress.Begin(ctx, "fetching the full backup", m.Size)
	if err = Fetch(ctx, archive, m.File, path, math.MaxInt64, stage); err != nil {
		done()
		return m, "", nil, fmt.Errorf("fetch %s: %w", m.File, err)
	}
	return m, path, done, nil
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
	f, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.MultiWriter(pace.Writer(f), on), io.LimitReader(r, limit))
	return errors.Join(err, f.Close())
}

// Verify proves a backup of an archive once more: the image has the size and the bytes
// of its manifest, and restored into a scratch store the same hash.
func Verify(ctx context.Context, archive, id string) (Manifest, error) {
	m, path, done, err := image(ctx, archive, id)
	if err != nil {
		return m, err
	}
	defer done()
	return m, proveImage(ctx, archive, path, &m)
}

func proveImage(ctx context.Context, archive, path string, m *Manifest) error {
	sum, size, err := sumOf(path)
	switch {
	case err != nil:
		return fmt.Errorf("read the snapshot: %w", err)
	case size != m.Size || sum != m.SHA256:
		return fmt.Errorf("%s has %d bytes with sha256 %s, but its manifest says %d and %s: the backup is damaged, use another one", path, size, sum, m.Size, m.SHA256)
	}
	if err := room(filepath.Dir(path), size); err != nil {
		return err
	}
	v2, err := ReadV2(ctx, archive, m)
	if err != nil {
		return err
	}
	s, err := openScratch(ctx, filepath.Dir(path), path, m.Size, v2, false)
	if err != nil {
		return err
	}
	defer func() { _ = s.close() }()
	return s.proves(m)
}

// proves tells whether the store is what a manifest is of.
func (s *scratch) proves(m *Manifest) error {
	h, err := s.hash(m.Compacted)
	if err == nil && (s.revision != m.Revision || h != m.HashKV) {
		err = fmt.Errorf("%s restores to revision %d and hash %d, but its manifest says %d and %d: the backup is damaged, use another one", m.ID, s.revision, h, m.Revision, m.HashKV)
	}
	return err
}

// RestoreOptions say which member of a new cluster is made.
type RestoreOptions = offline.RestoreOptions

// Restore makes the data directory of one member of a new cluster from a backup. Do it
// once for each member with the same Cluster and Token. It includes the backup's v2 data.
func Restore(ctx context.Context, archive, id string, o RestoreOptions) error {
	m, path, done, err := image(ctx, archive, id)
	if err != nil {
		return err
	}
	defer done()
	if o.V2, err = ReadV2(ctx, archive, &m); err != nil {
		return err
	}
	all, _ := List(ctx, archive) // a damaged manifest must not stop the restore of another backup
	o.Term = max(o.Term, m.Term, highestTerm(all))
	if err := offline.Restore(path, o); err != nil {
		return fmt.Errorf("restore %s: %w", id, err)
	}
	return nil
}

// highestTerm returns the Raft term that a restore must exceed, whichever of the backups it starts from.
func highestTerm(all []Manifest) (term uint64) {
	for i := range all {
		term = max(term, all[i].Term)
	}
	return term
}

func sumOf(path string) (sum string, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer f.Close() //nolint:errcheck // only read
	h := sha256.New()
	size, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), size, err
}

// marginBytes is what has to be free beyond the copies, so that an archive on the disk
// of something else leaves that its air.
const marginBytes = 64 << 20

// freeBytes is of the file system of dir; tests set another.
var freeBytes = vfs.Free

// room looks whether dir has space for so many bytes.
func room(dir string, need int64) error {
	need += marginBytes
	free, err := freeBytes(dir)
	if err != nil {
		return fmt.Errorf("check free space in %s: %w", dir, err)
	}
	if free < need {
		return fmt.Errorf("%w: %s has %s free, but %s is needed (the snapshot, a copy for verification, and a margin): free some space, or use another archive", ErrNoRoom, dir, bytesize.Text(free), bytesize.Text(need))
	}
	return nil
}

// makeArchive makes the directory, durably as far as it was missing.
func makeArchive(disk vfs.FS, dir string) error {
	if _, err := disk.Stat(dir); err == nil {
		return nil
	}
	if err := disk.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the archive: %w", err)
	}
	return disk.SyncDir(filepath.Dir(dir))
}
