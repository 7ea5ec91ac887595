package container

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
)

// realNerdctl names the nerdctl to try with, which no package of Debian has: `make long AREA=other-programs` builds
// one and sets it. Without it a recorded conversation answers.
const realNerdctl = "HOST_TEST_NERDCTL"

// talk is what was asked of a host, and what it said. What it said more than once stands in Said once.
type talk struct {
	Calls []call
	Said  []string
}

type call struct {
	Asked     string
	Code      int
	Out, Said int // indexes
}

// answer says what the host said: to what is asked for the first time as the first time, and so
// on, and in the end as the last time.
func (k *talk) answer(_ context.Context, argv []string, _ io.Reader, out, said io.Writer) (int, error) {
	asked := recorded(argv)
	at := slices.IndexFunc(k.Calls, func(c call) bool { return c.Asked == asked })
	if at < 0 {
		return 0, fmt.Errorf("never asked before: %s", asked)
	}
	c := k.Calls[at]
	if slices.ContainsFunc(k.Calls[at+1:], func(c call) bool { return c.Asked == asked }) {
		k.Calls = slices.Delete(k.Calls, at, at+1)
	}
	_, err := io.WriteString(out, k.Said[c.Out])
	_, serr := io.WriteString(said, k.Said[c.Said])
	return c.Code, errors.Join(err, serr)
}

// nerdctlMember moves a member there and back.
func nerdctlMember(t *testing.T, x executor.Executor) {
	t.Helper()
	was := hosttest.Inspect(t, x)
	if !was.Running || was.Args[0] != "--name=s1" || filepath.Base(was.DataDir) != "data" || was.Env["MINE"] != "1" {
		t.Fatalf("State: %+v", was)
	}
	d, err := x.Definition(t.Context())
	must(t, err)
	if at, err := d.HostPath(t.Context(), launch.DataDir(d.Args, d.Env, "")); err != nil || at != was.DataDir || !d.Active {
		t.Fatalf("Definition: %+v, %q, %v", d, at, err)
	}
	for _, p := range []executor.Program{{Image: "kv:b"}, was.Program} {
		version, err := x.Stage(t.Context(), p)
		must(t, err)
		if !strings.Contains(version, "3.9.9") || x.Runs(t.Context(), p) {
			t.Fatalf("version %q", version)
		}
		must(t, x.CheckStart(t.Context(), p))
		must(t, x.Stop(t.Context()))
		if hosttest.Inspect(t, x).Running {
			t.Fatal("it runs after Stop")
		}
		must(t, x.Swap(t.Context(), p))
		must(t, x.Start(t.Context()))
		st := hosttest.Inspect(t, x)
		if !st.Running || st.ID == was.ID || st.Program != p || !slices.Equal(st.Args, was.Args) || st.DataDir != was.DataDir || st.Env["MINE"] != "1" {
			t.Fatalf("State: %+v", st)
		}
	}
	must(t, x.Finish(t.Context()))
}

// TestNerdctlRecorded has the executor ask again what a real nerdctl answered to, and one that does
// not note which image a container is of.
func TestNerdctlRecorded(t *testing.T) {
	raw, err := os.ReadFile("testdata/nerdctl.json")
	must(t, err)
	for _, label := range []string{"nerdctl/image-digest", "nerdctl/error"} { // the latter nobody reads
		k := new(talk)
		must(t, json.Unmarshal(bytes.ReplaceAll(raw, []byte("nerdctl/image-digest"), []byte(label)), k))
		x := open(t, executor.Spec{Kind: "nerdctl", Container: "kv"})
		x.(*nerdctl).host.Local = k.answer
		nerdctlMember(t, x)
	}
}

// TestNerdctlCarriesOver is about which flags make a container again, and what is refused by its name.
func TestNerdctlCarriesOver(t *testing.T) {
	const old = `{"ID":"0123456789abcdef","Image":"docker.io/library/kv:a","Labels":{"nerdctl/name":"kv","nerdctl/hostname":"0123456789ab","nerdctl/networks":"[\"bridge\"]","nerdctl/user":"5",
"nerdctl/extraHosts":"[\"peer:10.9.8.7\"]","nerdctl/mounts.0":"{\"Type\":\"volume\",\"Name\":\"v\",\"Source\":\"/v\",\"Destination\":\"/data\",\"Mode\":\"ro\"}",
"nerdctl/log-config":"{\"driver\":\"journald\",\"opts\":{\"tag\":\"kv\"}}","containerd.io/restart.policy":"on-failure:3","image":"a","mine":"1"},
"Spec":{"process":{"args":["/etcd","--name=s1"],"env":["OF=a","` + nerdctlPath + `","MINE=1","HOSTNAME=0123456789ab"],"cwd":"/srv","rlimits":[{"type":"RLIMIT_NOFILE","soft":4,"hard":5}],"capabilities":{"bounding":["CAP_KILL"]}},
"linux":{"resources":{"memory":{"limit":7}}}}}`
	n, err := parseNative([]byte(old))
	must(t, err)
	r := &remake{name: "kv", old: n.docker(), raw: []byte(old), ref: "kv:b", words: []string{"serve"}}
	must(t, json.Unmarshal([]byte(`{"Config":{"Env":["OF=a"],"Labels":{"image":"a"},"Entrypoint":["/etcd"]}}`), &r.from))
	must(t, json.Unmarshal([]byte(`{"Config":{"Entrypoint":["/theseus"],"User":"9"}}`), &r.to))
	flags, err := r.nerdctlFlags()
	must(t, err)
	want := "--network=bridge --restart=on-failure:3 --volume=v:/data:ro --env=MINE=1 --workdir=/srv --user=5 --log-driver=journald --log-opt=tag=kv --ulimit=nofile=4:5 --memory=7 --add-host=peer:10.9.8.7 --label=mine=1 --label=theseus.upgrade.of=kv --label=theseus.upgrade.image=kv:b"
	if got := strings.Join(flags, " "); got != want {
		t.Errorf("flags\n%s, want\n%s", got, want)
	}
	if got := strings.Join(r.nerdctlCommand(), " "); got != "/theseus serve --name=s1" {
		t.Errorf("command %s", got)
	}
	for _, c := range []struct{ from, to, want string }{
		{`"image":"a",`, `"image":"b","nerdctl/new":"1",`, ""}, // the image's, and a newer nerdctl's
		{`"args":["/etcd"`, `"args":["/theseus"`, ""},
		{`"limit":7`, `"limit":0`, "container kv has Spec.linux.resources.memory.limit=7, which this tool cannot carry over: re-create the container manually without it"},
		{`["CAP_KILL"]`, `["CAP_KILL","CAP_MKNOD"]`, `container kv has Spec.process.capabilities.bounding=["CAP_KILL"], which this tool cannot carry over: re-create the container manually without it`},
		{`"cwd":"/srv"`, `"cwd":"/srv","noNewPrivileges":true`, "container kv has no Spec.process.noNewPrivileges, but a re-created one would have true: re-create the container manually"},
		{`"nerdctl/user":"5",`, ``, `container kv has Labels.nerdctl/user="5", which this tool cannot carry over: re-create the container manually without it`},
	} {
		raw := strings.ReplaceAll(strings.Replace(old, c.from, c.to, 1), "0123456789ab", "ba9876543210")
		made, err := parseNative([]byte(raw))
		must(t, err)
		if got := hosttest.ErrorText(r.sameAs(client.ContainerInspectResult{Container: made.docker(), Raw: []byte(raw)})); got != c.want {
			t.Errorf("%s: %q, want %q", c.to, got, c.want)
		}
	}
}

// containerd is a real one for a test, with a nerdctl that belongs to it.
type containerd struct {
	t   *testing.T
	dir string
}

func newContainerd(t *testing.T) *containerd {
	t.Helper()
	nerdctl := os.Getenv(realNerdctl)
	if nerdctl == "" {
		t.Skip("no nerdctl to try: make long AREA=other-programs builds one")
	}
	dir, err := os.MkdirTemp("", "nerd") // a socket's path is short
	must(t, err)
	c := &containerd{t, dir}
	sock := filepath.Join(dir, "c.sock")
	hosttest.WriteFile(t, filepath.Join(dir, "config.toml"), fmt.Sprintf("version = 2\nroot = %q\nstate = %q\ndisabled_plugins = [\"io.containerd.grpc.v1.cri\"]\n[grpc]\naddress = %q\n[plugins.\"io.containerd.internal.v1.restart\"]\ninterval = \"1s\"\n",
		filepath.Join(dir, "root"), filepath.Join(dir, "state"), sock))
	hosttest.WriteFile(t, filepath.Join(dir, "nerdctl.toml"), fmt.Sprintf("address = %q\ndata_root = %q\ncni_netconfpath = %q\n", sock, filepath.Join(dir, "nerdctl-data"), filepath.Join(dir, "cni")))
	must(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	must(t, os.Symlink(nerdctl, filepath.Join(dir, "bin", "nerdctl")))
	t.Setenv("PATH", filepath.Join(dir, "bin")+":"+os.Getenv("PATH"))
	t.Setenv("NERDCTL_TOML", filepath.Join(dir, "nerdctl.toml"))
	t.Setenv("CONTAINERD_ADDRESS", sock)
	daemon := exec.Command("containerd", "--config", filepath.Join(dir, "config.toml"))
	must(t, daemon.Start())
	t.Cleanup(func() {
		if all := strings.Fields(c.run("nerdctl", "ps", "--all", "--quiet")); len(all) > 0 {
			c.run("nerdctl", append([]string{"rm", "--force"}, all...)...)
		}
		must(t, daemon.Process.Signal(os.Interrupt))
		_ = daemon.Wait()
		must(t, os.RemoveAll(dir))
	})
	hosttest.WaitFor(t, "containerd", func() bool { return exec.Command("ctr", "version").Run() == nil })
	return c
}

func (c *containerd) run(name string, args ...string) string {
	c.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// image makes an image of one program, which is its entrypoint, as docker save writes it.
func (c *containerd) image(ref, program string, config map[string]any) {
	c.t.Helper()
	raw, err := os.ReadFile(program)
	must(c.t, err)
	pack := func(files map[string][]byte) []byte {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			must(c.t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(files[name]))}))
			_, err := w.Write(files[name])
			must(c.t, err)
		}
		must(c.t, w.Close())
		return b.Bytes()
	}
	asJSON := func(v any) []byte {
		text, err := json.Marshal(v)
		must(c.t, err)
		return text
	}
	layer := pack(map[string][]byte{"etcd": raw})
	config["Entrypoint"] = []string{"/etcd"}
	file := filepath.Join(c.dir, "image.tar")
	must(c.t, os.WriteFile(file, pack(map[string][]byte{
		"layer.tar":     layer,
		"config.json":   asJSON(map[string]any{"architecture": "amd64", "os": "linux", "config": config, "rootfs": map[string]any{"type": "layers", "diff_ids": []string{fmt.Sprintf("sha256:%x", sha256.Sum256(layer))}}}),
		"manifest.json": asJSON([]any{map[string]any{"Config": "config.json", "RepoTags": []string{ref}, "Layers": []string{"layer.tar"}}}),
	}), 0o600))
	c.run("ctr", "images", "import", file)
}

// names are the containers by their names, with the image of each.
func (c *containerd) names() map[string]string {
	c.t.Helper()
	all := map[string]string{}
	for line := range strings.Lines(c.run("nerdctl", "ps", "--all", "--format", "{{.Names}} {{.Image}} {{.Status}}")) {
		name, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		all[name] = rest
	}
	return all
}

// listen notes in k what x asks and hears, without what nobody reads and what is of this machine.
func (c *containerd) listen(x executor.Executor, k *talk) {
	c.t.Helper()
	name, err := os.Hostname()
	must(c.t, err)
	tidy := strings.NewReplacer(c.dir, "/srv", url.QueryEscape(c.dir), "%2Fsrv", os.Getenv(realNerdctl), "/usr/bin/nerdctl", `"`+name+`"`, `"host"`, "="+name+`"`, `=host"`, "hostname="+name, "hostname=host")
	index := func(said string) int {
		said = tidy.Replace(brief(said))
		if !slices.Contains(k.Said, said) {
			k.Said = append(k.Said, said)
		}
		return slices.Index(k.Said, said)
	}
	x.(*nerdctl).host.Local = func(ctx context.Context, argv []string, stdin io.Reader, out, said io.Writer) (int, error) {
		var o, e bytes.Buffer
		code, err := hostshell.RunHere(ctx, argv, stdin, io.MultiWriter(out, &o), io.MultiWriter(said, &e))
		k.Calls = append(k.Calls, call{tidy.Replace(recorded(argv)), code, index(o.String()), index(e.String())})
		return code, err
	}
}

// brief leaves out what is long and the same for every container.
func brief(said string) string {
	var all []map[string]any
	if json.Unmarshal([]byte(said), &all) != nil {
		return said
	}
	for _, one := range all {
		if p, ok := one["Process"].(map[string]any); ok {
			delete(p, "NetNS")
		}
		if spec, ok := one["Spec"].(map[string]any); ok {
			delete(spec, "hooks")
			delete(spec, "annotations") // the labels again
			delete(spec, "linux")
			delete(spec["process"].(map[string]any), "capabilities")
		}
	}
	text, _ := json.Marshal(all)
	return string(text)
}

// TestNerdctlReal moves a small program. With THESEUS_REWRITE=1, it records the conversation for
// TestNerdctlRecorded.
func TestNerdctlReal(t *testing.T) {
	c := newContainerd(t)
	program := hosttest.Sleeper(t)
	c.image("docker.io/library/kv:a", program, map[string]any{"Env": []string{"FROM=a"}, "Labels": map[string]string{"of": "a"}})
	c.image("docker.io/library/kv:b", program, map[string]any{"Env": []string{"FROM=b"}, "Labels": map[string]string{"of": "b"}, "User": "1000"})
	must(t, os.Mkdir(filepath.Join(c.dir, "data"), 0o755))
	c.run("nerdctl", "run", "--detach", "--name", "kv", "--network", "host", "--restart", "always", "--volume", filepath.Join(c.dir, "data")+":/data", "--env", "MINE=1", "--label", "mine=1",
		"kv:a", "--name=s1", "--data-dir=/data")
	x, k := open(t, executor.Spec{Kind: "nerdctl", Container: "kv"}), new(talk)
	c.listen(x, k)
	nerdctlMember(t, x)
	if os.Getenv("THESEUS_REWRITE") != "" {
		text, err := json.MarshalIndent(k, "", " ")
		must(t, err)
		hosttest.WriteFile(t, "testdata/nerdctl.json", string(text)+"\n")
	}
	if left := c.names(); len(left) != 1 || !strings.HasSuffix(left["kv"], "kv:a Up") {
		t.Fatalf("after Finish: %v", left)
	}
}

// TestNerdctlKilledAnywhere kills the tool before its first, second, third… change, and lets another
// one do the same step again.
func TestNerdctlKilledAnywhere(t *testing.T) {
	c := newContainerd(t)
	program := hosttest.Sleeper(t)
	c.image("docker.io/library/kv:a", program, map[string]any{})
	c.image("docker.io/library/kv:b", program, map[string]any{"Labels": map[string]string{"of": "b"}})
	c.run("nerdctl", "run", "--detach", "--name", "kv", "--network", "host", "--restart", "always", "--volume", c.dir+":/data", "kv:a", "--data-dir=/data")
	x, left := open(t, executor.Spec{Kind: "nerdctl", Container: "kv"}), -1
	x.(*nerdctl).host.Local = func(ctx context.Context, argv []string, stdin io.Reader, out, said io.Writer) (int, error) {
		if !slices.ContainsFunc(argv, func(a string) bool { return a == "inspect" || a == "ps" || a == "logs" }) {
			if left == 0 {
				return 0, errKilled
			}
			left--
		}
		return hostshell.RunHere(ctx, argv, stdin, out, said)
	}
	was := hosttest.Inspect(t, x)
	for _, s := range []struct {
		what string
		do   func(context.Context) error
	}{
		{"stop", x.Stop}, {"swap", func(ctx context.Context) error { return x.Swap(ctx, executor.Program{Image: "kv:b"}) }}, {"start", x.Start},
		{"stop again", x.Stop}, {"swap back", func(ctx context.Context) error { return x.Swap(ctx, was.Program) }}, {"start again", x.Start}, {"finish", x.Finish},
	} {
		kills := 0
		for ; ; kills++ {
			left = kills
			ctx, cancel := context.WithTimeout(t.Context(), 5*termAgain)
			err := s.do(ctx)
			cancel()
			left = -1
			hosttest.Inspect(t, x) // the member is always there
			if err == nil {
				break
			}
			if !errors.Is(err, errKilled) && !errors.Is(err, executor.ErrStillRunning) {
				t.Fatalf("%s, killed before change %d: %v", s.what, kills, err)
			}
		}
		t.Logf("%s: killed %d times, %v", s.what, kills, c.names())
		must(t, s.do(t.Context()))
	}
	if st, all := hosttest.Inspect(t, x), c.names(); len(all) != 1 || st.Program != was.Program || !st.Running {
		t.Fatalf("at the end: %+v, %v", st, all)
	}
}

// TestNerdctlCrashLoop stops a member that containerd starts again and again.
func TestNerdctlCrashLoop(t *testing.T) {
	c := newContainerd(t)
	c.image("docker.io/library/kv:a", hosttest.Sleeper(t), map[string]any{})
	c.run("nerdctl", "run", "--detach", "--name", "kv", "--network", "host", "--restart", "always", "kv:a", "--crash")
	hosttest.WaitFor(t, "a restart", func() bool {
		return strings.TrimSpace(c.run("nerdctl", "inspect", "--format", "{{.RestartCount}}", "kv")) != "0"
	})
	x := open(t, executor.Spec{Kind: "nerdctl", Container: "kv"})
	must(t, x.Stop(t.Context()))
	got, _, err := x.(*nerdctl).inspect(t.Context(), "kv")
	must(t, err)
	if got.Container.State.Running || !got.Container.HostConfig.RestartPolicy.IsNone() || got.Container.Config.Labels[restartPolicy] != "always" {
		t.Fatalf("after Stop: %+v, %v", got.Container.State, got.Container.Config.Labels)
	}
}

// TestNerdctlMovedTag gives the name of the member's image to another one. The old one has a second
// name; without any containerd forgets it.
func TestNerdctlMovedTag(t *testing.T) {
	c := newContainerd(t)
	program := hosttest.Sleeper(t)
	c.image("docker.io/library/kv:a", program, map[string]any{})
	c.run("nerdctl", "create", "--name", "kv", "--network", "host", "--volume", c.dir+":/data", "kv:a", "--data-dir=/data")
	c.run("ctr", "images", "tag", "docker.io/library/kv:a", "docker.io/library/kv:old")
	c.image("docker.io/library/kv:a", program, map[string]any{"Labels": map[string]string{"of": "b"}})
	x := open(t, executor.Spec{Kind: "nerdctl", Container: "kv"})
	was := hosttest.Inspect(t, x).Program
	if !strings.HasPrefix(was.Image, "sha256:") {
		t.Fatalf("Program %s, want the image's digest", was)
	}
	must(t, x.Swap(t.Context(), executor.Program{Image: "kv:a"}))
	if st := hosttest.Inspect(t, x); st.Program.Image != "kv:a" {
		t.Fatalf("after Swap to what the name means now: %+v", st)
	}
	must(t, x.Swap(t.Context(), was))
	if st := hosttest.Inspect(t, x); st.Program != was {
		t.Fatalf("after the way back: %+v", st)
	}
	c.run("ctr", "images", "remove", "--sync", "docker.io/library/kv:old")
	if _, err := x.Stage(t.Context(), executor.Program{Image: "kv:a"}); err == nil || !strings.Contains(err.Error(), "no longer has a name") {
		t.Fatalf("Stage: %v", err)
	}
}

// TestNerdctlRealMember moves a real member with its data, to ours and back.
func TestNerdctlRealMember(t *testing.T) {
	c := newContainerd(t)
	c.image("docker.io/library/kv:a", cluster.Peer(t, "3.7", "etcd"), map[string]any{})
	c.image("docker.io/library/kv:b", cluster.Theseus(t).Path, map[string]any{})
	at, peer := hosttest.FreeURL(t), hosttest.FreeURL(t)
	c.run("nerdctl", "run", "--detach", "--name", "kv", "--network", "host", "--restart", "always", "--volume", c.dir+":/data", "kv:a", "--name=m",
		"--data-dir=/data/m", "--listen-client-urls", at, "--advertise-client-urls", at, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "m="+peer)
	file, err := Extract(t.Context(), executor.Spec{Kind: "nerdctl"}, "kv:a", t.TempDir())
	must(t, err)
	if info, err := os.Stat(file); err != nil || filepath.Base(file) != "etcd" || info.Mode()&0o100 == 0 || len(c.names()) != 1 {
		t.Fatalf("%s: %v, %v", file, err, c.names())
	}
	x := open(t, executor.Spec{Kind: "nerdctl", Container: "kv"})
	hosttest.PutNth(t, at, 0)
	original := hosttest.Inspect(t, x).Program // containerd keeps only the image's full name
	hosttest.Conform(t, hosttest.Subject{
		Executor: x, Programs: []executor.Program{{Image: "kv:b"}, original},
		Moved: func(n int, _ executor.State) { hosttest.PutNth(t, at, n+1) },
	})
}

// recorded returns a command line without the prelude that precedes a one-line script.
func recorded(argv []string) string {
	if argv = slices.Clone(argv); argv[0] == "sh" {
		argv[2] = hostshell.LastLines(argv[2], 1)[0]
	}
	return shellquote.Join(argv...)
}
