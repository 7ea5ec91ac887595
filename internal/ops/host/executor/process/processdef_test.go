package process

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

// TestProcessEdited restarts a member that was started by hand, after edits of host.command.
func TestProcessEdited(t *testing.T) {
	short.SkipSlow(t)
	dir, program := t.TempDir(), hosttest.Sleeper(t)
	swapped, third := filepath.Join(dir, "swapped"), filepath.Join(dir, "third")
	must(t, os.Link(program, swapped))
	must(t, os.Link(program, third))
	cmd := exec.Command(program, "--data-dir="+dir)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	spec := executor.Spec{Kind: "process", Dir: dir, PIDFile: filepath.Join(dir, "pid"), Command: []string{program, "--data-dir=" + dir, "--edit=1"}}
	hosttest.WriteFile(t, spec.PIDFile, strconv.Itoa(cmd.Process.Pid))
	x := open(t, spec)
	if st := hosttest.Inspect(t, x); !st.Running || st.PID != cmd.Process.Pid {
		t.Fatalf("State: %+v", st)
	} else if !slices.Equal(st.Args, cmd.Args[1:]) {
		t.Errorf("it runs with %q, but its state has %q", cmd.Args[1:], st.Args)
	}
	if _, err := x.Stage(t.Context(), executor.Program{Binary: swapped}); !strings.Contains(hosttest.ErrorText(err), "does not match host.command") {
		t.Fatalf("an upgrade would change its flags: %v", err)
	}
	must(t, x.Stop(t.Context()))
	must(t, x.Swap(t.Context(), executor.Program{Binary: swapped}))
	must(t, x.Finish(t.Context()))
	for i, c := range []struct{ listed, want string }{{program, swapped}, {third, third}, {program, program}} {
		edit := "--edit=" + strconv.Itoa(i+2)
		spec.Command = []string{c.listed, "--data-dir=" + dir, edit}
		x := open(t, spec)
		must(t, x.Start(t.Context()))
		p, _ := lookUp(hosttest.Inspect(t, x).PID)
		args := p.args()
		must(t, x.Stop(t.Context()))
		if len(args) != 3 || args[0] != c.want || args[2] != edit {
			t.Errorf("%q runs as %q", spec.Command, args)
		}
	}
}
