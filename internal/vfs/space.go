package vfs

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// spareBytes are left to the log and the database by whatever a member can do without.
const spareBytes = 256 << 20

// Spare fails unless the disk of a path of the operating system has room for so many bytes, and 256 MiB to spare.
func Spare(path string, bytes int64) error {
	free, err := Free(path)
	if bytes += spareBytes; err == nil && free < bytes {
		err = fmt.Errorf("the disk of %s has %d bytes left, and %d are needed", path, free, bytes)
	}
	return err
}

// Free returns what is left of the disk of a path of the operating system.
func Free(path string) (bytes int64, err error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil {
		return 0, fmt.Errorf("look for room at %s: %w", path, err)
	}
	return int64(fs.Bavail) * int64(fs.Bsize), nil
}
