package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// TestProgramIn finds the program in run scripts as people write them.
func TestProgramIn(t *testing.T) {
	for script, want := range map[string]string{
		"#!/bin/sh\nexport ETCD_NAME=etcd\n[ -r conf ] && . ./conf\nexec chpst -u etcd:etcd etcd\n":                  "exec chpst -u etcd:etcd <etcd>",
		"#!/bin/sh\nexec 2>&1\nmkdir -p /var/lib/etcd\nexec chpst -u etcd etcd --name etcd --data-dir /var/lib/etcd": "exec chpst -u etcd <etcd> --name etcd --data-dir /var/lib/etcd",
		"exec setpriv --reuid etcd --clear-groups /usr/bin/etcd $OPTS":                                               "exec setpriv --reuid etcd --clear-groups </usr/bin/etcd> $OPTS",
		"exec /opt/etcd-v3.4.23/etcd \\\n  --name s1 # etcd":                                                         "exec </opt/etcd-v3.4.23/etcd> \\",
		"exec \"/opt/theseus/theseus\" serve --name s1":                                                              "exec <\"/opt/theseus/theseus\" serve> --name s1",
		"exec chpst -e /etc/etcd -u etcd /usr/bin/etcd \"$@\"":                                                       "exec chpst -e /etc/etcd -u etcd </usr/bin/etcd> \"$@\"",
		"#!/bin/execlineb -P\n# etcd\nfdmove -c 2 1\ns6-setuidgid etcd\n/usr/bin/etcd --name s1\n":                   "</usr/bin/etcd> --name s1",
		"#!/bin/sh\n# caf\xe9\nexec etcd # \xca\xfd":                                                                 "exec <etcd> # \xca\xfd",
		"#!/bin/sh\nexec $PROGRAM --name s1":                                                                         "",
		"#!/bin/sh\necho etcd\netcdctl endpoint health\n":                                                            "",
		"#!/bin/sh\n/usr/bin/etcd --version\nexec /usr/bin/etcd --name s1\n":                                         "exec </usr/bin/etcd> --name s1",
		"#!/bin/sh\n/usr/bin/etcd --name s1\n":                                                                       "",
		"#!/usr/bin/perl\nif ($x) { exec('/usr/bin/etcd') }":                                                         "",
	} {
		at, err := programIn(script)
		got := ""
		if err == nil {
			marked := at.with("<" + script[at.from:at.to] + ">")
			got = marked[strings.LastIndex(marked[:at.from], "\n")+1:]
			got, _, _ = strings.Cut(got, "\n")
		}
		if got != want || (want == "") != (err != nil) {
			t.Errorf("%q: %q, %v, want %q", script, got, err, want)
		}
	}
}

// TestServiceDirs moves a real member to ours and back under real supervisors.
func TestServiceDirs(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, by := range []struct {
		kind, supervisor, logger string
		end                      syscall.Signal // upon which the supervisor ends its services, too
	}{{"runit", "runsvdir", "svlogd", syscall.SIGHUP}, {"s6", "s6-svscan", "s6-log", syscall.SIGTERM}} {
		t.Run(by.kind, func(t *testing.T) {
			dir := t.TempDir()
			client, peer := hosttest.FreeURL(t), hosttest.FreeURL(t)
			etcd, ours := executor.Program{Binary: cluster.Peer(t, "3.7", "etcd")}, executor.Program{Binary: cluster.Theseus(t).Path}
			run := fmt.Sprintf("#!/bin/sh\n# as its operator wrote it\nexec 2>&1\ncd %s\nexec env ETCD_NAME=m %s --listen-client-urls %s --advertise-client-urls %[3]s --listen-peer-urls %s --initial-advertise-peer-urls %[4]s --initial-cluster m=%[4]s\n",
				dir, etcd, client, peer)
			service := filepath.Join(dir, "scan", "m")
			must(t, os.MkdirAll(filepath.Join(service, "log"), 0o755))
			must(t, os.WriteFile(filepath.Join(service, "run"), []byte(run), 0o750))
			must(t, os.WriteFile(filepath.Join(service, "log", "run"), []byte("#!/bin/sh\nexec "+by.logger+" "+dir+"\n"), 0o755))
			hosttest.Supervise(t, filepath.Join(dir, "scan"), by.supervisor, by.end)
			x := open(t, executor.Spec{Kind: by.kind, Service: service})
			hosttest.WaitFor(t, "the member to run", func() bool { st, err := x.Inspect(t.Context()); return err == nil && st.Running })
			t.Cleanup(func() { must(t, x.Stop(context.Background())) })
			withoutTools(t, x)
			moveService(t, x, dir, client, etcd, ours)
			if now, err := os.ReadFile(filepath.Join(service, "run")); err != nil || string(now) != run {
				t.Fatalf("the operator's script is now (%v)\n%s", err, now)
			}
			if info, err := os.Stat(filepath.Join(service, "run")); err != nil || info.Mode().Perm() != 0o750 {
				t.Fatalf("its mode: %v, %v", info.Mode(), err)
			}

			must(t, x.Stop(t.Context()))
			must(t, x.Swap(t.Context(), ours))
			const flag = " --audit-log=audit.log\n"
			link := ours.Binary + ".links/" + strings.ReplaceAll(service[1:], "/", "_") + "/etcd"
			swapped := strings.Replace(run, etcd.Binary, link, 1)
			must(t, os.WriteFile(filepath.Join(service, "run"), []byte(strings.TrimSpace(swapped)+flag), 0o750))
			hosttest.Refused(t, x.CheckStart(t.Context(), etcd), executor.SettingRejected, "--audit-log")
			for _, step := range []struct {
				to   executor.Program
				want string
			}{{etcd, run}, {ours, swapped}} {
				must(t, x.Swap(t.Context(), step.to))
				if now, err := os.ReadFile(filepath.Join(service, "run")); err != nil || string(now) != strings.TrimSpace(step.want)+flag {
					t.Fatalf("the edited script after a swap to %s (%v):\n%s", step.to, err, now)
				}
			}
			if info, err := os.Stat(filepath.Join(service, keptRun)); err != nil || info.Mode().Perm() != 0o750 {
				t.Fatalf("the kept script: %v, %v", info, err)
			}
			must(t, x.Finish(t.Context()))
			if _, err := os.Stat(filepath.Join(service, keptRun)); err == nil || hosttest.Inspect(t, x).Program != ours {
				t.Fatalf("after Finish: %+v, kept script: %v", hosttest.Inspect(t, x), err)
			}
			must(t, x.Swap(t.Context(), etcd))
			hosttest.StartFails(t, x, "not defined: -audit-log")
		})
	}
}

// withoutTools checks that a missing tool reads neither as a stopped member nor as a graceful stop.
func withoutTools(t *testing.T, x executor.Executor) {
	bin, host := t.TempDir(), x.(*service).Host
	_, err := host.Script(t.Context(), `for p in sh cat sv s6-svstat; do ln -s "$(command -v $p)" "$1"; done`, bin)
	must(t, err)
	host.SetPrefix([]string{"env", "PATH=" + bin})
	defer host.SetPrefix(nil)
	_, err = x.Inspect(t.Context())
	for _, err := range []error{err, x.Stop(t.Context())} {
		if _, ok := errors.AsType[hostshell.MissingTools](err); !ok {
			t.Errorf("without tools: %v", err)
		}
	}
}

// moveService goes from etcd to ours and back, each step twice.
func moveService(t *testing.T, x executor.Executor, dir, client string, etcd, ours executor.Program) {
	t.Helper()
	ctx := t.Context()
	moved := func(n int, st executor.State) {
		d, err := x.Definition(ctx)
		must(t, err)
		if at, err := d.HostPath(ctx, "m.etcd"); err != nil || at != st.DataDir || d.Env["ETCD_NAME"] != "m" {
			t.Fatalf("Definition: %+v, %q, %v, but it runs as %+v", d, at, err, st)
		}
		if st.Env["ETCD_NAME"] != "m" || st.DataDir != filepath.Join(dir, "m.etcd") || st.Free == 0 {
			t.Fatalf("State: %+v", st)
		}
		must(t, executor.Understood(ctx, x))
		hosttest.PutNth(t, client, n)
		hosttest.WaitFor(t, "its log", func() bool {
			lines, err := x.Logs(ctx, 5)
			return err == nil && len(lines) == 5
		})
	}
	programs := []executor.Program{ours, etcd}
	hosttest.Conform(t, hosttest.Subject{Executor: x, Programs: programs, Moved: moved, Keeps: true})
}

func FuzzProgramIn(f *testing.F) {
	f.Add("#!/bin/sh\nexec chpst -u etcd:etcd etcd\n")
	f.Add("#!/bin/execlineb -P\n# etcd\ns6-setuidgid etcd\n/usr/bin/etcd --name s1\n")
	f.Fuzz(func(t *testing.T, script string) {
		at, err := programIn(script)
		if err == nil && (at.with(script[at.from:at.to]) != script || at.name == "") {
			t.Fatalf("%+v", at)
		}
	})
}
