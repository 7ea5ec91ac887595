package service

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// builds installs a member's program as own, and returns it with another build of it that an upgrade has brought.
func builds(t *testing.T, program, dir, own string) (old, next executor.Program) {
	t.Helper()
	old.Binary = filepath.Join(dir, own)
	next.Binary = filepath.Join(dir, "programs-c/build-1/etcd")
	hosttest.MustCommand(t, "sh", "-ec", `install -D "$0" "$1"; install -D "$0" "$2"; echo >>"$2"
		install -D "$0" "${2%/*/*}/build-0/etcd"`, program, old.Binary, next.Binary)
	return old, next
}

// upgradeAndSettle checks that a service starts next from place afterwards, and was not restarted for that.
func upgradeAndSettle(t *testing.T, x *service, old, next executor.Program, place string) {
	t.Helper()
	must(t, hosttest.Move(t.Context(), x, next))
	must(t, x.Finish(t.Context()))
	before := hosttest.Inspect(t, x)
	around := executor.Neighbors{First: old.Binary, Builds: []string{filepath.Dir(filepath.Dir(next.Binary))}}
	s, err := x.Settle(t.Context(), around)
	if s.Do == nil || err != nil {
		t.Fatalf("got %+v, %v", s, err)
	}
	must(t, s.Do(t.Context()))
	must(t, x.Start(t.Context()))
	if st := hosttest.Inspect(t, x); st.ID != before.ID || st.Program.Binary != place {
		t.Fatalf("after %q: %+v", s.Fix, st)
	}
	if again, err := x.Settle(t.Context(), around); again.Do != nil || err != nil {
		t.Errorf("a second time: %+v, %v", again, err)
	}
	hosttest.MustCommand(t, "cmp", place, next.Binary)
	must(t, x.Stop(t.Context()))
	must(t, x.Start(t.Context()))
	if st := hosttest.Inspect(t, x); st.ID == before.ID || !x.executes(t.Context(), strings.Split(st.ID, "@")[0], place) {
		t.Errorf("after a restart: %+v", st)
	}
}

func TestSettleServiceDir(t *testing.T) {
	tier.Need(t, tier.Long)
	sleeper := hosttest.Sleeper(t)
	for name, c := range map[string]struct {
		own, place string
		shared     bool
	}{
		"own program":      {own: "bin/etcd", place: "bin/etcd"},
		"named by version": {own: "etcd-v3.4.1/etcd", place: "etcd-bin/m/etcd"},
		"shared":           {own: "bin/etcd", place: "etcd-bin/m/etcd", shared: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			old, next := builds(t, sleeper, dir, c.own)
			script := func(program string) string { return "#!/bin/sh\nexec " + program + " --name m\n" }
			run := filepath.Join(dir, "scan/m/run")
			must(t, os.MkdirAll(filepath.Dir(run), 0o755))
			must(t, os.WriteFile(run, []byte(script(old.Binary)), 0o755))
			if c.shared {
				must(t, os.Mkdir(filepath.Join(dir, "scan/other"), 0o755))
				hosttest.WriteFile(t, filepath.Join(dir, "scan/other/down"), "")
				hosttest.WriteFile(t, filepath.Join(dir, "scan/other/run"), script(old.Binary))
			}
			hosttest.Supervise(t, filepath.Join(dir, "scan"), "runsvdir", syscall.SIGHUP)
			x := open(t, executor.Spec{Kind: "runit", Service: filepath.Dir(run)}).(*service)
			hosttest.WaitFor(t, "the member to run", func() bool { st, _ := x.Inspect(t.Context()); return st.Running })
			t.Cleanup(func() { must(t, x.Stop(context.Background())) })

			place := filepath.Join(dir, c.place)
			upgradeAndSettle(t, x, old, next, place)
			if now, err := os.ReadFile(run); string(now) != script(place) {
				t.Errorf("the script (%v):\n%s", err, now)
			}
			if left := hosttest.MustCommand(t, "ls", "-A", filepath.Dir(run)); strings.Contains(left, "theseus") {
				t.Errorf("left behind:\n%s", left)
			}
			if place != old.Binary {
				hosttest.MustCommand(t, "cmp", old.Binary, sleeper)
			}
		})
	}
}

func TestSettleOpenRC(t *testing.T) {
	tier.Need(t, tier.Long)
	sleeper := hosttest.Sleeper(t)
	for name, how := range map[string]string{
		"supervised": "supervisor=supervise-daemon",
		"plain":      "command_background=yes\npidfile=/run/etcd.pid",
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			old, next := builds(t, sleeper, dir, "bin/etcd")
			script := "#!/sbin/openrc-run\n" + how + "\ncommand=" + old.Binary + "\ncommand_args='--name m'\n"
			x := open(t, executor.Spec{Kind: "openrc", Service: "etcd"}).(*service)
			x.Prefix = hosttest.OpenRCMachine(t, dir, map[string]string{"init.d/etcd": script})
			must(t, x.Start(t.Context()))
			t.Cleanup(func() { must(t, x.Stop(context.Background())) })
			upgradeAndSettle(t, x, old, next, old.Binary)
			if left := hosttest.MustCommand(t, "find", filepath.Join(dir, "local"), "-type", "f"); left != "" {
				t.Errorf("left behind:\n%s", left)
			}
		})
	}
}
