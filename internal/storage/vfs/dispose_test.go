package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestDisposeLeavesOthersTheirFile: a backup by a hard link, and a copy that is under way.
func TestDisposeLeavesOthersTheirFile(t *testing.T) {
	const size = 3 * disposeBytes
	for _, linked := range []bool{true, false} {
		path := filepath.Join(t.TempDir(), "db")
		f, err := OS.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		stat := func() (os.FileInfo, error) { return os.Stat(path + ".kept") }
		if linked {
			err = os.Link(path, path+".kept")
		} else {
			var other *os.File
			if other, err = os.Open(path); err != nil {
				t.Fatal(err)
			}
			defer other.Close()
			stat = other.Stat
		}
		if err := errors.Join(err, f.Truncate(size), os.Remove(path)); err != nil {
			t.Fatal(err)
		}
		Dispose(t.Context(), f)
		if info, err := stat(); err != nil || info.Size() != size {
			t.Errorf("linked: %v: the other is left with %v (%v)", linked, info, err)
		}
	}
}
