//go:build !portable

package vfs

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Datasync implements File.
func (f osFile) Datasync() error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if errors.Is(err, unix.EINTR) {
			continue // nothing was reported about the data yet
		}
		return os.NewSyscallError("fdatasync", err)
	}
}

// Preallocate implements File.
func (f osFile) Preallocate(size int64) error {
	err := unix.Fallocate(int(f.Fd()), 0, 0, size)
	for tries := 0; errors.Is(err, unix.EINTR) && tries < 8; tries++ {
		err = unix.Fallocate(int(f.Fd()), 0, 0, size)
	}
	// A large reservation can be interrupted for ever by a busy runtime's
	// signals; a file that is long enough but sparse is what real etcd makes then.
	if errors.Is(err, unix.EINTR) || errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.ENOSYS) {
		return f.extend(size)
	}
	return os.NewSyscallError("fallocate", err)
}

// setDirect has writes go past the system's cache, or no longer.
func setDirect(f *os.File, on bool) error {
	flags := 0
	if on {
		flags = unix.O_DIRECT
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, flags)
	return os.NewSyscallError("fcntl", err)
}

const (
	sharedLock    lockMode = unix.F_RDLCK
	exclusiveLock lockMode = unix.F_WRLCK
)

// lockFile takes an open-file-description lock. It must be of that kind: a
// flock would not keep a real etcd out, nor would its locks keep us out.
func lockFile(f *os.File, mode lockMode) error {
	lk := unix.Flock_t{Type: int16(mode), Whence: io.SeekStart}
	err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &lk)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return ErrLocked
	}
	return os.NewSyscallError("fcntl", err)
}

// abandonedBytes is the size of a file that has no name and is open this once, else 0. Only of such a
// one the system gives a lease for writing.
func abandonedBytes(f *os.File) int64 {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil || st.Nlink > 0 {
		return 0
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return 0
	}
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return st.Size
}
