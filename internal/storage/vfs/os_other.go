//go:build unix && (!linux || portable)

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Datasync implements File. On macOS, fsync leaves the data in the drive's cache, so this must go through
// os.File.Sync, which uses F_FULLFSYNC there.
func (f osFile) Datasync() error { return f.Sync() }

// Preallocate implements File.
func (f osFile) Preallocate(size int64) error { return f.extend(size) }

func setDirect(*os.File, bool) error { return errors.ErrUnsupported }

const (
	sharedLock    lockMode = unix.LOCK_SH
	exclusiveLock lockMode = unix.LOCK_EX
)

func lockFile(f *os.File, mode lockMode) error {
	err := unix.Flock(int(f.Fd()), int(mode)|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrLocked
	}
	return os.NewSyscallError("flock", err)
}

func abandonedBytes(*os.File) int64 { return 0 }
