package service

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

var someChanges = []setting.Change{{Flag: "max-wals", Value: "8"}, {Flag: "cors", Value: "*"}}

func urlFlags(t *testing.T) string {
	t.Helper()
	return fmt.Sprintf("--listen-client-urls %s --advertise-client-urls %[1]s --listen-peer-urls %s",
		hosttest.FreeURL(t), hosttest.FreeURL(t))
}

func TestServiceDirEdit(t *testing.T) {
	tier.Need(t, tier.Long)
	for kind, by := range map[string]struct {
		supervisor string
		end        syscall.Signal
	}{"runit": {"runsvdir", syscall.SIGHUP}, "s6": {"s6-svscan", syscall.SIGTERM}} {
		t.Run(kind, func(t *testing.T) {
			dir := t.TempDir()
			run := fmt.Sprintf("#!/bin/sh\ncd %s\nexport ETCD_MAX_WALS=7\nexec %s \\\n  %s >log 2>&1\n",
				dir, cluster.Peer(t, "3.5", "etcd"), urlFlags(t))
			file := filepath.Join(dir, "scan", "m", "run")
			must(t, os.MkdirAll(filepath.Dir(file), 0o755))
			must(t, os.WriteFile(file, []byte(run), 0o750))
			hosttest.Supervise(t, filepath.Join(dir, "scan"), by.supervisor, by.end)
			x := open(t, executor.Spec{Kind: kind, Service: filepath.Dir(file)})
			hosttest.WaitFor(t, "the member to run", func() bool {
				st, err := x.Inspect(t.Context())
				return err == nil && st.Running
			})
			t.Cleanup(func() { must(t, x.Stop(context.Background())) })
			hosttest.EditAndReverse(t, x, someChanges, func(edited bool) {
				want := run
				if edited {
					want = strings.NewReplacer("WALS=7", "WALS=8", " >log", " \\\n  '--cors=*' >log").Replace(run)
				}
				if got, err := os.ReadFile(file); err != nil || string(got) != want {
					t.Errorf("the script is (%v)\n%s", err, got)
				}
			})
		})
	}
}

func TestOpenRCEdit(t *testing.T) {
	tier.Need(t, tier.Long)
	dir, etcd := t.TempDir(), executor.Program{Binary: cluster.Peer(t, "3.5", "etcd")}
	const conf = "# ours\nexport ETCD_MAX_WALS=\"7\"\n"
	script := fmt.Sprintf("#!/sbin/openrc-run\nsupervisor=supervise-daemon\ncommand=%s\ncommand_args=%q\ndirectory=%s\n",
		etcd, urlFlags(t), dir)
	x := open(t, executor.Spec{Kind: "openrc", Service: "etcd"}).(*service)
	x.Prefix = hosttest.OpenRCMachine(t, dir, map[string]string{"conf.d/etcd": conf, "init.d/etcd": script}, etcd)
	must(t, x.Start(t.Context()))
	t.Cleanup(func() { must(t, x.Stop(context.Background())) })
	_, err := x.PlanEdit(t.Context(), []setting.Change{{Flag: "listen-peer-urls", Unset: true}})
	if !errors.As(err, new(*executor.NotEditable)) {
		t.Errorf("the edit of a flag in command_args: %v", err)
	}
	hosttest.EditAndReverse(t, x, someChanges, func(edited bool) {
		want := conf
		if edited {
			want = strings.Replace(conf, "7", "8", 1) + "export ETCD_CORS=\"*\"\n"
		}
		if got, err := x.ReadFile(t.Context(), "/etc/conf.d/etcd"); err != nil || string(got) != want {
			t.Errorf("the file is (%v)\n%s", err, got)
		}
	})
}

// A real shell runs each edited script, with a program that prints its flags and variables.
func TestScriptsTakeAnyValue(t *testing.T) {
	tier.Need(t, tier.Long)
	program := filepath.Join(t.TempDir(), "etcd")
	must(t, os.WriteFile(program, []byte("#!/bin/sh\nprintf '%s\\n' x \"$@\"; env; echo x\n"), 0o755))
	text := func(script string) []byte { return []byte(script) }
	actual := func(script string) setting.Member {
		lines := strings.Split(hosttest.MustCommand(t, "sh", "-c", script+"\nexec "+program), "\n")
		return setting.Read(lines, setting.Environment(lines))
	}
	const variable = "export ETCD_INITIAL_CLUSTER_TOKEN='t' # why\n"
	hosttest.CheckForm(t, confForm(launch.ScriptFiles{}), variable, text, actual)
	hosttest.CheckForm(t, confForm(launch.ScriptFiles{}), hosttest.ForeignComment+"\n"+variable, text, actual)
	for _, script := range []string{
		variable + "exec " + program,
		hosttest.ForeignComment + "\n: 'd\xe9j\xe0'\nexec " + program + " --initial-cluster-token t " + hosttest.ForeignComment,
		"exec nice " + program + " \\\n  --initial-cluster-token \"t\" 2>&1\n",
		"exec env ETCD_INITIAL_CLUSTER_TOKEN=t " + program,
	} {
		hosttest.CheckForm(t, runForm("/", launch.ScriptFiles{}), "#!/bin/sh\n"+script, text, actual)
	}
}

func TestScriptsComeBack(t *testing.T) {
	hosttest.CheckThereAndBack(t, confForm(launch.ScriptFiles{}), func(r *rand.Rand, all []hosttest.Written) string {
		return hosttest.Spelled(r, all, "VARIABLE=VALUE\n", "# above\nexport VARIABLE='VALUE' # beside\n")
	})
	hosttest.CheckThereAndBack(t, runForm("/", launch.ScriptFiles{}), func(r *rand.Rand, all []hosttest.Written) string {
		return "#!/bin/sh\nexec /release-4/etcd" + hosttest.Spelled(r, all, " --FLAG=VALUE", " \\\n  --FLAG VALUE") + " 2>&1\n"
	})
}
