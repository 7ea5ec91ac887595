package scratch

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestSweep(t *testing.T) {
	parent := t.TempDir()
	used, err := NewDir(parent, StorePrefix)
	if err != nil {
		t.Fatal(err)
	}
	defer used.lock.Close()
	killed, err := NewDir(parent, RestorePrefix)
	if err != nil {
		t.Fatal(err)
	}
	killed.lock.Close()
	stays := map[string]bool{used.Path: true, killed.Path: false}
	for name, age := range map[string]time.Duration{
		".proof-1": time.Hour, ".proof-2": 0, ".proof-mine": time.Hour, ".restore-1": 1000 * time.Hour,
	} {
		path := filepath.Join(parent, name)
		if err := errors.Join(os.Mkdir(path, 0o700), os.Chtimes(path, time.Time{}, time.Now().Add(-age))); err != nil {
			t.Fatal(err)
		}
		stays[path] = name != ".proof-1"
	}
	Sweep(parent)
	for path, want := range stays {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s should stay: %v, but: %v", path, want, err)
		}
	}
}
