package systemd

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/hosttest"
)

func TestOutdatedDropIn(t *testing.T) {
	const own = "/usr/bin/etcd --name a"
	ours := withOrigin(dropIn("@/opt/theseus etcd --name a"), own)
	for name, c := range map[string]struct {
		unit, drop string
		want       bool
	}{
		"nothing edited":     {own, ours, false},
		"unit edited":        {own + " --quota-backend-bytes=1", ours, true},
		"both edited":        {own + " --quota-backend-bytes=1", strings.Replace(ours, "--name a", "--name b", 1), false},
		"an earlier drop-in": {own + " --quota-backend-bytes=1", dropIn("@/opt/theseus etcd --name a"), false},
	} {
		raw, err := execStart([]string{c.drop})
		must(t, err)
		d := defined{ownText: c.unit, drop: c.drop, dropName: swapName}
		d.current, err = parseExec(raw)
		must(t, err)
		if got := d.outdated(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestEditedUnitKeepsTheSwappedProgram(t *testing.T) {
	const own = "/opt/none/etcd --name a"
	d := defined{ownText: own + " --max-wals=3", dropName: swapName}
	d.drop = withOrigin(dropIn("@/opt/none/theseus etcd --name a"), own)
	var err error
	d.own, err = parseExec(d.ownText)
	must(t, err)
	d.current, err = commandIn(d.drop)
	must(t, err)
	x := open(t, executor.Spec{Unit: "theseus-test-definition"}).(*systemd)
	l, err := x.nextLaunch(t.Context(), d, launch.Launch{})
	must(t, err)
	if l.Call.Program != "/opt/none/theseus" || strings.Join(l.Args, " ") != "--name a --max-wals=3" {
		t.Errorf("got %+v", l)
	}
}

func TestSettingsIn(t *testing.T) {
	got := settingsIn([]string{
		"[Service]\nUser=a\nEnvironment=A=1\nEnvironmentFile=-/etc/default/%p\nWorkingDirectory=/w\n",
		"[Service]\nUser=b\nEnvironment=\nEnvironment=\"B=2 3\"\nEnvironment=ETCD_NAME=%i\nWorkingDirectory=\n",
	}, "etcd@m.service")
	want := loaded{"User": "b", "Group": "", "Environment": `"B=2 3" ETCD_NAME=m`, "EnvironmentFiles": "/etc/default/etcd\n", "WorkingDirectory": "", "StateDirectory": ""}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// The answers of systemctl have the form of systemd 219.
func TestVariablesOfOldSystemd(t *testing.T) {
	dir := t.TempDir()
	hosttest.WriteFile(t, dir+"/variables", `ETCD_NAME="a"`)
	hosttest.WriteFile(t, dir+"/unit", "[Service]\nExecStart=/opt/none/etcd --name=${ETCD_NAME} --max-wals=${WALS}\n")
	x := open(t, executor.Spec{Unit: "theseus-test-definition"}).(*systemd)
	answers := map[string]string{
		"show-environment": "ETCD_NAME=b\nWALS=3\n",
		"show": "LoadState=loaded\nFragmentPath=" + dir + "/unit\n" +
			"EnvironmentFile=" + dir + "/variables (ignore_errors=yes)\n",
	}
	x.Local = func(ctx context.Context, argv []string, stdin io.Reader, out, said io.Writer) (int, error) {
		if argv[0] != "systemctl" {
			return hostshell.RunHere(ctx, argv, stdin, out, said)
		}
		_, err := io.WriteString(out, answers[argv[1]])
		return 0, err
	}
	if d, err := x.Definition(t.Context()); err != nil || strings.Join(d.Args, " ") != "--name=a --max-wals=3" {
		t.Errorf("got %q, %v", d.Args, err)
	}
}

// TestDefinitionBeforeReload reads real files that were edited after systemd loaded them. Only the
// answer of systemctl is given; TestSystemd does the same with a real systemd.
func TestDefinitionBeforeReload(t *testing.T) {
	dir := t.TempDir()
	unit, variables := filepath.Join(dir, "unit"), filepath.Join(dir, "variables")
	hosttest.WriteFile(t, variables, "ETCD_NAME=new\n")
	x := open(t, executor.Spec{Unit: "theseus-test-definition"}).(*systemd)
	x.Local = func(ctx context.Context, argv []string, stdin io.Reader, out, said io.Writer) (int, error) {
		if argv[0] != "systemctl" {
			return hostshell.RunHere(ctx, argv, stdin, out, said)
		}
		_, err := io.WriteString(out, "LoadState=loaded\nActiveState=activating\nSubState=auto-restart\nMainPID=0\nNeedDaemonReload=yes\n"+
			"Environment=ETCD_NAME=old\nUser=old\nFragmentPath="+unit+"\n")
		return 0, err
	}
	for _, command := range []string{
		"/opt/none/etcd --data-dir=${STATE_DIRECTORY}",
		"/opt/none/theseus serve --data-dir=%S/kv",
		`/bin/bash -c "GOMAXPROCS=$(nproc) /opt/none/etcd --data-dir=\"${STATE_DIRECTORY}\""`,
	} {
		hosttest.WriteFile(t, unit, "[Service]\nUser=kv\nStateDirectory=kv\nEnvironmentFile=-"+variables+"\nExecStart="+command+"\n")
		d, err := x.Definition(t.Context())
		if err != nil || strings.Join(d.Args, " ") != "--data-dir=/var/lib/kv" || d.Env["ETCD_NAME"] != "new" || d.Owner != "kv" || !d.Active {
			t.Errorf("%s: %+v, %v", command, d, err)
		}
	}
}

func TestStartAwaitsTheNextRunOfALoopingUnit(t *testing.T) {
	waiting := loaded{"SubState": "auto-restart", "InvocationID": "a"}
	again := loaded{"SubState": "auto-restart", "InvocationID": "b"}
	if waiting.failedSince(waiting) {
		t.Error("a run from before the start counts as its failure")
	}
	if !again.failedSince(waiting) || !waiting.failedSince(loaded{"SubState": "dead", "InvocationID": "a"}) {
		t.Error("a run after the start does not count as its failure")
	}
}
