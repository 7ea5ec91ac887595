package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/podimage"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const supervisorConfig = `[supervisord]
nodaemon=true
childlogdir=%(here)s
[unix_http_server]
file=%(here)s/s
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
[supervisorctl]
serverurl=unix://%(here)s/s
[program:kv]
autorestart=true
startsecs=0
command=`

// supervise runs command under a real supervisord in dir, and returns the executor of its member.
func supervise(t *testing.T, dir, command string) *manual {
	short.SkipExternal(t)
	if _, err := exec.LookPath("supervisord"); err != nil {
		cluster.Missing(t, "this test needs supervisord")
	}
	config := filepath.Join(dir, "site.conf")
	hosttest.WriteFile(t, config, supervisorConfig+command+"\n")
	supervisord := exec.Command("supervisord", "-c", config)
	supervisord.Dir = dir
	must(t, supervisord.Start())
	opened, err := New(executor.Spec{DataDir: filepath.Join(dir, "data")})
	must(t, err)
	x := opened.(*manual)
	t.Cleanup(func() {
		must(t, supervisord.Process.Signal(syscall.SIGTERM))
		must(t, supervisord.Wait())
		if st, _ := x.Inspect(context.Background()); st.Running { // a script without exec leaves it behind
			must(t, syscall.Kill(st.PID, syscall.SIGKILL))
		}
		must(t, x.Close())
	})
	return x
}

func TestSupervisord(t *testing.T) {
	tier.Need(t, tier.Long)
	etcd := executor.Program{Binary: cluster.Peer(t, "3.7", "etcd")}
	ours := executor.Program{Binary: cluster.Theseus(t).Path}
	for _, way := range []string{"command", "script"} {
		t.Run(way, func(t *testing.T) {
			if way == "command" {
				tier.Need(t, tier.Long)
			}
			dir := t.TempDir()
			client := hosttest.FreeURL(t)
			command := fmt.Sprintf("%s --data-dir data --listen-client-urls %s --advertise-client-urls %[2]s "+
				"--listen-peer-urls %s", etcd, client, hosttest.FreeURL(t))
			if way == "script" {
				hosttest.WriteFile(t, filepath.Join(dir, "start.sh"), command+"\n")
				command = "sh start.sh"
			}
			x := supervise(t, dir, command)
			hosttest.PutNth(t, client, 0)
			st := hosttest.Inspect(t, x)
			if got, err := DataDirOf(t.Context(), x.host, strconv.Itoa(st.PID)); err != nil || got != st.DataDir {
				t.Errorf("DataDirOf: %q, %v", got, err)
			}
			hosttest.Conform(t, hosttest.Subject{
				Executor: x, Programs: []executor.Program{ours, etcd},
				Operate: func(instructions []string) {
					out, err := hosttest.Command(t, time.Minute, "sh", "-c", hosttest.Obey(strings.Join(instructions, "\n")))
					t.Log(instructions, out)
					must(t, err)
				},
				Moved: func(n int, st executor.State) {
					hosttest.PutNth(t, client, n+1)
					found, err := Search(t.Context(), x.host, st)
					if err != nil || slices.ContainsFunc(found.Starts, func(s Start) bool { return s.Other }) {
						t.Errorf("lines with another program: %v, %v", found.Starts, err)
					}
				},
			})
		})
	}
}

func TestAReaderOfTheDatabaseIsNoMember(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "etcd")
	db := filepath.Join(dir, "member", "snap", "db")
	must(t, os.MkdirAll(filepath.Dir(db), 0o700))
	file, err := os.Create(db)
	must(t, err)
	defer file.Close()
	reader := exec.CommandContext(t.Context(), "tail", "-f", db)
	reader.Stdin = file
	must(t, reader.Start())
	t.Cleanup(func() { _ = reader.Wait() })
	x, err := New(executor.Spec{DataDir: dir})
	must(t, err)
	if st := hosttest.Inspect(t, x); st.Running {
		t.Errorf("state: %+v", st)
	}
}

func TestTranslate(t *testing.T) {
	inner := parseMounts(`1 0 0:50 / / rw - overlay
2 1 8:2 /my\040kv /var/lib/etcd rw - ext4
3 1 0:60 / /tmp rw - tmpfs
`)
	outer := parseMounts(`1 0 8:1 / / rw - ext4
2 1 8:2 /my /other rw - ext4
3 1 8:2 / /srv rw - ext4
4 1 0:50 / /var/lib/docker/merged rw - overlay
`)
	for name, want := range map[string]string{
		"/var/lib/etcd": "/srv/my kv", "/var/lib/etcd/a": "/srv/my kv/a", "/var/lib/etcd2": "", "/tmp/a": "",
	} {
		if got, _ := translate(name, inner, outer); got != want {
			t.Errorf("%s is at %q, want %q", name, got, want)
		}
	}
}

func TestRKE2NeedsThePin(t *testing.T) {
	for release, certain := range map[string]bool{
		"": true, "v1.31.14+rke2r3": true, "v1.33.7+rke2r1": true, "v1.34.2+rke2r5": true,
		"v1.33.7+rke2r3": false, "v1.33.10+rke2r1": false, "v1.36.0+rke2r1": false,
	} {
		if need := rke2Need("rke2 version " + release); need.Certain != certain || need.Why == "" {
			t.Errorf("%q: %+v", release, need)
		}
	}
}

func TestRKE2InstructionsAreReversible(t *testing.T) {
	image := podimage.Dotted(podimage.Name("0123456789ab"))
	c := change{spec: executor.Spec{Manifest: "/rke2/agent/pod-manifests/etcd.yaml"}, to: executor.Program{Image: image}}
	forward := strings.Join(c.instructions(), "\n")
	c.to.Image = "index.docker.io/rancher/hardened-etcd:v3.5.21-k3s1"
	back := c.instructions()[0]
	for _, file := range []string{"/rke2/agent/images/theseus.tar", "config.yaml.d/zz-etcd-image.yaml"} {
		if !strings.Contains(forward, file) || !strings.Contains(back, file) {
			t.Errorf("%s is not both written and removed:\n%s\n%s", file, forward, back)
		}
	}
	if registry, _, _ := strings.Cut(image, "/"); !strings.Contains(registry, ".") {
		t.Errorf("RKE2 would look for %s on Docker Hub", image)
	}
}
