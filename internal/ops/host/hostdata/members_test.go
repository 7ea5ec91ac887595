package hostdata

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/internal/ops/host"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// single returns the client URL and the flags of a cluster of one member.
func single(t *testing.T) (url string, flags []string) {
	at := "http://" + cluster.FreeHost(t)
	return at + ":2379", strings.Fields(fmt.Sprintf("--name=m --heartbeat-interval=20 --election-timeout=100 --listen-client-urls=%s:2379 --advertise-client-urls=%[1]s:2379 "+
		"--listen-peer-urls=%[1]s:2380 --initial-advertise-peer-urls=%[1]s:2380 --initial-cluster=m=%[1]s:2380", at))
}

// exchange sets a key and returns its previous value.
func exchange(t *testing.T, url, value string) string {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
	must(t, err)
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	got, err := c.Put(ctx, "k", value, clientv3.WithPrevKV())
	must(t, err)
	if got.PrevKv == nil {
		return ""
	}
	return string(got.PrevKv.Value)
}

// roundTrip takes a member that has never run through a copy, the loss of its data directory, a
// restore and a wipe.
func roundTrip(t *testing.T, spec host.Spec, url string) {
	t.Helper()
	ctx, x := t.Context(), newExecutor(t, spec)
	t.Cleanup(func() {
		if lines, _ := x.Logs(context.Background(), 8); t.Failed() {
			t.Log(strings.Join(lines, "\n"))
		}
		must(t, x.Stop(context.Background()))
	})
	if st, err := x.Inspect(ctx); err != nil || st.Running {
		t.Fatalf("Inspect before the first start: %+v, %v", st, err)
	}
	must(t, x.Stop(ctx))
	d := openDir(t, spec, x)
	if s := d.Settings(); s.Name != "m" || s.ClientURLs[0] != url {
		t.Fatalf("Settings: %+v", s)
	}
	must(t, x.Start(ctx))
	exchange(t, url, "copied")
	wantIdle(t, d, false)
	if spec.Kind == "process" {
		for _, dir := range []string{d.Settings().DataDir + "/member/snap", d.Settings().WALDir} {
			must(t, os.Rename(dir, dir+".live"))
			must(t, exec.Command("cp", "-a", dir+".live", dir).Run())
			wantIdle(t, d, true)
			must(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+".live", dir)))
		}
	}
	local := filepath.Join(t.TempDir(), "copy")
	for _, err := range []error{d.Fetch(ctx, local), d.MoveAside(ctx, "one", examine(t, d)),
		d.Activate(ctx, "one", examine(t, d))} {
		if !errors.Is(err, ErrRunning) {
			t.Fatalf("while the member runs: %v", err)
		}
	}
	must(t, x.Stop(ctx))
	wantIdle(t, d, true)
	must(t, d.Fetch(ctx, local))
	must(t, d.MoveAside(ctx, "one", examine(t, d)))
	must(t, x.Start(ctx))
	if got := exchange(t, url, "later"); got != "" {
		t.Fatalf("after MoveAside the member has %q", got)
	}
	must(t, x.Stop(ctx))
	must(t, d.MoveAside(ctx, "two", examine(t, d)))
	if spec.Kind != "docker" { // the test may not be allowed to
		must(t, os.RemoveAll(d.Settings().DataDir))
	}
	must(t, d.Stage(ctx, "three", local))
	must(t, d.Activate(ctx, "three", examine(t, d)))
	must(t, x.Start(ctx))
	must(t, d.Activate(ctx, "three", examine(t, d)))
	if got := exchange(t, url, "last"); got != "copied" {
		t.Fatalf("after Activate the member has %q", got)
	}
}

func wantIdle(t *testing.T, d Dir, want bool) {
	t.Helper()
	if u, err := d.Usage(t.Context()); err != nil || u.Idle != want {
		t.Errorf("Idle is %v, want %v: %v", u.Idle, want, err)
	}
}

func TestProcess(t *testing.T) {
	tier.Need(t, tier.Long)
	for name, program := range map[string][]string{"etcd": {cluster.Peer(t, "3.4", "etcd")}, "theseus": {cluster.Theseus(t).Path, "serve"}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			url, flags := single(t)
			roundTrip(t, host.Spec{Kind: "process", Dir: dir, PIDFile: filepath.Join(dir, "pid"), Command: append(program, flags...), Env: []string{"ETCD_WAL_DIR=wal"}}, url)
		})
	}
}

func TestServiceDirs(t *testing.T) {
	tier.Need(t, tier.Long)
	for kind, supervisor := range map[string]string{"runit": "runsv", "s6": "s6-supervise"} {
		t.Run(kind, func(t *testing.T) {
			if _, err := exec.LookPath(supervisor); err != nil {
				cluster.Missing(t, "needs %s", supervisor)
			}
			url, flags := single(t)
			dir := tree{"m/down": "", "m/conf": "OPTS='" + strings.Join(flags, " ") + "'\n",
				"m/run": "#!/bin/sh\n[ -r conf ] && . ./conf\ncd ..\nexec " + cluster.Peer(t, "3.7", "etcd") + " $OPTS >>log 2>&1\n"}.write(t, t.TempDir())
			cmd := exec.Command(supervisor, filepath.Join(dir, "m"))
			must(t, cmd.Start())
			t.Cleanup(func() { _ = cmd.Process.Signal(syscall.SIGTERM); _ = cmd.Wait() })
			spec := host.Spec{Kind: kind, Service: filepath.Join(dir, "m"), Log: filepath.Join(dir, "log")}
			x := newExecutor(t, spec)
			ctx := t.Context()
			hosttest.WaitFor(t, "the supervisor", func() bool { _, err := x.Inspect(ctx); return err == nil })
			roundTrip(t, spec, url)

			// An edit that makes the member fail: it is not stopped between two restarts.
			must(t, x.Stop(ctx))
			tree{"m/conf": "OPTS='--name=m --no-such-flag'\n"}.write(t, dir)
			up := map[string][]string{"runit": {"sv", "up"}, "s6": {"s6-svc", "-u"}}[kind]
			must(t, exec.Command(up[0], up[1], spec.Service).Run())
			hosttest.WaitFor(t, "a restart", func() bool {
				log, _ := os.ReadFile(spec.Log)
				return strings.Count(string(log), "no-such-flag") > 1
			})
			d := openDir(t, spec, x)
			if err := d.MoveAside(ctx, "loop", examine(t, d)); !errors.Is(err, ErrRunning) {
				t.Fatalf("in a crash loop: %v", err)
			}
			must(t, x.Stop(ctx))
			must(t, d.MoveAside(ctx, "loop", examine(t, d)))
		})
	}
}

func docker(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("docker", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("docker %v: %v: %s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestDocker(t *testing.T) {
	tier.Need(t, tier.Long)
	if os.Getuid() != 0 || exec.Command("docker", "version").Run() != nil {
		cluster.Missing(t, "needs root and Docker")
	}
	name := fmt.Sprintf("theseus-test-%d-%d", os.Getpid(), time.Now().UnixNano())
	program, err := os.ReadFile(cluster.Peer(t, "3.7", "etcd"))
	must(t, err)
	root := tree{"etcd": string(program), "etc/passwd": "etcd:x:1234:1235::/:/none\n", "etc/etcd.yaml": "data-dir: /data/baked\n"}.write(t, t.TempDir())
	archive := filepath.Join(t.TempDir(), "image.tar")
	must(t, exec.Command("tar", "-cf", archive, "-C", root, "etcd", "etc").Run())
	docker(t, "import", "-c", `ENTRYPOINT ["/etcd"]`, archive, name)
	t.Cleanup(func() { docker(t, "rmi", name) })
	docker(t, "volume", "create", name)
	t.Cleanup(func() { docker(t, "volume", "rm", name) })
	create := func(t *testing.T, spec host.Spec, options string, flags ...string) host.Spec {
		docker(t, append(strings.Fields("create --network host --restart always --name "+name+" "+options+" "+name), flags...)...)
		t.Cleanup(func() { docker(t, "rm", "-fv", name) })
		spec.Kind, spec.Container = "docker", name
		return spec
	}

	t.Run("named volume over ssh", func(t *testing.T) {
		url, flags := single(t)
		roundTrip(t, create(t, overSSH(t), "-v "+name+":/data", append(flags, "--data-dir=/data")...), url)
		if left := docker(t, "ps", "-a", "--format", "{{.Names}} {{.State}}", "-f", "name="+name); left != name+" running" {
			t.Errorf("containers after Start: %s", left)
		}
	})
	t.Run("bind mounts and a user", func(t *testing.T) {
		url, flags := single(t)
		dir, ctx := t.TempDir(), t.Context()
		spec := create(t, host.Spec{}, "-u etcd -v "+dir+"/d:/data -v "+dir+"/w:/wal", append(flags, "--data-dir=/data", "--wal-dir=/wal")...)
		source := host.Spec{Kind: "process", Dir: t.TempDir(), PIDFile: filepath.Join(dir, "pid"), Command: append([]string{cluster.Peer(t, "3.7", "etcd")}, flags...)}
		from, x, local := newExecutor(t, source), newExecutor(t, spec), filepath.Join(dir, "copy")
		must(t, from.Start(ctx))
		defer func() { must(t, from.Stop(ctx)) }()
		exchange(t, url, "copied")
		must(t, from.Stop(ctx))
		must(t, openDir(t, source, from).Fetch(ctx, local))
		d := openDir(t, spec, x)
		must(t, d.Stage(ctx, "L", local))
		must(t, d.Activate(ctx, "L", examine(t, d)))
		must(t, x.Start(ctx))
		if got := exchange(t, url, "later"); got != "copied" {
			t.Fatalf("the member has %q", got)
		}
		must(t, d.FetchLive(ctx, local+"2"))
		for file, mode := range map[string]os.FileMode{"d": 0o700, "w": 0o700, "d/member/snap": 0o700, "d/member/snap/db": 0o600} {
			info, err := os.Stat(filepath.Join(dir, file))
			must(t, err)
			if owner := info.Sys().(*syscall.Stat_t); owner.Uid != 1234 || owner.Gid != 1235 || info.Mode().Perm() != mode {
				t.Errorf("%s: %d:%d %v", file, owner.Uid, owner.Gid, info.Mode())
			}
		}
	})
	t.Run("configuration file in the image", func(t *testing.T) {
		dir := t.TempDir()
		spec := create(t, host.Spec{}, "-v "+dir+":/data", "--config-file=/etc/etcd.yaml")
		if got := openDir(t, spec, newExecutor(t, spec)).Settings().DataDir; got != dir+"/baked" {
			t.Errorf("DataDir: %s", got)
		}
	})
	for _, options := range []string{"", "--tmpfs /data", "--mount type=volume,dst=/data,volume-opt=type=tmpfs,volume-opt=device=tmpfs"} {
		t.Run("unreachable", func(t *testing.T) {
			spec := create(t, host.Spec{}, options, "--data-dir=/data")
			if _, err := Open(t.Context(), spec, newExecutor(t, spec)); !errors.Is(err, ErrUnreachable) {
				t.Errorf("%q: %v", options, err)
			}
		})
	}
}
