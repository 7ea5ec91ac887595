package launch

import (
	"os/exec"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// An executor replaces the word at ProgramAt on a host.
func TestProgramAt(t *testing.T) {
	for command, want := range map[string]int{
		"nice -n 5 ionice -c2 -n 0 etcd": 7,
		"sudo -Eu etcd /bin/etcd":        3,
		"runuser -u etcd -- etcd":        4,
		"env - A=1 etcd":                 3,
		"tini -- --name=a":               2,
		"nice -n":                        0,
		"runuser -l etcd -c /bin/etcd":   0,
		"nice runuser etcd -c /bin/etcd": 1,
		"flock /run/lock etcd":           0,
		"doas -u etcd etcd":              0,
		"nsenter -m -t 1 etcd":           0,
		"chroot /srv etcd":               0,
		"xargs etcd":                     0,
	} {
		if got := ProgramAt(strings.Fields(command)); got != want {
			t.Errorf("%s: got %d, want %d", command, got, want)
		}
	}
}

// Each wrapper is the oracle for where its command begins.
func TestInstalledWrappers(t *testing.T) {
	for _, prefix := range []string{
		"nice -n 1", "nice -1", "nice --adjustment 1", "ionice -tc 3", "env -u A -C / B=1", "stdbuf --output L -eL",
		"timeout -vs KILL 60", "chrt -o 0", "prlimit -c0 --nofile=64", "setsid -w", "choom -n 1000 --",
		"flock -nE 3 lock", "flock --wait 9 lock", "setpriv --nnp --pdeathsig KILL", "unshare --wd /",
	} {
		argv := strings.Fields(prefix + " echo ran")
		if _, err := exec.LookPath(argv[0]); err != nil {
			cluster.Missing(t, "this test needs %s", argv[0])
		}
		cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		cmd.Dir = t.TempDir()
		if out, err := cmd.Output(); err != nil || string(out) != "ran\n" {
			t.Errorf("%s: printed %q, %v", prefix, out, err)
		}
		if w, _ := WrapperOf(argv[0]); w.Read(argv[1:]).At != len(argv)-3 {
			t.Errorf("%s: got %+v", prefix, w.Read(argv[1:]))
		}
	}
}

func FuzzWrapper(f *testing.F) {
	for _, words := range WrapperSamples() {
		if len(words) < 3 {
			f.Add(strings.Join(words, " ") + " -- A=1 etcd -")
		}
	}
	f.Fuzz(func(t *testing.T, line string) {
		argv := strings.Split(line, " ")
		w, _ := WrapperOf(argv[0])
		args := argv[1:]
		r := w.Read(args)
		if r.At > len(args) || ProgramAt(argv) >= len(argv) {
			t.Fatalf("%+v", r)
		}
		for _, c := range r.Changes {
			if c.Value != "" && !strings.HasSuffix(args[c.At], c.Value) {
				t.Errorf("%+v is not in %q", c, args)
			}
		}
	})
}
