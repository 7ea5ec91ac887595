package vfs

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// SpareBytes are left to the log and the database by whatever a member can do without.
const SpareBytes = 256 << 20

// Fits fails unless the disk of a path of the operating system has room for so many bytes.
func Fits(path string, bytes int64) error {
	free, err := Free(path)
	if err == nil && free < bytes {
		err = fmt.Errorf("the disk of %s has %d bytes free, and %d are needed", path, free, bytes)
	}
	return err
}

// Free returns what is left of the disk of a path of the operating system.
func Free(path string) (bytes int64, err error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil {
		return 0, fmt.Errorf("check free space at %s: %w", path, err)
	}
	return int64(fs.Bavail) * int64(fs.Bsize), nil
}

// Capacity returns the size of the disk of a path of the operating system, or 0 if it is unknown.
func Capacity(path string) (bytes int64) {
	var fs unix.Statfs_t
	if unix.Statfs(path, &fs) != nil {
		return 0
	}
	return int64(fs.Blocks) * int64(fs.Bsize)
}
