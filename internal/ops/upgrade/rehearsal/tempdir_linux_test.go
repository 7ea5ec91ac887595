package rehearsal

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

func TestNoexecIsAnObstacleForFetchedPrograms(t *testing.T) {
	short.SkipExternal(t)
	dir := t.TempDir()
	if err := Obstacle(dir, 1, true); err != nil {
		t.Errorf("in an ordinary directory: %v", err)
	}
	if err := unix.Mount("none", dir, "tmpfs", unix.MS_NOEXEC, ""); err != nil {
		cluster.Missing(t, "this test needs the right to mount: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	if err := Obstacle(dir, 1, true); err == nil || !strings.Contains(err.Error(), "noexec") {
		t.Errorf("with a fetched program: %v", err)
	}
	if err := Obstacle(dir, 1, false); err != nil {
		t.Errorf("with a local program: %v", err)
	}
}

func TestUnreadableFreeSpaceFailsTheRehearsal(t *testing.T) {
	const dir = "/dev/null/tmp"
	if err := Obstacle(dir, 1, false); err != nil {
		t.Errorf("the plan says that the rehearsal is skipped: %v", err)
	}
	if err := roomFor(dir, 1); err == nil || errors.Is(err, ErrSkipped) {
		t.Errorf("roomFor = %v, want a failure", err)
	}
}
