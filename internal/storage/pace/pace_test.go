package pace

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/storage/vfs"
)

// endless is a source that is always ready.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestReaderKeepsItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		r := Reader(ctx, endless{})
		for range 2 {
			begin := time.Now()
			if _, err := io.CopyN(io.Discard, r, 2*BytesPerSecond); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(begin); took < 2*time.Second-2*burst || took > 2*time.Second {
				t.Errorf("two seconds of data took %s", took)
			}
			time.Sleep(time.Hour) // idle time is not saved up
		}
		cancel()
		if _, err := r.Read(make([]byte, 1)); !errors.Is(err, context.Canceled) {
			t.Errorf("read after cancel: %v", err)
		}
	})
}

func TestUnlimitedReaderDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		_, err := io.CopyN(io.Discard, Reader(Unlimited(t.Context()), endless{}), 2*BytesPerSecond)
		if took := time.Since(begin); err != nil || took != 0 {
			t.Errorf("took %s: %v", took, err)
		}
	})
}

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
