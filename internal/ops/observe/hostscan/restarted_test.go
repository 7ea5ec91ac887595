package hostscan

import (
	"os/exec"
	"path/filepath"
	"testing"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

func TestRecordRestarted(t *testing.T) {
	short.SkipExternal(t)
	program := hosttest.Sleeper(t)
	dir := filepath.Dir(program)
	spec := host.Spec{Kind: "process", Dir: dir, PIDFile: dir + "/pid", Command: []string{program, "--name=a", "--data-dir=a"}}
	x, err := host.New(spec)
	must(t, err)
	t.Cleanup(func() { must(t, x.Close()) })
	must(t, x.Start(t.Context()))
	must(t, x.Stop(t.Context()))
	byHand := func(args ...string) int {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		must(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
		return cmd.Process.Pid
	}

	byHand("--name=a", "--data-dir=other")
	want := byHand("--data-dir", "a", "--name", "a")
	if pid, err := RecordRestarted(t.Context(), spec, x); pid != want || err != nil {
		t.Fatalf("got pid %d, %v, want %d", pid, err, want)
	}
	if st := hosttest.Inspect(t, x); st.PID != want {
		t.Errorf("the executor finds %+v", st)
	}
	must(t, x.(executor.SwapChecker).CheckSwap(t.Context(), program, nil))
}
