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

func lockFile(f *os.File) error {
	err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrLocked
	}
	return os.NewSyscallError("flock", err)
}

func abandonedBytes(*os.File) int64 { return 0 }
