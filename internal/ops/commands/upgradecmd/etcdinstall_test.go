package upgradecmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/base/shellquote"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/plan"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// A script starts the site's own file. The member gets a newer etcd, and then the earlier one again.
func TestStartScriptFollowsEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	dir := t.TempDir()
	old := cluster.Etcd(t, "3.5")
	released := old.Path
	old.Path = filepath.Join(dir, "bin", "etcd")
	hosttest.MustCommand(t, "install", "-D", released, old.Path)
	c := cluster.New(t, cluster.Options{Size: 1, Binary: old, Token: "script"})
	script := filepath.Join(filepath.Dir(c.Members[0].Dir), "start.sh")
	hosttest.WriteFile(t, script, "#!/bin/sh\nexec "+old.Path+" "+shellquote.Join(c.Members[0].Flags()...)+"\n")
	run := func(line string, want ...string) string {
		t.Helper()
		code, out := program(t, dir, line)
		for _, text := range want {
			if code != 0 || !strings.Contains(out, text) {
				t.Fatalf("%s: exit code %d, want 0 and %q\n%s", line, code, text, out)
			}
		}
		return out
	}
	run("upgrade init --endpoints "+c.Members[0].ClientURL(), "")
	inv, err := inventory.Load(filepath.Join(dir, "upgrade.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	x, err := inv.Host(inv.Members[0].Host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = x.Stop(context.Background()) })

	newer := cluster.Etcd(t, "3.6").Path
	run("upgrade apply --yes --binary "+newer, "change "+script+" together with the member", "put the running etcd in the place of", "etcdctl-3.6")
	st, err := x.Inspect(t.Context())
	if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", st.PID)); string(name) != "etcd\n" {
		t.Errorf("the process is called %q: %v", name, err)
	}
	build, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", st.PID))
	hosttest.MustCommand(t, filepath.Join(filepath.Dir(build), "etcdutl"), "version")
	for _, step := range [][3]string{{"finish", newer, "nothing to change"}, {"rollback", released, "put the running etcd in the place of"}} {
		if out := run("upgrade "+step[0]+" --yes", step[2]); strings.Contains(out, "left to do") {
			t.Errorf("after %s:\n%s", step[0], out)
		}
		hosttest.MustCommand(t, "cmp", step[1], old.Path)
		if st, err := x.Inspect(t.Context()); st.Program.Binary != old.Path {
			t.Errorf("after %s, the member has %s: %v", step[0], st.Program, err)
		}
	}
}

func TestPlanNamesWhatTheHostsPull(t *testing.T) {
	for image, pulled := range map[string]bool{"registry.k8s.io/etcd:3.7.5-0": true, "localhost/upgraded/etcd:3.7.5-build-1": false, "": false} {
		got := pullLine([]pass{{target: plan.Target{Version: version.V(3, 7, 5), Image: image}}})
		if strings.HasPrefix(got, "Pull "+image) != pulled {
			t.Errorf("%q: got %q", image, got)
		}
	}
}

// podWithShell is a member whose image has a shell. It counts the images that it is made to fetch.
type podWithShell struct {
	executor.Executor
	pulls *int
}

func (podWithShell) CheckPull(context.Context, string, bool) error { return nil }
func (podWithShell) LosesShell(context.Context, string) bool       { return true }
func (x podWithShell) Pull(context.Context, string) error          { *x.pulls++; return nil }

func (podWithShell) Stage(context.Context, executor.Program) (string, error) {
	return "etcd Version: 3.6.7", nil
}

func TestLostShellIsToldBeforeTheQuestion(t *testing.T) {
	var pulls int
	inv := &inventory.Inventory{Members: []inventory.Member{{Name: "a"}}}
	choose := func(v *verb, release version.Version) {
		v.officialImage(t.Context(), inv, map[string]executor.Executor{"a": podWithShell{pulls: &pulls}},
			[]destination{{runs: executor.Program{Image: "registry.k8s.io/etcd:3.5.16-0"}}}, delivery{official: true, version: release})
	}
	var draft verb
	for _, c := range []struct {
		release version.Version
		warns   bool
	}{{version.V(3, 5, 21), false}, {version.V(3, 6, 4), false}, {version.V(3, 6, 7), true}} {
		var out strings.Builder
		draft = verb{Call: &runcli.Call{Stderr: &out}, dryRun: true}
		if choose(&draft, c.release); strings.Contains(out.String(), "has no /bin/sh") != c.warns || pulls > 0 {
			t.Errorf("a dry run to %s pulled %d images, and printed %q", c.release, pulls, out.String())
		}
	}
	var out strings.Builder
	m := &migration{verb: verb{Call: &runcli.Call{Stdout: &out, Stderr: &out}, inv: inv, verbose: true}}
	if err := m.showProposal(proposal{local: draft.chosenTarget}); err != nil || !strings.Contains(out.String(), "has no /bin/sh") {
		t.Errorf("the plan: %v\n%s", err, out.String())
	}
	if choose(&m.verb, version.V(3, 6, 7)); pulls != 1 || strings.Count(out.String(), "has no /bin/sh") != 1 {
		t.Errorf("after the answer, with %d pulls:\n%s", pulls, out.String())
	}
}

func TestEtcdForAnotherProcessor(t *testing.T) {
	got := delivery{etcd: true}.explainMisfit(provision.Misfit{File: "etcd", Platform: "linux-arm64"}).Error()
	if !strings.Contains(got, "etcd's release archive for linux-arm64") || strings.Contains(got, "--binary") {
		t.Errorf("got %q", got)
	}
}
