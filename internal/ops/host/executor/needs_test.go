package executor_test

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
)

func TestVersionCommand(t *testing.T) {
	for argv, want := range map[string]string{
		"etcd|--name|sh":                    "etcd|--version",
		"/tini|--|/usr/bin/etcd|--name=a":   "/tini|--|/usr/bin/etcd|--version",
		"/bin/sh|-ec|exec etcd --name $(A)": "/bin/sh|-c|etcd --version",
		"tini|--|bash|-e|-c|mkdir /var/lib/etcd; etcdctl version\nexec /opt/etcd-3.5/etcd": "tini|--|bash|-c|/opt/etcd-3.5/etcd --version",
		"sh|/scripts/etcd-start.sh": "sh|-c|etcd --version",
	} {
		if got := strings.Join(executor.TrialCommand(strings.Split(argv, "|"), "--version"), "|"); got != want {
			t.Errorf("%s: %s, want %s", argv, got, want)
		}
	}
}

func TestNoShell(t *testing.T) {
	for message, want := range map[string]bool{
		`exec: "/bin/sh": stat /bin/sh: no such file or directory`:                               true,
		`msg="unable to start container process: exec: \"/bin/sh\": stat /bin/sh: no such file"`: true,
		"executable file `/bin/sh` not found in $PATH":                                           true,
		"/bin/sh: 1: etcd: not found":                                                            false,
	} {
		if err := executor.NoShell([]string{"/bin/sh", "-c", "etcd"}, "image", message); (err != nil) != want {
			t.Errorf("%s: %v", message, err)
		}
	}
}

func TestNotLauncher(t *testing.T) {
	script := filepath.Join(t.TempDir(), "etcd")
	hosttest.WriteFile(t, script, "#!/bin/sh\nexec /usr/bin/etcd --data-dir /srv/etcd\n")
	for _, program := range []string{script, "/usr/bin/flock"} {
		if err := executor.NewHost(executor.Spec{}).NotLauncher(t.Context(), program); !strings.Contains(hosttest.ErrorText(err), "start the etcd binary directly") {
			t.Errorf("%s: %v", program, err)
		}
	}
}

// TestUnreadScriptIsNotRun loses the connection while the start of a script is read.
func TestUnreadScriptIsNotRun(t *testing.T) {
	for _, name := range []string{"etcd", "start-member"} {
		script := filepath.Join(t.TempDir(), name)
		hosttest.WriteFile(t, script, "#!/bin/sh\ntouch \"$0.ran\"\n")
		must(t, os.Chmod(script, 0o700))
		host, lost := executor.NewHost(executor.Spec{}), errors.New("connection lost")
		host.Local = func(context.Context, []string, io.Reader, io.Writer, io.Writer) (int, error) {
			host.Local = hostshell.RunHere
			return 0, lost
		}
		if err := host.NotLauncher(t.Context(), script); !errors.Is(err, lost) {
			t.Errorf("%s: got %v, want the error of the read", name, err)
		}
		if _, err := os.Stat(script + ".ran"); err == nil {
			t.Errorf("%s was run", name)
		}
	}
}

// TestLostTrialIsNoLauncher loses the connection while a program with an unusual name is asked for its version.
func TestLostTrialIsNoLauncher(t *testing.T) {
	host, lost := executor.NewHost(executor.Spec{}), errors.New("connection lost")
	if err := host.NotLauncher(t.Context(), "/bin/true"); !strings.Contains(hosttest.ErrorText(err), "start the etcd binary directly") {
		t.Errorf("got %v, want a refusal of a program that prints no etcd version", err)
	}
	host.Local = func(ctx context.Context, argv []string, in io.Reader, out, said io.Writer) (int, error) {
		if strings.Contains(strings.Join(argv, " "), "--version") {
			return 0, lost
		}
		return hostshell.RunHere(ctx, argv, in, out, said)
	}
	if err := host.NotLauncher(t.Context(), "/bin/true"); !errors.Is(err, lost) {
		t.Errorf("got %v, want the error of the trial", err)
	}
}

// TestExecutableBy asks whether a process of another user could run a program that root can run.
func TestExecutableBy(t *testing.T) {
	if os.Getuid() != 0 {
		cluster.Missing(t, "only root can start a process as another user")
	}
	member := exec.Command("sleep", "600")
	member.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4321, Gid: 4321, Groups: []uint32{77}}}
	must(t, member.Start())
	defer func() { _ = member.Process.Kill(); _ = member.Wait() }()
	dir, err := os.MkdirTemp("/tmp", "with space")
	must(t, err)
	defer func() { must(t, os.RemoveAll(dir)) }()
	program := filepath.Join(dir, "theseus")
	hosttest.WriteFile(t, program, "")
	must(t, os.Chown(program, 0, 77))
	for _, c := range []struct {
		dir, file os.FileMode
		want      string
	}{{0o755, 0o755, ""}, {0o711, 0o750, ""}, {0o700, 0o755, "permissions of " + dir + ":"}, {0o755, 0o705, "permissions of " + program + ":"}} {
		must(t, os.Chmod(dir, c.dir))
		must(t, os.Chmod(program, c.file))
		err := executor.NewHost(executor.Spec{}).ExecutableBy(t.Context(), strconv.Itoa(member.Process.Pid), program)
		if (err == nil) != (c.want == "") || !strings.Contains(hosttest.ErrorText(err), c.want) {
			t.Errorf("directory %o, file %o: %v", c.dir, c.file, err)
		}
	}
}
