package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/process/profile"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

// script stands for a member where only the process matters: it ends on SIGTERM, writes
// that it did, and can tell a version.
const script = `#!/bin/sh
[ "$1" = --version ] && { echo "etcd Version: %s"; exit 0; }
trap 'echo ended; exit 0' TERM
echo "ready $NAME"
while :; do sleep 0.05; done
`

// scriptSpec is a member in dir, with its programs and its files there.
func scriptSpec(dir string) executor.Spec {
	return executor.Spec{Kind: "process", Command: []string{filepath.Join(dir, "old"), "--name", dir, "--data-dir=data"}, Env: []string{"NAME=s1"},
		Dir: dir, PIDFile: filepath.Join(dir, "s1.pid"), Log: filepath.Join(dir, "s1.log")}
}

// newScript makes the member of scriptSpec and promises that nothing of it outlives t.
func newScript(t *testing.T) (*process, string) {
	t.Helper()
	dir := t.TempDir()
	for name, version := range map[string]string{"old": "3.4.0", "new": "3.6.0"} {
		text := strings.Replace(script, "%s", version, 1)
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755))
	}
	x := open(t, scriptSpec(dir)).(*process)
	t.Cleanup(func() { endAll(t, dir) })
	return x, dir
}

// endAll ends the processes that have mark among their arguments.
func endAll(t *testing.T, mark string) {
	for _, pid := range pidsWith(mark) {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			t.Errorf("end pid %d: %v", pid, err)
		}
	}
}

func pidsWith(mark string) []int {
	var out []int
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		p, ok := lookUp(pid)
		if err != nil || !ok || p.launching() {
			continue
		}
		for _, a := range p.args() {
			if a == mark {
				out = append(out, pid)
			}
		}
	}
	return out
}

// onlyOne waits until the member has one process. A command of its script is a second one,
// with the same arguments, until its exec; a second member would stay.
func onlyOne(t *testing.T, dir string) {
	t.Helper()
	hosttest.WaitFor(t, "one process of the member", func() bool { return len(pidsWith(dir)) == 1 })
}

// TestProcessState checks the state and the log, and that another executor sees a swap.
func TestProcessState(t *testing.T) {
	x, dir := newScript(t)
	ctx := t.Context()
	old, next := executor.Program{Binary: filepath.Join(dir, "old")}, executor.Program{Binary: filepath.Join(dir, "new")}
	must(t, x.Stop(ctx))
	must(t, x.Start(ctx))
	first := hosttest.Inspect(t, x)
	want := executor.State{Running: true, ID: first.ID, PID: first.PID, Program: old, Args: []string{"--name", dir, "--data-dir=data"},
		Env: map[string]string{"NAME": "s1"}, DataDir: filepath.Join(dir, "data"), Free: first.Free, Detail: first.Detail}
	if diff := cmp.Diff(want, first); diff != "" || first.Free == 0 || first.Detail != fmt.Sprintf("pid %d", first.PID) {
		t.Fatalf("State (-want +got), free %d:\n%s", first.Free, diff)
	}
	onlyOne(t, dir)
	hosttest.WaitFor(t, "the member's first line", func() bool { l, _ := x.Logs(ctx, 9); return len(l) == 1 && l[0] == "ready s1" })
	must(t, x.Stop(ctx))
	must(t, x.Stop(ctx))
	if lines, err := x.Logs(ctx, 1); err != nil || len(lines) != 1 || lines[0] != "ended" {
		t.Fatalf("Logs after Stop: %q, %v: want the words of an orderly end", lines, err)
	}
	must(t, x.Swap(ctx, next))
	if st := hosttest.Inspect(t, open(t, x.spec)); st.Program != next {
		t.Fatalf("after Swap: %+v", st)
	}
}

// TestProcessToolKilledWhileStarting leaves a child that has been forked and has not written its pid yet, as a killed
// tool does. The next tool waits for that child, and starts no other.
func TestProcessToolKilledWhileStarting(t *testing.T) {
	x, dir := newScript(t)
	seen, n, _, err := x.look()
	must(t, err)
	lock, err := x.lock(t.Context())
	must(t, err)
	orderR, orderW, err := os.Pipe()
	must(t, err)
	child := &exec.Cmd{Path: "/proc/self/exe", Args: []string{profile.ChildName}, ExtraFiles: []*os.File{orderR, os.Stderr, lock}}
	must(t, errors.Join(child.Start(), orderR.Close(), lock.Close()))
	short, cancel := context.WithTimeout(t.Context(), 10*executor.LookEvery)
	defer cancel()
	if err := x.Start(short); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Start beside a child that is about to be the member: %v, want to wait", err)
	}
	must(t, errors.Join(json.NewEncoder(orderW).Encode(seen.order(seen.argv(n))), orderW.Close()))
	must(t, x.Start(t.Context()))
	onlyOne(t, dir)
	raw, err := os.ReadFile(x.spec.PIDFile)
	must(t, err)
	if pid := hosttest.Inspect(t, x).PID; pid != child.Process.Pid || string(raw) != fmt.Sprintln(pid) {
		t.Fatalf("the child is %d, the pid file says %s, and the member is %d", child.Process.Pid, raw, pid)
	}
	must(t, x.Stop(t.Context()))
}

// TestProcessPIDs is about pid files that are not, or no longer, about the member.
func TestProcessPIDs(t *testing.T) {
	short.SkipSlow(t)
	other := func(t *testing.T, argv ...string) int {
		cmd := exec.Command(argv[0], argv[1:]...)
		must(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		return cmd.Process.Pid
	}
	t.Run("a pid that another process has now", func(t *testing.T) {
		x, _ := newScript(t)
		pid := other(t, "sleep", "600")
		must(t, os.WriteFile(x.spec.PIDFile, []byte(strconv.Itoa(pid)), 0o600))
		boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
		must(t, err)
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		must(t, err)
		fields := strings.Fields(string(stat))
		fields[21] += "0" // another start time
		must(t, os.WriteFile(x.spec.PIDFile+".start", append(boot, strings.Join(fields, " ")...), 0o600))
		must(t, x.Stop(t.Context()))
		if st := hosttest.Inspect(t, x); st.Running {
			t.Fatalf("took another process for the member: %+v", st)
		}
		if p, ok := lookUp(pid); !ok || !p.alive() {
			t.Fatal("Stop ended a process that is not the member")
		}
	})
	t.Run("a member that was started by hand", func(t *testing.T) {
		x, dir := newScript(t)
		cmd := exec.Command(x.spec.Command[0], x.spec.Command[1:]...)
		cmd.Dir = dir
		must(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		hosttest.WaitFor(t, "its program", func() bool { return len(pidsWith(dir)) == 1 })
		if err := x.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "is already running with the same arguments") {
			t.Fatalf("Start beside a member that nothing knows of: %v", err)
		}
		must(t, os.WriteFile(x.spec.PIDFile, []byte(strconv.Itoa(cmd.Process.Pid)+"\n"), 0o600))
		if st := hosttest.Inspect(t, x); !st.Running {
			t.Fatalf("did not find the member by its pid file: %+v", st)
		}
		must(t, x.Start(t.Context()))
		onlyOne(t, dir)
	})
	t.Run("a process that is not as the inventory has it", func(t *testing.T) {
		x, _ := newScript(t)
		pid := other(t, "sleep", "600")
		must(t, os.WriteFile(x.spec.PIDFile, []byte(strconv.Itoa(pid)), 0o600))
		if err := x.Start(t.Context()); err == nil || !strings.Contains(err.Error(), `does not match host.command: it has "600" instead of "`) {
			t.Fatalf("Start beside it: %v", err)
		}
		old := time.Now().Add(-time.Hour) // the file is older than the process: the pid was given again
		must(t, os.Chtimes(x.spec.PIDFile, old, old))
		if st := hosttest.Inspect(t, x); st.Running {
			t.Fatalf("took another process for the member: %+v", st)
		}
	})
	t.Run("emptied by a power failure", func(t *testing.T) {
		x, _ := newScript(t)
		for _, left := range []string{"", "\x00\x00\x00"} {
			for _, file := range []string{x.spec.PIDFile, x.spec.PIDFile + ".start"} {
				must(t, os.WriteFile(file, []byte(left), 0o600))
			}
			must(t, x.Start(t.Context()))
			must(t, x.Stop(t.Context()))
		}
	})
	t.Run("words", func(t *testing.T) {
		x, _ := newScript(t)
		must(t, os.WriteFile(x.spec.PIDFile, []byte("none\n"), 0o600))
		if _, err := x.Inspect(t.Context()); err == nil || !strings.Contains(err.Error(), `"none" is not a pid`) {
			t.Fatalf("Inspect: %v", err)
		}
	})
}

// TestProcessThatDoesNotStop is asked to end and does not: it is never killed.
func TestProcessThatDoesNotStop(t *testing.T) {
	x, dir := newScript(t)
	deaf := strings.Replace(script, "trap 'echo ended; exit 0' TERM", "trap '' TERM", 1)
	must(t, os.WriteFile(filepath.Join(dir, "old"), []byte(deaf), 0o755))
	must(t, x.Start(t.Context()))
	hosttest.WaitFor(t, "the trap", func() bool { l, _ := x.Logs(t.Context(), 1); return len(l) == 1 })
	short, cancel := context.WithTimeout(t.Context(), 10*executor.LookEvery)
	defer cancel()
	if err := x.Stop(short); !errors.Is(err, executor.ErrStillRunning) {
		t.Fatalf("Stop: %v, want ErrStillRunning", err)
	}
	if st := hosttest.Inspect(t, x); !st.Running {
		t.Fatalf("the member was killed: %+v", st)
	}
}

// TestProcessRefusals are the programs that could not be started.
func TestProcessRefusals(t *testing.T) {
	short.SkipSlow(t)
	x, dir := newScript(t)
	file := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		must(t, os.WriteFile(path, []byte(text), mode))
		return path
	}
	for _, c := range []struct {
		p    executor.Program
		want string
	}{
		{executor.Program{Image: "etcd:3.4"}, "specify a binary, not an image"},
		{executor.Program{Binary: "etcd"}, "use an absolute path"},
		{executor.Program{Binary: filepath.Join(dir, "none")}, "does not exist: copy it to the host first"},
		{executor.Program{Binary: dir}, "is not a file"},
		{executor.Program{Binary: file("plain", script, 0o644)}, "run chmod +x"},
		{executor.Program{Binary: file("mute", "#!/bin/sh\n", 0o755)}, `it printed "nothing" and no "etcd Version:"`},
		{executor.Program{Binary: file("alien", "\x7fELF not for this machine", 0o755)}, "check that it is built for that host"},
		{executor.Program{Binary: file("sick", "#!/bin/sh\necho no such library; exit 3\n", 0o755)}, "exited with status 3: no such library"},
	} {
		if _, err := x.Stage(t.Context(), c.p); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Stage %s: %v, want %q", c.p, err, c.want)
		}
		if err := x.Swap(t.Context(), c.p); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Swap to %s: %v, want %q", c.p, err, c.want)
		}
	}
	must(t, os.WriteFile(filepath.Join(dir, "old"), []byte("#!/bin/sh\necho bad flag; exit 2\n"), 0o755))
	if err := x.Start(t.Context()); err == nil {
		// It may have been seen as a running program before it ended.
		hosttest.WaitFor(t, "its end", func() bool { return !hosttest.Inspect(t, x).Running })
	}
	if st := hosttest.Inspect(t, x); st.Detail != "not running, last log line: bad flag" {
		t.Errorf("Detail: %q", st.Detail)
	}
}

// TestProcessRealMember swaps a real member there and back with its data. From 3.4 there
// is no way back once ours has lifted the version of the cluster, which it does as soon as
// it may; that is the runner's to know.
func TestProcessRealMember(t *testing.T) {
	old, newest, ours := cluster.Peer(t, "3.4", "etcd"), cluster.Peer(t, "3.7", "etcd"), cluster.Theseus(t).Path
	t.Run("from 3.4", func(t *testing.T) { swapReal(t, old, ours) })
	t.Run("from 3.7 and back", func(t *testing.T) { swapReal(t, newest, ours, newest, ours) })
}

func swapReal(t *testing.T, programs ...string) {
	dir := t.TempDir()
	client, peer := hosttest.FreeURL(t), hosttest.FreeURL(t)
	x := open(t, executor.Spec{Kind: "process", Dir: dir, PIDFile: filepath.Join(dir, "m.pid"), Command: []string{programs[0], "--name", "m",
		"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer,
		"--initial-advertise-peer-urls", peer, "--initial-cluster", "m=" + peer}})
	ctx := t.Context()
	t.Cleanup(func() {
		if lines, _ := x.Logs(context.Background(), 10); t.Failed() {
			t.Log(strings.Join(lines, "\n"))
		}
		must(t, x.Stop(context.Background()))
	})
	must(t, x.Start(ctx))
	hosttest.PutNth(t, client, 0)
	subject := hosttest.Subject{Executor: x, Keeps: true, Moved: func(n int, st executor.State) {
		if st.Args[0] != "--name" || st.DataDir != filepath.Join(dir, "m.etcd") {
			t.Fatalf("State: %+v", st)
		}
		hosttest.PutNth(t, client, n+1)
	}}
	for _, path := range programs[1:] {
		subject.Programs = append(subject.Programs, executor.Program{Binary: path})
	}
	hosttest.Conform(t, subject)
}

// TestArgsOfAProgramThatIsBeingLoaded looks at processes as soon as they are there: the
// kernel has no command line of a program that it is still loading.
func TestArgsOfAProgramThatIsBeingLoaded(t *testing.T) {
	short.SkipSlow(t)
	for range 300 {
		cmd := exec.Command("sleep", "600")
		must(t, cmd.Start())
		args := proc{pid: cmd.Process.Pid}.args()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if len(args) != 2 {
			t.Fatalf("args of a process that runs: %q, want two", args)
		}
	}
}

// TestProcessStage refuses processes that could not be started again with another program.
func TestProcessStage(t *testing.T) {
	short.SkipSlow(t)
	dir, program := t.TempDir(), hosttest.Sleeper(t)
	script := filepath.Join(dir, "start.sh")
	must(t, os.WriteFile(script, []byte("#!/bin/sh\nexec "+program+" --name=m\n"), 0o700))
	for want, spec := range map[string]executor.Spec{
		"through " + script:  {Command: []string{script}},
		"which a swap would": {Command: []string{"/bin/sh", script}},
		"is not a directory": {Command: []string{program}, Dir: filepath.Join(dir, "gone")},
	} {
		spec.Kind, spec.PIDFile = "process", filepath.Join(t.TempDir(), "pid")
		x := open(t, spec)
		if spec.Command[0] == script {
			must(t, x.Start(t.Context()))
			hosttest.WaitFor(t, "the member", func() bool { lines, _ := x.Logs(t.Context(), 1); return len(lines) == 1 })
		}
		if _, err := x.Stage(t.Context(), executor.Program{Binary: program}); !strings.Contains(hosttest.ErrorText(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
		must(t, x.Stop(t.Context()))
	}
}
