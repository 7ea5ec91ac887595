package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestNoChownForTheSameOwner sees the call by its side effect: even one that changes no owner clears the setuid bit.
func TestNoChownForTheSameOwner(t *testing.T) {
	old := filepath.Join(t.TempDir(), "old")
	f, err := OS.OpenFile(old+".tmp", os.O_CREATE|os.O_WRONLY, 0o700|os.ModeSetuid)
	if err := errors.Join(err, os.WriteFile(old, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	inherit(f, old, 0o700)
	if info, err := os.Stat(old + ".tmp"); err != nil || info.Mode()&os.ModeSetuid == 0 {
		t.Errorf("chown was called: %v", err)
	}
}
