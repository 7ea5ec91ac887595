package backend

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Pages that the tree does not lead to are cached afterwards only if the file was read in order.
func TestOpenReadsColdFileInOrder(t *testing.T) {
	const size = 32 << 20
	o := Options{Path: filepath.Join(t.TempDir(), "db"), Manual: true}
	live(t, o, func(*Backend) {})
	noError(t, os.Truncate(o.Path, size)) // a hole, which is not cached until it is read
	b, err := Open(o)
	noError(t, err)
	defer b.Close()
	data, cached := b.db.(*boltFile).pages.data, make([]byte, size/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&data[0])), size, uintptr(unsafe.Pointer(&cached[0])))
	if n := bytes.Count(cached, []byte{1}); errno != 0 || n < len(cached)*3/4 {
		t.Errorf("%d of %d pages are cached (errno %d)", n, len(cached), errno)
	}
}
