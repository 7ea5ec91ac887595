package vfstest

import (
	"fmt"
	"os"

	"theseus/internal/storage/vfs"
)

// Op names an operation for the injector of NewFault.
type Op string

// The operations that a fault can be injected into.
const (
	OpOpen        Op = "open"
	OpRename      Op = "rename" // path is the new name
	OpLink        Op = "link"   // path is the new name
	OpRemove      Op = "remove"
	OpRemoveAll   Op = "removeall"
	OpMkdir       Op = "mkdir"
	OpReadDir     Op = "readdir"
	OpStat        Op = "stat"
	OpSyncDir     Op = "syncdir"
	OpLock        Op = "lock"
	OpRead        Op = "read"
	OpWrite       Op = "write"
	OpSync        Op = "sync" // Sync and Datasync
	OpTruncate    Op = "truncate"
	OpPreallocate Op = "preallocate"
)

// NewFault returns an FS that asks inject before every operation on fs. When
// inject returns an error, the operation is not carried out and fails with that
// error as an os.PathError. inject is called by whatever goroutine uses the FS.
func NewFault(fs vfs.FS, inject func(op Op, path string) error) vfs.FS {
	return &faultFS{fs: fs, inject: inject}
}

type faultFS struct {
	fs     vfs.FS
	inject func(op Op, path string) error
}

type faultFile struct {
	vfs.File
	fs *faultFS
}

// try carries do out, unless a fault is injected.
func try[T any](x *faultFS, op Op, path string, do func() (T, error)) (result T, err error) {
	if err := x.inject(op, path); err != nil {
		return result, &os.PathError{Op: string(op), Path: path, Err: err}
	}
	return do()
}

func (x *faultFS) try(op Op, path string, do func() error) error {
	_, err := try(x, op, path, func() (struct{}, error) { return struct{}{}, do() })
	return err
}

func (x *faultFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := try(x, OpOpen, name, func() (vfs.File, error) { return x.fs.OpenFile(name, flag, perm) })
	if err != nil {
		return nil, err
	}
	return &faultFile{File: f, fs: x}, nil
}

func (x *faultFS) Rename(oldname, newname string) error {
	return x.try(OpRename, newname, func() error { return x.fs.Rename(oldname, newname) })
}

func (x *faultFS) Link(oldname, newname string) error {
	return x.try(OpLink, newname, func() error { return x.fs.Link(oldname, newname) })
}

func (x *faultFS) Remove(name string) error {
	return x.try(OpRemove, name, func() error { return x.fs.Remove(name) })
}

func (x *faultFS) RemoveAll(name string) error {
	return x.try(OpRemoveAll, name, func() error { return x.fs.RemoveAll(name) })
}

func (x *faultFS) MkdirAll(name string, perm os.FileMode) error {
	return x.try(OpMkdir, name, func() error { return x.fs.MkdirAll(name, perm) })
}

func (x *faultFS) ReadDir(name string) ([]os.DirEntry, error) {
	return try(x, OpReadDir, name, func() ([]os.DirEntry, error) { return x.fs.ReadDir(name) })
}

func (x *faultFS) Stat(name string) (os.FileInfo, error) {
	return try(x, OpStat, name, func() (os.FileInfo, error) { return x.fs.Stat(name) })
}

func (x *faultFS) SyncDir(dir string) error {
	return x.try(OpSyncDir, dir, func() error { return x.fs.SyncDir(dir) })
}

func (x *faultFS) Lock(f vfs.File) error {
	ff, ok := f.(*faultFile)
	if !ok {
		return fmt.Errorf("lock %s: not opened through this file system", f.Name())
	}
	return x.try(OpLock, f.Name(), func() error { return x.fs.Lock(ff.File) })
}

// Unwrap supports vfs.OSFile.
func (f *faultFile) Unwrap() vfs.File { return f.File }

func (f *faultFile) Read(p []byte) (int, error) {
	return try(f.fs, OpRead, f.Name(), func() (int, error) { return f.File.Read(p) })
}

func (f *faultFile) ReadAt(p []byte, off int64) (int, error) {
	return try(f.fs, OpRead, f.Name(), func() (int, error) { return f.File.ReadAt(p, off) })
}

func (f *faultFile) Write(p []byte) (int, error) {
	return try(f.fs, OpWrite, f.Name(), func() (int, error) { return f.File.Write(p) })
}

func (f *faultFile) WriteAt(p []byte, off int64) (int, error) {
	return try(f.fs, OpWrite, f.Name(), func() (int, error) { return f.File.WriteAt(p, off) })
}

func (f *faultFile) Sync() error { return f.fs.try(OpSync, f.Name(), f.File.Sync) }

func (f *faultFile) Datasync() error { return f.fs.try(OpSync, f.Name(), f.File.Datasync) }

func (f *faultFile) Truncate(size int64) error {
	return f.fs.try(OpTruncate, f.Name(), func() error { return f.File.Truncate(size) })
}

func (f *faultFile) Preallocate(size int64) error {
	return f.fs.try(OpPreallocate, f.Name(), func() error { return f.File.Preallocate(size) })
}
