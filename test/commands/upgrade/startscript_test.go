package upgrade

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// TestStartScript_startsEachVersion has one process, whose script names a link to etcd and a flag that 3.6 lacks.
// The site restarts it with that script after the upgrade, and after the rollback.
func TestStartScript_startsEachVersion(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	l := prepare(t, "http")
	var home string
	l.member(1, func(dir string) host.Spec {
		home = dir
		alone := "m1=http://" + l.net + ".1:2380"
		flags := l.flags(1, filepath.Join(dir, "data"), "--initial-cluster", alone, "--proxy=off")
		return host.Spec{Kind: "process", Command: append([]string{dir + "/etcd"}, flags...), Dir: dir,
			PIDFile: dir + "/pid", Log: dir + "/log"}
	})
	shell := func(line string) string { return hosttest.MustCommand(t, "sh", "-ec", "cd "+home+"; "+line) }
	old := cluster.Etcd(t, "3.5").Path
	shell("install -D " + old + " etcd-v3.5/etcd; ln -s etcd-v3.5/etcd etcd")
	command := shellquote.Join(l.inv.Members[0].Host.Command...)
	hosttest.WriteFile(t, home+"/start.sh", fmt.Sprintf("#!/bin/sh\nnohup %s >>log 2>&1 &\necho $! >started\n", command))
	// stop ends the member, whether the script or the tool has started it.
	const stop = `for p in $(cat pid started); do
		grep -qsF "$PWD/data" /proc/$p/cmdline || continue
		kill $p; while [ -e /proc/$p/exe ]; do sleep 0.1; done
	done`
	t.Cleanup(func() { _ = exec.Command("sh", "-c", "cd "+home+" && "+stop).Run() })
	restart := func(minor string) {
		t.Helper()
		shell(stop + "; sh start.sh")
		l.healthy()
		if runs := shell("/proc/$(cat started)/exe --version"); !strings.Contains(runs, "etcd Version: "+minor) {
			t.Fatalf("the script has started %s", runs)
		}
	}
	shell("sh start.sh; cp started pid")
	l.healthy()
	l.awaitClusterVersion("3.5")

	original := shell("cat start.sh")
	hosttest.WriteFile(t, home+"/boot.sh", "#!/bin/sh\n# Ansible managed\nexec "+command+"\n")
	code, out := l.to([]string{"3.6"})
	if code != 3 {
		t.Fatalf("with a script that cannot be edited: exit code %d\n%s", code, out)
	}
	says(t, out, "in line 3 of "+home+"/boot.sh, replace '"+home+"/etcd' by", "--allow-stale-launcher")
	shell("rm boot.sh")
	if out := l.arrives([]string{"3.6"}); strings.Contains(out, "left to do") || strings.Contains(out, "upgrade finish") {
		t.Errorf("the upgrade leaves work:\n%s", out)
	}
	restart("3.6")
	_, err := l.client().Put(t.Context(), "app/later", "kept")
	noError(t, err)
	before := l.appKeys()

	l.must("rollback", "--via", "snapshot", "--yes")
	restart("3.5")
	l.hasAppKeys(before)
	shell("[ -L etcd ]; cmp etcd " + old)
	if now := shell("cat start.sh"); now != original {
		t.Errorf("after the rollback, the script is:\n%s", now)
	}
}
