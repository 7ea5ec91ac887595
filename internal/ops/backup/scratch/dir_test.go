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
	for _, prefix := range prefixes {
		for number, c := range map[string]struct {
			file  string
			age   time.Duration
			stays bool
		}{
			"20261201": {file: "snapshot.db", age: 100 * idleLimit, stays: true},
			"1":        {file: unlockedName, stays: true},
			"2":        {file: unlockedName, age: 2 * idleLimit},
			"3-saved":  {file: lockName, age: 2 * idleLimit, stays: true},
		} {
			dir := filepath.Join(parent, string(prefix)+number)
			file := filepath.Join(dir, c.file)
			written := time.Now().Add(-c.age)
			err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(file, nil, 0o600),
				os.Chtimes(file, written, written), os.Chtimes(dir, written, written))
			if err != nil {
				t.Fatal(err)
			}
			stays[dir] = c.stays
		}
	}
	Sweep(parent)
	for path, want := range stays {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s should stay: %v, but: %v", path, want, err)
		}
	}
}
