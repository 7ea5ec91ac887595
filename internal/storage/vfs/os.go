package vfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"
)

// OS is the file system of the operating system.
var OS FS = osFS{}

type osFS struct{}

// osFile adds to os.File what differs from system to system.
type osFile struct{ *os.File }

// OSFile returns the file of the operating system behind f, for what only that can
// do, as a memory map; there is none on a disk in memory. A File that wraps another
// exposes it with an Unwrap method.
func OSFile(f File) (*os.File, bool) {
	switch f := f.(type) {
	case osFile:
		return f.File, true
	case interface{ Unwrap() File }:
		return OSFile(f.Unwrap())
	}
	return nil, false
}

// SameFile tells whether two answers of Stat, of one FS, are about the same file,
// whatever its name. An FS that is not backed by OS gives its FileInfo a SameFile method.
func SameFile(a, b os.FileInfo) bool {
	if a, ok := a.(interface{ SameFile(os.FileInfo) bool }); ok {
		return a.SameFile(b)
	}
	return os.SameFile(a, b)
}

func (osFS) OpenFile(name string, flag int, perm os.FileMode) (File, error) {
	f, err := os.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (osFS) Rename(oldname, newname string) error         { return os.Rename(oldname, newname) }
func (osFS) Link(oldname, newname string) error           { return os.Link(oldname, newname) }
func (osFS) Remove(name string) error                     { return os.Remove(name) }
func (osFS) RemoveAll(name string) error                  { return os.RemoveAll(name) }
func (osFS) MkdirAll(name string, perm os.FileMode) error { return os.MkdirAll(name, perm) }
func (osFS) ReadDir(name string) ([]os.DirEntry, error)   { return os.ReadDir(name) }
func (osFS) Stat(name string) (os.FileInfo, error)        { return os.Stat(name) }

func (osFS) SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// lockMode is the system's constant for a shared or an exclusive lock.
type lockMode int

// LockShared makes the Lock of [OS] fail until f is closed, but allows other shared locks. f must be readable.
func LockShared(f *os.File) error { return lockFile(f, sharedLock) }

func (osFS) Lock(f File) error {
	of, ok := f.(osFile)
	if !ok {
		return fmt.Errorf("lock %s: not a file of the operating system", f.Name())
	}
	if err := lockFile(of.File, exclusiveLock); err != nil {
		return fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	return nil
}

// extend is what Preallocate falls back to where space cannot be reserved.
func (f osFile) extend(size int64) error {
	st, err := f.Stat()
	if err != nil {
		return err
	}
	if st.Size() >= size {
		return nil
	}
	return f.Truncate(size)
}

// Writes from directBytes on go past the system's cache, as far as they are whole blocks.
const directBytes, blockBytes = 256 << 10, 4096

// WriteOnce is f.WriteAt for bytes that are about to be synced and will hardly be read. Many of them go past the
// system's cache, where it can: that spares a copy, and leaves the cache to what is read. What a killed process
// leaves is a prefix, as of WriteAt. The contents of b, up to its capacity, are lost; nobody else may use f meanwhile.
func WriteOnce(f File, b []byte, off int64) error {
	of, real := OSFile(f)
	if !real || len(b) < directBytes {
		_, err := f.WriteAt(b, off)
		return err
	}
	head := int(-off & (blockBytes - 1))
	if _, err := f.WriteAt(b[:head], off); err != nil {
		return err
	}
	// The rest has to begin at a block of the memory, too.
	room := b[:cap(b)]
	if len(room)-(len(b)-head) < blockBytes {
		room = make([]byte, len(b)+blockBytes)
	}
	rest := room[-uintptr(unsafe.Pointer(&room[0]))&(blockBytes-1):][:len(b)-head]
	copy(rest, b[head:])
	off, n := off+int64(head), 0
	if setDirect(of, true) == nil {
		var err error
		if n, err = f.WriteAt(rest[:len(rest)&^(blockBytes-1)], off); errors.Is(err, syscall.EINVAL) {
			err = nil // this file system wants other blocks
		}
		if err := errors.Join(err, setDirect(of, false)); err != nil {
			return err
		}
	}
	_, err := f.WriteAt(rest[n:], off+int64(n))
	return err
}

// disposeBytes are freed at a time.
const disposeBytes = 4 << 20

// Dispose closes a file, open for writing, whose removal is durable. If nobody else has it, open or by
// another name, its space is given back piece by piece first, until ctx ends: to free a gigabyte at
// once holds up every sync on the disk for a tenth of a second.
func Dispose(ctx context.Context, f File) {
	defer f.Close()
	of, ok := OSFile(f)
	if !ok {
		return
	}
	for size := abandonedBytes(of) - disposeBytes; size > 0 && ctx.Err() == nil; size -= disposeBytes {
		begin := time.Now()
		if of.Truncate(size) != nil {
			return
		}
		time.Sleep(time.Since(begin))
	}
}
