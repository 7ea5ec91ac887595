package inventory

import (
	"os"
	"path/filepath"
	"testing"
)

// The file is written by a shell that does not run in the working directory.
func TestEditCommand_returnsAnAbsolutePath(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("c.yaml", []byte("members:\n- name: m1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if f, err := EditCommand("c.yaml", "m1", nil); err != nil || !filepath.IsAbs(f.Path) {
		t.Errorf("got %q, %v", f.Path, err)
	}
}
