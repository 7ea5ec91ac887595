package service

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// TestOpenRC moves a real member to ours and back, under both ways in which OpenRC runs one.
func TestOpenRC(t *testing.T) {
	tier.Need(t, tier.Long)
	dir := t.TempDir()
	etcd, ours := executor.Program{Binary: cluster.Peer(t, "3.7", "etcd")}, executor.Program{Binary: cluster.Theseus(t).Path}
	client, peer := hosttest.FreeURL(t), hosttest.FreeURL(t)
	services := map[string]string{"conf.d/etcd": "URL=" + client + "\n"}
	args := "\nname=etcd\ncommand=" + etcd.Binary + "\ncommand_args=\"--listen-client-urls $URL --advertise-client-urls $URL --listen-peer-urls " + peer +
		" --initial-advertise-peer-urls " + peer + " --initial-cluster m=" + peer + "\"\nexport ETCD_NAME=m\ndirectory=" + dir + "\n"
	services["init.d/etcd"] = "#!/sbin/openrc-run\nsupervisor=supervise-daemon\noutput_log=" + dir + "/log\nerror_log=" + dir + "/log" + args
	services["init.d/plain"] = "#!/sbin/openrc-run\nURL=" + client + "\ncommand_background=yes\npidfile=/run/plain.pid\nstart_stop_daemon_args=\"--output " + dir + "/log\"" + args
	machine := hosttest.OpenRCMachine(t, dir, services, etcd, ours)
	for _, name := range []string{"etcd", "plain"} {
		t.Run(name, func(t *testing.T) {
			must(t, os.RemoveAll(filepath.Join(dir, "m.etcd")))
			x := open(t, executor.Spec{Kind: "openrc", Service: name, Log: filepath.Join(dir, "log")}).(*service)
			x.Prefix = machine
			must(t, x.Start(t.Context()))
			t.Cleanup(func() { must(t, x.Stop(context.Background())) })
			moveService(t, x, dir, client, etcd, ours)
			if left, err := os.ReadDir(filepath.Join(dir, "local", "etc", "init.d")); err != nil || len(left) > 0 {
				t.Fatalf("after the way back there is %v, %v", left, err)
			}
			must(t, x.Stop(t.Context()))
			undoWithoutProgram(t, x, dir, etcd)
			must(t, x.Swap(t.Context(), ours))
			wrapper := filepath.Join(dir, "local", "etc", "init.d", name)
			hosttest.MustCommand(t, "sed", "-i", `/^command_args=/s/"$/ --snapshot-count=77"/`, wrapper)
			for _, p := range []executor.Program{etcd, ours} {
				must(t, hosttest.Move(t.Context(), x, p))
				if st := hosttest.Inspect(t, x); st.Program != p || !slices.Contains(st.Args, "--snapshot-count=77") {
					t.Fatalf("an edit of the wrapper is lost: %+v", st)
				}
			}
			must(t, x.Stop(t.Context())) // OpenRC loses track of a service whose script is removed while it runs
			must(t, os.Remove(wrapper))
			must(t, os.Remove(filepath.Join(dir, "local", "etc", name+"."+executor.UndoName)))
		})
	}
}

func TestWrapperOfAnEarlierReleaseIsUntouched(t *testing.T) {
	o := openrc{name: "etcd"}
	earlier := strings.Replace(o.overText("/opt/theseus", []string{"serve"}), "${command_args#serve}", "$command_args", 1)
	if got, err := withProgram(earlier, "/usr/bin/etcd", nil); err != nil || got != o.overText("/usr/bin/etcd", nil) {
		t.Errorf("%v\n%s", err, got)
	}
}

// undoWithoutProgram undoes a swap whose program has vanished, so that our script can no longer be read.
func undoWithoutProgram(t *testing.T, x *service, dir string, etcd executor.Program) {
	t.Helper()
	gone := executor.Program{Binary: filepath.Join(dir, "etcd")}
	must(t, os.Symlink(etcd.Binary, gone.Binary))
	must(t, x.Swap(t.Context(), gone))
	must(t, os.Remove(gone.Binary))
	if st := hosttest.Inspect(t, x); st.Program != gone {
		t.Fatalf("before the undo: %+v", st)
	}
	must(t, x.Swap(t.Context(), etcd))
	if left := hosttest.MustCommand(t, "find", filepath.Join(dir, "local"), "-type", "f"); left != "" {
		t.Fatalf("the undo has left %s", left)
	}
}
