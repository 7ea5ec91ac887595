package upgradecmd

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/host"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

func TestUpgradeTo_findsAProcessRestartedByHand(t *testing.T) {
	short.SkipExternal(t)
	program := hosttest.Sleeper(t)
	dir := filepath.Dir(program)
	spec := host.Spec{Kind: "process", Dir: dir, PIDFile: dir + "/pid", Command: []string{program, "--name=a", "--data-dir=a"}}
	byHand := exec.CommandContext(t.Context(), program, spec.Command[1:]...)
	byHand.Dir = dir
	if err := byHand.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = byHand.Wait() }) // the context has killed it

	inv := &inventory.Inventory{Members: []inventory.Member{{Name: "a", Host: spec}}}
	m := &migration{verb: verb{Call: &runcli.Call{Stdout: io.Discard}, inv: inv}}
	if err := m.findRestarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(spec.PIDFile); string(got) != fmt.Sprintln(byHand.Process.Pid) {
		t.Errorf("the pid file has %q, %v; want %d", got, err, byHand.Process.Pid)
	}
}
