package pace

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/storage/vfs"
)

type recorder struct {
	bytes.Buffer
	synced, mostDirty int
	err               error
}

func (r *recorder) Sync() error {
	r.synced, r.mostDirty = r.Len(), max(r.mostDirty, r.Len()-r.synced)
	return r.err
}

func TestWriterSyncsInSteps(t *testing.T) {
	data := bytes.Repeat([]byte("abc"), StepBytes+5)
	var f recorder
	w := Writer(&f)
	for _, part := range [][]byte{data[:7], data[7:]} {
		if n, err := w.Write(part); n != len(part) || err != nil {
			t.Fatal(n, err)
		}
	}
	if !bytes.Equal(f.Bytes(), data) || f.mostDirty != StepBytes || f.synced != 3*StepBytes {
		t.Errorf("wrote %d bytes and synced %d, up to %d at once", f.Len(), f.synced, f.mostDirty)
	}
	f.err = errors.New("disk failed")
	if _, err := w.Write(data); !errors.Is(err, f.err) {
		t.Errorf("after a failed sync: %v", err)
	}
}

func TestRemoveSparesOtherLinks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := errors.Join(os.WriteFile(path, make([]byte, StepBytes+1), 0o600), os.Link(path, path+"2")); err != nil {
		t.Fatal(err)
	}
	if err := Remove(vfs.OS, path); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the removed file: %v", err)
	}
	if info, err := os.Stat(path + "2"); err != nil || info.Size() != StepBytes+1 {
		t.Errorf("the other link: %v, %v", info, err)
	}
}
