package hostscan

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// TestKeeper reads control groups as hosts of several kinds show them.
func TestKeeper(t *testing.T) {
	id := strings.Repeat("0123456789abcdef", 4)
	for cgroup, want := range map[string]string{
		"0::/system.slice/etcd.service":                                           "systemd etcd.service",
		"9:name=systemd:/system.slice/etcd@s1.service\n4:memory:/x.service\n0::/": "systemd etcd@s1.service",
		"0::/user.slice/user-1000.slice/session-3.scope":                          " ",
		"0::/user.slice/user-1000.slice/user@1000.service/app.slice/kv.service":   "a systemd user instance kv.service",
		"0::/user.slice/user-1000.slice/user@1000.service/tmux-spawn.scope":       " ",
		"8:pids:/docker/" + id + "\n0::/":                                         "docker " + id,
		"0::/system.slice/docker-" + id + ".scope":                                "docker " + id,
		"0::/machine.slice/libpod-" + id + ".scope/container":                     "podman " + id,
		"0::/system.slice/nerdctl-" + id + ".scope":                               "nerdctl " + id[:12],
		"0::/kubepods.slice/kubepods-pod1.slice/cri-containerd-" + id + ".scope":  "pod " + id,
		"1:cpu:/kubepods/burstable/pod1/" + id:                                    "pod " + id,
		"0::/":                                                                    " ",
		"":                                                                        " ",
	} {
		if kind, name := keeper(cgroup); kind+" "+name != want {
			t.Errorf("%s: %s %s, want %s", cgroup, kind, name, want)
		}
	}
}

// TestFindSupervised finds a member under real supervisors.
func TestFindSupervised(t *testing.T) {
	tier.Need(t, tier.Long)
	program := hosttest.Sleeper(t)
	for _, by := range []struct {
		kind       executor.Kind
		supervisor string
		end        syscall.Signal
	}{{executor.KindRunit, "runsvdir", syscall.SIGHUP}, {executor.KindS6, "s6-svscan", syscall.SIGTERM}} {
		t.Run(string(by.kind), func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "m")
			must(t, os.Mkdir(dir, 0o755))
			must(t, os.WriteFile(filepath.Join(dir, "run"), []byte("#!/bin/sh\nexec "+program+" --name=m >log\n"), 0o755))
			hosttest.Supervise(t, filepath.Dir(dir), by.supervisor, by.end)
			hosttest.WaitFor(t, "the member to run", func() bool { log, _ := os.ReadFile(filepath.Join(dir, "log")); return len(log) > 0 })
			all, err := Find(t.Context(), host.Spec{})
			must(t, err)
			if !slices.ContainsFunc(all, func(f Found) bool { return executor.Kind(f.Spec.Kind) == by.kind && f.Spec.Service == dir }) {
				t.Errorf("not found as %s: %+v", dir, all)
			}
		})
	}
}
