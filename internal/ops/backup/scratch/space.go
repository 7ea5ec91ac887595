package scratch

import (
	"errors"
	"fmt"

	"theseus/internal/cli/bytesize"
	"theseus/internal/vfs"
)

// StorePrefix begins the name of a verification's directory.
const StorePrefix = ".proof-"

// ErrNoRoom means that a disk has too little free space.
var ErrNoRoom = errors.New("not enough free space")

// marginBytes is what has to be free beyond the copies, so that an archive on the disk
// of something else leaves that its air.
const marginBytes = 64 << 20

// freeBytes is of the file system of dir; tests set another.
var freeBytes = vfs.Free

// Room looks whether dir has space for so many bytes.
func Room(dir string, need int64) error {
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
