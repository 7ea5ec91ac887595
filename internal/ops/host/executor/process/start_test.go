package process

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

// A member runs Theseus with a flag that etcd lacks.
func TestProcessCheckStart(t *testing.T) {
	short.SkipSlow(t)
	dir, ctx := t.TempDir(), t.Context()
	etcd, ours := executor.Program{Binary: cluster.Peer(t, "3.5", "etcd")}, cluster.Theseus(t).Path
	client := hosttest.FreeURL(t)
	x := open(t, executor.Spec{Kind: "process", Dir: dir, PIDFile: filepath.Join(dir, "pid"), Command: []string{
		ours, "serve", "--data-dir", filepath.Join(dir, "data"), "--audit-log", "audit.log",
		"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", hosttest.FreeURL(t),
	}})
	t.Cleanup(func() { must(t, x.Stop(context.Background())) })
	must(t, x.CheckStart(ctx, executor.Program{}))
	must(t, x.Start(ctx))
	before := hosttest.Inspect(t, x)
	must(t, x.CheckStart(ctx, executor.Program{}))
	hosttest.Refused(t, x.CheckStart(ctx, etcd), executor.SettingRejected, "--audit-log")
	hosttest.Refused(t, x.CheckStart(ctx, executor.Program{Binary: dir + "/gone"}), executor.ProgramMissing, "gone")
	if text, err := x.DefinedVersion(ctx); err != nil || !strings.HasPrefix(text, "theseus Version") {
		t.Errorf("DefinedVersion: %q, %v", text, err)
	}
	if after := hosttest.Inspect(t, x); after.ID != before.ID {
		t.Fatalf("the checks have disturbed the member: %+v", after)
	}

	must(t, x.Stop(ctx))
	must(t, x.Swap(ctx, etcd))
	hosttest.StartFails(t, x, "not defined: -audit-log")
	must(t, x.Swap(ctx, executor.Program{Binary: ours}))
	must(t, x.Finish(ctx))
	if _, err := os.Stat(filepath.Join(dir, "pid.program")); err == nil {
		t.Error("the state file is left after the way back")
	}
}

func TestCheckStartRunsNoLauncher(t *testing.T) {
	dir := t.TempDir()
	launcher := filepath.Join(dir, "start")
	must(t, os.WriteFile(launcher, []byte("#!/bin/sh\ntouch "+dir+"/ran\n"), 0o755))
	x := open(t, executor.Spec{Kind: "process", Dir: dir, PIDFile: filepath.Join(dir, "pid"), Command: []string{launcher}})
	must(t, x.CheckStart(t.Context(), executor.Program{}))
	if _, err := os.Stat(filepath.Join(dir, "ran")); err == nil {
		t.Error("the script was run")
	}
	command := []string{"nohup", cluster.Peer(t, "3.5", "etcd"), "--name=a"}
	x = open(t, executor.Spec{Kind: "process", Dir: dir, PIDFile: filepath.Join(dir, "pid"), Command: command})
	must(t, x.CheckStart(t.Context(), executor.Program{}))
}

func TestKeepReplacedBinary(t *testing.T) {
	short.SkipSlow(t)
	dir, ctx := t.TempDir(), t.Context()
	file, client := executor.Program{Binary: filepath.Join(dir, "etcd")}, hosttest.FreeURL(t)
	install := func(release string) {
		program, err := os.ReadFile(cluster.Peer(t, release, "etcd"))
		must(t, err)
		must(t, os.WriteFile(file.Binary+".new", program, 0o755))
		must(t, os.Rename(file.Binary+".new", file.Binary))
	}
	install("3.4")
	x := open(t, executor.Spec{Kind: "process", Dir: dir, PIDFile: filepath.Join(dir, "pid"), Command: []string{
		file.Binary, "--listen-client-urls", client, "--advertise-client-urls", client,
		"--listen-peer-urls", hosttest.FreeURL(t),
	}})
	t.Cleanup(func() { must(t, x.Stop(context.Background())) })
	must(t, x.Start(ctx))
	keeper := x.(executor.Keeper)
	keep := func(label string, unchanged bool) executor.Program {
		kept, err := keeper.Keep(ctx, hosttest.Inspect(t, x), label)
		must(t, err)
		if got, err := keeper.Unchanged(ctx, file, kept); got != unchanged || err != nil {
			t.Fatalf("%s: unchanged is %t: %v", label, got, err)
		}
		return kept
	}
	earlier := keep("earlier", true)
	if !strings.HasPrefix(earlier.Binary, dir) {
		t.Errorf("the copy %s is not beside the pid file, so other members would share its directory", earlier)
	}
	install("3.5")
	kept := keep("later", false)
	must(t, keeper.DiscardKept(ctx, file, kept))
	if _, err := os.Stat(earlier.Binary); err == nil {
		t.Error("the earlier copy is left")
	}
	if text, err := x.Stage(ctx, kept); err != nil || !strings.Contains(text, "Version: 3.4.") {
		t.Errorf("the copy prints %q: %v", text, err)
	}

	seen := hosttest.Inspect(t, x)
	must(t, x.Stop(ctx))
	kept, err := keeper.Keep(ctx, seen, "ended")
	must(t, err)
	if same, err := keeper.Unchanged(ctx, file, kept); !same || err != nil {
		t.Errorf("the copy for a process that has just ended differs from its file: %v", err)
	}
}

func TestProgramBehindALauncher(t *testing.T) {
	short.SkipSlow(t)
	dir, ctx, program := t.TempDir(), t.Context(), hosttest.Sleeper(t)
	other, wrapper := filepath.Join(dir, "etcd"), filepath.Join(dir, "start")
	must(t, os.Link(program, other))
	spec := executor.Spec{Kind: "process", Dir: dir, PIDFile: filepath.Join(dir, "pid")}
	spec.Command = []string{"nice", "-n", "1", "env", "ETCD_NAME=a", program, "--data-dir=" + dir}
	x := open(t, spec)
	t.Cleanup(func() { must(t, x.Stop(context.Background())) })
	must(t, x.CheckStart(ctx, executor.Program{}))
	must(t, x.Swap(ctx, executor.Program{Binary: other}))
	must(t, x.Start(ctx))
	st := hosttest.Inspect(t, x)
	running, err := local().Process(ctx, strconv.Itoa(st.PID))
	if err != nil || st.Program.Binary != other || st.Env["ETCD_NAME"] != "a" || running.Env["ETCD_NAME"] != "a" {
		t.Errorf("after a swap, the state is %+v and the process %+v, %v", st, running, err)
	}

	must(t, os.WriteFile(wrapper, []byte("#!/bin/sh\nexec "+dir+"/gone/etcd --name=a\n"), 0o755))
	spec.Command = []string{wrapper}
	hosttest.Refused(t, open(t, spec).CheckStart(ctx, executor.Program{}), executor.ProgramMissing, "gone")

	must(t, os.WriteFile(wrapper, []byte("#!/bin/sh\nETCD_NAME=a "+other+"\n"), 0o755))
	spec.PIDFile += "2"
	if d, err := newProcess(spec).Definition(ctx); err != nil || d.Env["ETCD_NAME"] != "a" {
		t.Errorf("a wrapper without exec: %v", err)
	}
	if _, err := open(t, spec).Stage(ctx, st.Program); !strings.Contains(hosttest.ErrorText(err), "would replace") {
		t.Errorf("a swap that loses the wrapper's variable: %v", err)
	}
}
