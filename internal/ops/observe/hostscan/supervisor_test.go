package hostscan

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
)

// chain parses command lines that "<" separates, the parent first. One that begins with "*" is shared.
func chain(text string) (all []ancestor) {
	for i, line := range strings.Split(text, " < ") {
		line, shared := strings.CutPrefix(line, "*")
		args := strings.Fields(line)
		all = append(all, ancestor{pid: strconv.Itoa(10 + i), name: args[0], args: args, shared: shared})
	}
	return all
}

func TestSupervisorAmong(t *testing.T) {
	for above, want := range map[string]string{
		"*systemd":                                       "",
		"sudo etcd < -bash < konsole":                    "",
		"sh start.sh < tmux: server":                     "",
		"*python3 deploy.py":                             "",
		"*supervisord":                                   "supervisord",
		"sh start.sh < supervisord":                      "supervisord",
		"sh run < runsv etcd":                            "runsv",
		"su etcd < nomad executor":                       "nomad",
		"sh -c while :; do $CMD; done":                   "a loop in sh",
		"sh -c until /bin/etcd 2>&1; do sleep 1; done":   "a loop in sh",
		"sh -c for n in 1 2; do etcd & done; wait":       "",
		"sh -c until ping -c1 a; do sleep 1; done; etcd": "",
	} {
		if got := supervisorAmong(chain(above), executor.Process{Args: []string{"/bin/etcd"}}); got != want {
			t.Errorf("%s: got %q, want %q", above, got, want)
		}
	}
}

func TestMainProcessOfAUnit(t *testing.T) {
	for main, want := range map[string]bool{
		"bash /opt/start.sh": true, "flock /run/lock /bin/etcd": true, "supervisord -n": false, "circusd a.ini": false,
	} {
		if got := chain(main)[0].passesOn(executor.Process{Args: []string{"/bin/etcd"}}); got != want {
			t.Errorf("%s: passesOn is %t", main, got)
		}
	}
	if !startedByUnit(chain("su etcd < sh start.sh"), "11") || startedByUnit(chain("-bash < sshd"), "11") {
		t.Error("a script and a login are not told apart")
	}
}

// TestLaunchersOfAPlainProcess runs a real etcd through a script without exec.
func TestLaunchersOfAPlainProcess(t *testing.T) {
	etcd := cluster.Etcd(t, "3.5").Path
	for launcher, want := range map[string]executor.Kind{
		"./start":                      executor.KindProcess,
		"while true; do ./start; done": executor.KindManual,
		"echo once | xargs ./start":    executor.KindManual,
	} {
		t.Run(launcher, func(t *testing.T) {
			dir := t.TempDir()
			start := fmt.Sprintf("#!/bin/sh\n%s --data-dir %s/data --listen-peer-urls %s "+
				"--listen-client-urls %s --advertise-client-urls %[4]s\n", etcd, dir, hosttest.FreeURL(t), hosttest.FreeURL(t))
			must(t, os.WriteFile(dir+"/start", []byte(start), 0o755))
			hosttest.WriteFile(t, dir+"/launch", launcher+"\n")
			cmd := exec.Command("sh", "launch")
			cmd.Dir = dir
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
			must(t, cmd.Start())
			defer func() {
				must(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL))
				_ = cmd.Wait() // it was killed
			}()
			hosttest.WaitFor(t, "the WAL", func() bool {
				_, err := os.Stat(dir + "/data/member/wal")
				return err == nil
			})
			all, err := Find(t.Context(), host.Spec{})
			must(t, err)
			m := lists.First(all, func(m Found) bool { return slices.Contains(m.Args, dir+"/data") })
			if executor.Kind(m.Spec.Kind) != want {
				t.Errorf("got %+v (%s), want the kind %s", m.Spec, m.Note, want)
			}
		})
	}
}
