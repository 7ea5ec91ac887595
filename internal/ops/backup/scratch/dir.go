package scratch

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"theseus/internal/storage/vfs"
)

// Prefix begins the name of a temporary directory. Digits follow.
type Prefix string

// The kinds of temporary directories.
const (
	StorePrefix   Prefix = ".proof-"         // for a verification, beside the snapshot
	RestorePrefix Prefix = ".restore-"       // beside the result of a restore
	TempPrefix    Prefix = "theseus-backup-" // in TMPDIR
)

var prefixes = []Prefix{StorePrefix, RestorePrefix, TempPrefix}

// Only one of these files shows that a directory is ours: a user's directory can have any name.
const (
	lockName     = "theseus-scratch.lock" // the owner keeps it locked
	unlockedName = lockName + ".new"      // the owner has not locked it yet, or cannot
)

// idleLimit is when a directory that could not be locked counts as abandoned.
const idleLimit = 24 * time.Hour

// Dir is a temporary directory. If its process dies, the next [Sweep] of the parent removes it.
type Dir struct {
	Path string
	lock vfs.File
}

// NewDir sweeps parent, which defaults to TMPDIR, and creates a directory in it.
func NewDir(parent string, prefix Prefix) (*Dir, error) {
	parent = cmp.Or(parent, os.TempDir())
	Sweep(parent)
	path, err := os.MkdirTemp(parent, string(prefix))
	if err != nil {
		return nil, MarkFull(fmt.Errorf("create a temporary directory: %w", err))
	}
	name := filepath.Join(path, unlockedName)
	lock, err := vfs.OS.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, MarkFull(errors.Join(err, os.RemoveAll(path)))
	}
	// A sweep must never find the file unlocked. Where locks do not work, the idle limit applies.
	if vfs.OS.Lock(lock) == nil {
		_ = os.Rename(name, filepath.Join(path, lockName))
	}
	return &Dir{Path: path, lock: lock}, nil
}

// ForRestore creates a directory on the disk of a restore's result: a new file, or else a data directory.
func ForRestore(file, dataDir string) (*Dir, error) {
	if file != "" {
		if _, err := os.Lstat(file); !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("%s already exists: choose another file name", file)
		}
		return NewDir(filepath.Dir(filepath.Clean(file)), RestorePrefix)
	}
	// A data directory that exists may be a mount point.
	for parent := filepath.Clean(dataDir); ; parent = filepath.Dir(parent) {
		d, err := NewDir(parent, RestorePrefix)
		if !errors.Is(err, os.ErrNotExist) || parent == filepath.Dir(parent) {
			return d, err
		}
	}
}

// Remove deletes the directory.
func (d *Dir) Remove() error {
	_ = d.lock.Close() // first, because NFS cannot remove a directory with an open file
	return os.RemoveAll(d.Path)
}

// Sweep removes the directories that [NewDir] made in parent and whose processes have ended, as far as it may.
func Sweep(parent string) {
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		prefix := strings.TrimRight(e.Name(), "0123456789")
		if !slices.Contains(prefixes, Prefix(prefix)) || prefix == e.Name() || !e.IsDir() {
			continue
		}
		if path := filepath.Join(parent, e.Name()); abandoned(path) {
			_ = os.RemoveAll(path)
		}
	}
}

func abandoned(dir string) bool {
	if _, err := os.Lstat(filepath.Join(dir, unlockedName)); err == nil {
		return idle(dir, idleLimit)
	}
	lock, err := vfs.OS.OpenFile(filepath.Join(dir, lockName), os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer func() { _ = lock.Close() }()
	return vfs.OS.Lock(lock) == nil
}

// idle reports whether nothing in dir was modified within limit.
func idle(dir string, limit time.Duration) bool {
	recent := false
	err := filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && time.Since(info.ModTime()) < limit {
			recent = true
		}
		return err
	})
	return err == nil && !recent
}
