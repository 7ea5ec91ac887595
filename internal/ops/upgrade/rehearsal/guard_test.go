package rehearsal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/backup/manifest"
	"theseus/test/harness/short"
)

// TestGuard lets the tool's end of the pipe close, as the kernel does for one that was
// killed: the copy ends, what only has its pid does not, and no file is left.
func TestGuard(t *testing.T) {
	short.SkipSlow(t)
	dir := filepath.Join(t.TempDir(), "copy")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	start := func(name, called string) *exec.Cmd {
		cmd := exec.Command("sleep", "600")
		cmd.Args[0] = called
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill() })
		if err := os.WriteFile(filepath.Join(dir, name+".pid"), fmt.Appendln(nil, cmd.Process.Pid), 0o600); err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	member, other := start("s1", dir+"/s1.etcd"), start("s2", "sleep")
	g, err := watch(dir, false)
	if err != nil {
		t.Fatal(err)
	}
	_ = g.pipe.Close()
	if err := member.Wait(); err == nil || member.ProcessState.ExitCode() != -1 {
		t.Errorf("the member ended by itself: %v", err)
	}
	if err := g.cmd.Wait(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the copy's files: %v", err)
	}
	if err := other.Process.Signal(os.Interrupt); err != nil {
		t.Errorf("a process that is none of the copy's was ended: %v", err)
	}
	_ = other.Wait()
}

// TestNoRoom: a copy for which there is no room is refused, and nothing of it is left.
func TestNoRoom(t *testing.T) {
	dir := t.TempDir()
	r := &rehearsal{dir: dir, m: manifest.Manifest{Size: 1 << 60}}
	_, err := r.makeScratch(make([]Member, 1), nil, nil)
	if left, _ := os.ReadDir(dir); err == nil || !strings.Contains(err.Error(), "set TMPDIR") || len(left) > 0 {
		t.Errorf("%v, left behind: %v", err, left)
	}
}
