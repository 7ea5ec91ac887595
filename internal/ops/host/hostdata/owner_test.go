package hostdata

import (
	"os"
	"syscall"
	"testing"

	"theseus/internal/ops/host"
	"theseus/test/harness/cluster"
)

func TestMissingDataDirectoryGoesToTheMember(t *testing.T) {
	if os.Geteuid() != 0 {
		cluster.Missing(t, "needs root")
	}
	dir := t.TempDir()
	must(t, os.Chown(dir, 4321, 4321))
	d := neverStarted(t, host.Spec{}, dir, "--data-dir=lost")
	must(t, d.MoveAside(t.Context(), "L", examine(t, d)))
	info, err := os.Stat(dir + "/lost")
	must(t, err)
	if uid := info.Sys().(*syscall.Stat_t).Uid; uid != 4321 {
		t.Errorf("it belongs to %d, so the member cannot write to it", uid)
	}
}
