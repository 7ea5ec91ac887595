// Package pace spreads bulk reads and writes over time, so that a member on the same disk or
// network keeps syncing its WAL while a tool copies gigabytes.
package pace

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"theseus/internal/storage/vfs"
)

// StepBytes is how much a Writer leaves unsynced. Another file's sync may have to wait for it.
const StepBytes = 2 << 20

// File is what a Writer writes to.
type File interface {
	io.Writer
	Sync() error
}

// Writer returns a writer that syncs f after every StepBytes. Otherwise the kernel collects
// gigabytes of dirty pages, and every sync on the disk waits while they are written back. The
// caller still has to sync the last step.
func Writer(f File) io.Writer { return &writer{f: f} }

type writer struct {
	f     File
	dirty int
}

func (w *writer) Write(p []byte) (written int, err error) {
	for written < len(p) {
		n, err := w.f.Write(p[written:min(len(p), written+StepBytes-w.dirty)])
		written, w.dirty = written+n, w.dirty+n
		if err == nil && w.dirty == StepBytes {
			w.dirty, err = 0, w.f.Sync()
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// Remove removes a file, and frees its space in small steps.
func Remove(fs vfs.FS, path string) error {
	f, err := fs.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return fs.Remove(path)
	}
	defer vfs.Dispose(context.Background(), f)
	if err := fs.Remove(path); err != nil {
		return err
	}
	return fs.SyncDir(filepath.Dir(path)) // a crash must not bring back a truncated file
}
