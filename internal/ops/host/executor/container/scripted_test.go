package container

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

func awaitReady(t *testing.T, x executor.Executor) {
	t.Helper()
	must(t, x.Start(t.Context()))
	hosttest.WaitFor(t, "the member's first line", func() bool {
		lines, _ := x.Logs(t.Context(), 1)
		return slices.Contains(lines, "ready")
	})
}

func TestEntrypointScripts(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	e := hosttest.NewEngine(t)
	sleeper := hosttest.Sleeper(t)
	base := e.Name + ":scripted"
	derived := executor.Program{Image: e.Name + ":derived"}
	recipe := hosttest.Repository(t, "test/hosts/installs/testdata/scripted-image.sh")
	hosttest.MustCommand(t, "sh", "-eu", recipe, sleeper, base)
	e.Images = append(e.Images, derived.Image, base)
	foreign := executor.Program{Image: e.Image("foreign", sleeper, "/etcd", `ENTRYPOINT ["/etcd"]`)}
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o755))
	create := func(name, user string, cmd ...string) executor.Spec {
		host := container.HostConfig{NetworkMode: "none", Binds: []string{dir + ":/store"}}
		config := container.Config{Image: base, User: user, Cmd: cmd, Labels: map[string]string{ofLabel: name}}
		return executor.Spec{Kind: "docker", Container: e.Create("-"+name, config, host, nil)}
	}
	must(t, Rebuild(t.Context(), executor.Spec{Kind: "docker", Container: e.Name + "-gone"},
		base, anotherSleeper(t, sleeper, "second"), derived.Image))

	for name, spec := range map[string]executor.Spec{
		"a script drops root": create("root", "0"),
		"command: etcd":       create("command", "", "etcd"),
	} {
		t.Run(name, func(t *testing.T) {
			swapScripted(t, spec, filepath.Join(dir, "data"), derived, foreign)
			if left := e.Names(spec.Container); len(left) != 1 {
				t.Errorf("after Finish: %v", left)
			}
		})
	}

	script := filepath.Join(dir, "start.sh")
	hosttest.WriteFile(t, script, `eval "exec etcd"`)
	later := time.Now().Add(time.Hour)
	must(t, os.Chtimes(script, later, later))
	for want, spec := range map[string]executor.Spec{
		"does not pass SIGTERM": create("forks", "", "sh", "-c", "etcd; true"),
		"after its own ID":      create("id", "", "sh", "-c", "exec etcd --data-dir /store/$HOSTNAME"),
		"/tmp/d on no mount":    create("layer", "", "sh", "-c", "exec etcd --data-dir /tmp/d"),
		"was changed after":     create("edited", "0", "sh", "/store/start.sh"),
	} {
		x := open(t, spec)
		awaitReady(t, x)
		if err := executor.Understood(t.Context(), x); !strings.Contains(hosttest.ErrorText(err), want) {
			t.Errorf("%s: %v, want %q", spec.Container, err, want)
		}
		if waits := hosttest.Inspect(t, x).Waits; (waits != "") != strings.Contains(want, "SIGTERM") {
			t.Errorf("%s waits: %q", spec.Container, waits)
		}
	}
}

// swapScripted moves a container that has never run to derived. data is where its scripts put the data.
func swapScripted(t *testing.T, spec executor.Spec, data string, derived, foreign executor.Program) {
	ctx := t.Context()
	x := open(t, spec).(*docker)
	if d, err := x.Definition(ctx); !errors.Is(err, launch.ErrOpaque) {
		t.Errorf("before any start, the definition is %q, %v", d.Args, err)
	}
	expectSettings := func(when string) {
		t.Helper()
		fresh := open(t, spec).(*docker) // as after a killed run
		d, err := fresh.Definition(ctx)
		must(t, err)
		st := hosttest.Inspect(t, fresh)
		if st.DataDir != data || len(st.Args)+len(d.Args) > 0 || d.Env["ETCD_DATA_DIR"] != "/store/data" {
			t.Fatalf("%s: %+v, %+v", when, st, d)
		}
		if !strings.HasPrefix(d.Owner, "1001:") || d.Env["ETCD_ROOT_PASSWORD"] != "" {
			t.Fatalf("%s: the owner is %q, and the variables are %v", when, d.Owner, d.Env)
		}
	}
	awaitReady(t, x)
	expectSettings("while it runs")
	must(t, executor.Understood(ctx, x))
	if _, err := x.Stage(ctx, foreign); !strings.Contains(hosttest.ErrorText(err), "gets settings from") {
		t.Errorf("an image without the scripts: %v", err)
	}
	must(t, x.CheckStart(ctx, derived))
	must(t, x.Stop(ctx))
	must(t, x.Swap(ctx, derived))
	expectSettings("after the swap")
	awaitReady(t, x)
	must(t, x.Finish(ctx))
	program, err := ReadFile(ctx, spec, spec.Container, "/vendor/bin/etcd")
	if err != nil || !strings.HasSuffix(string(program), "second") {
		t.Errorf("the container lacks the new program: %v", err)
	}
}

func FuzzParseProcess(f *testing.F) {
	f.Add("Name: sh\nSigCgt: 0\n\x00=process\x00Pid: 7\x00/bin/etcd\x00/\x00ETCD_NAME=a\x00\x00=\x00etcd\x00--debug\x00")
	f.Fuzz(func(t *testing.T, out string) {
		if p, ok := parseProcess(out); ok && !isServer(p.program()) {
			t.Errorf("%+v is no member", p)
		}
	})
}

func TestTemporaryServer(t *testing.T) {
	under := func(first, pid, parent string) *process {
		p, ok := parseProcess("Name: " + first + "\nSigCgt: 0\n\x00=process\x00Pid: " + pid + "\nPPid: " + parent +
			"\x00/bin/etcd\x00/\x00\x00=\x00etcd\x00")
		if !ok {
			t.Fatalf("no member under %s", first)
		}
		return &p
	}
	setup := under("entrypoint.sh", "30", "20")
	for name, c := range map[string]struct {
		now, last    *process
		remade, want bool
	}{
		"a new container":              {now: setup, remade: true, want: true},
		"the original after a restart": {now: setup, last: under("etcd", "1", "0"), want: true},
		"setup under an init":          {now: under("tini", "30", "20"), last: under("tini", "7", "1"), want: true},
		"final under an init":          {now: under("tini", "8", "1"), last: under("tini", "7", "1")},
		"always nested":                {now: under("tini", "30", "20"), last: under("tini", "31", "21")},
		"a script without exec":        {now: setup},
		"another command":              {now: setup, last: &process{sum: 1}},
	} {
		if got := c.now.isTemporary(c.last, c.remade); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
