package container

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

// TestDockerRealMember swaps a real member there and back with its data on a bind mount,
// ours under its own name.
func TestDockerRealMember(t *testing.T) {
	e := hosttest.NewEngine(t)
	etcd := e.Image("etcd", cluster.Peer(t, "3.7", "etcd"), "/usr/local/bin/etcd", `ENTRYPOINT ["/usr/local/bin/etcd"]`, "ENV FROM=old")
	ours := e.Image("ours", cluster.Theseus(t).Path, "/theseus", `ENTRYPOINT ["/theseus"]`, "ENV FROM=new", "USER 1234")
	dir := t.TempDir()
	url, peer := hosttest.FreeURL(t), hosttest.FreeURL(t)
	name := e.Create("-m", container.Config{Image: etcd, User: "", Env: []string{"ETCD_LOG_LEVEL=info"}, Cmd: []string{"--name=m",
		"--data-dir", "/data/m", "--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peer,
		"--initial-advertise-peer-urls", peer, "--initial-cluster", "m=" + peer}},
		container.HostConfig{NetworkMode: "host", Binds: []string{dir + ":/data"}, RestartPolicy: container.RestartPolicy{Name: "unless-stopped"}}, nil)
	x := open(t, executor.Spec{Kind: "docker", Container: name})
	ctx := t.Context()
	t.Cleanup(func() { _ = x.Stop(context.Background()) })
	must(t, x.Start(ctx))
	hosttest.PutNth(t, url, 0)
	programs := []executor.Program{{Image: ours}, {Image: etcd}}
	hosttest.Conform(t, hosttest.Subject{Executor: x, Programs: programs, Moved: func(n int, st executor.State) {
		if st.Args[0] != "--name=m" || st.DataDir != filepath.Join(dir, "m") || st.Free == 0 {
			t.Fatalf("State: %+v", st)
		}
		if st.Env["FROM"] != []string{"new", "old"}[n] || st.Env["ETCD_LOG_LEVEL"] != "info" {
			t.Fatalf("the environment of %s: %v", st.Program, st.Env)
		}
		hosttest.PutNth(t, url, n+1)
	}})
	if left := e.Names(name); len(left) != 1 || left[""].HostConfig.RestartPolicy.Name != "unless-stopped" {
		t.Fatalf("after Finish: %v", left)
	}
}

// tool is an executor that is killed after some requests that change something.
func tool(t *testing.T, name string, requests int) executor.Executor {
	var mu sync.Mutex // Stop sends its signal and waits for the exit at the same time
	x, err := dockerWith(executor.Spec{Container: name}, client.WithHTTPRequestHook(func(r *http.Request) error {
		mu.Lock()
		defer mu.Unlock()
		if requests <= 0 {
			return errKilled
		}
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			requests--
		}
		return nil
	}))
	must(t, err)
	t.Cleanup(func() { must(t, x.Close()) })
	return x
}

var errKilled = errors.New("killed")

// TestDockerKilledAnywhere kills the tool before its first, second, third… change in the
// engine, and lets another one do the same step again.
func TestDockerKilledAnywhere(t *testing.T) {
	tier.Need(t, tier.Long)
	e := hosttest.NewEngine(t)
	program := hosttest.Sleeper(t)
	a := e.Image("a", program, "/etcd", `CMD ["/etcd"]`)
	b := e.Image("b", program, "/etcd", `CMD ["/etcd"]`, "LABEL of=b")
	must2 := func(r client.NetworkCreateResult, err error) { t.Helper(); must(t, err) }
	must2(e.API.NetworkCreate(t.Context(), e.Name+"-n1", client.NetworkCreateOptions{}))
	must2(e.API.NetworkCreate(t.Context(), e.Name+"-n2", client.NetworkCreateOptions{}))
	name := e.Create("-k", container.Config{Image: a, Cmd: []string{"/etcd", "--data-dir", "/data"}},
		container.HostConfig{NetworkMode: container.NetworkMode(e.Name + "-n1"), Binds: []string{t.TempDir() + ":/data"}, RestartPolicy: container.RestartPolicy{Name: "on-failure", MaximumRetryCount: 3}}, nil)
	_, err := e.API.NetworkConnect(t.Context(), e.Name+"-n2", client.NetworkConnectOptions{Container: name, EndpointConfig: &network.EndpointSettings{Aliases: []string{"alias"}}})
	must(t, err)
	first := e.Names(name)[""].ID
	sure := open(t, executor.Spec{Kind: "docker", Container: name})
	must(t, sure.Start(t.Context()))
	steps := []struct {
		what string
		do   func(executor.Executor) error
	}{
		{"stop", func(x executor.Executor) error { return x.Stop(t.Context()) }},
		{"swap", func(x executor.Executor) error { return x.Swap(t.Context(), executor.Program{Image: b}) }},
		{"start", func(x executor.Executor) error { return x.Start(t.Context()) }},
		{"stop again", func(x executor.Executor) error { return x.Stop(t.Context()) }},
		{"swap back", func(x executor.Executor) error { return x.Swap(t.Context(), executor.Program{Image: a}) }},
		{"start again", func(x executor.Executor) error { return x.Start(t.Context()) }},
		{"finish", func(x executor.Executor) error { return x.Finish(t.Context()) }},
	}
	for _, s := range steps {
		kills := 0
		for ; ; kills++ {
			err := s.do(tool(t, name, kills))
			hosttest.Inspect(t, sure) // the member is always there
			if running := runningOf(e.Names(name)); running > 1 {
				t.Fatalf("%s, killed before change %d: %d containers run", s.what, kills, running)
			}
			if err == nil {
				break
			}
			if !errors.Is(err, errKilled) && !strings.Contains(err.Error(), "killed") {
				t.Fatalf("%s, killed before change %d: %v", s.what, kills, err)
			}
		}
		t.Logf("%s: killed %d times", s.what, kills)
		must(t, s.do(sure))
		got := e.Names(name)
		if live := got[""]; live.ID == "" || len(live.NetworkSettings.Networks) != 2 || len(live.NetworkSettings.Networks[e.Name+"-n2"].Aliases) == 0 {
			t.Fatalf("after %s: %v, networks %v", s.what, got, got[""].NetworkSettings)
		}
		if strings.HasPrefix(s.what, "start") && (got[""].HostConfig.RestartPolicy != container.RestartPolicy{Name: "on-failure", MaximumRetryCount: 3}) {
			t.Fatalf("after %s: restart policy %v", s.what, got[""].HostConfig.RestartPolicy)
		}
		for suffix, c := range got {
			if suffix != "" && !c.HostConfig.RestartPolicy.IsNone() {
				t.Fatalf("after %s: the engine may restart %s", s.what, suffix)
			}
		}
	}
	if got := e.Names(name); len(got) != 1 || got[""].ID != first {
		t.Fatalf("at the end: %d containers, the member's %s, want the first %s alone", len(got), got[""].ID, first)
	}
}

func runningOf(all map[string]container.InspectResponse) (n int) {
	for _, c := range all {
		if c.State.Running {
			n++
		}
	}
	return n
}

// TestDockerGivesUpInTheMiddle turns round after every change of a Swap: a Swap to what
// was there before leads back to the very container, whatever was made ready.
func TestDockerGivesUpInTheMiddle(t *testing.T) {
	tier.Need(t, tier.Long)
	e := hosttest.NewEngine(t)
	program := hosttest.Sleeper(t)
	a, b := e.Image("a", program, "/etcd", `CMD ["/etcd"]`), e.Image("b", program, "/etcd", `CMD ["/etcd"]`, "LABEL of=b")
	name := e.Create("-g", container.Config{Image: a, Cmd: []string{"/etcd", "--data-dir", "/data"}}, container.HostConfig{Binds: []string{t.TempDir() + ":/data"}}, nil)
	first := e.Names(name)[""].ID
	sure := open(t, executor.Spec{Kind: "docker", Container: name})
	for round := range 2 { // the second time a kept container takes part
		for kills := 0; ; kills++ {
			err := tool(t, name, kills).Swap(t.Context(), executor.Program{Image: b})
			must(t, sure.Swap(t.Context(), executor.Program{Image: a}))
			got := e.Names(name)
			if got[""].ID != first || got["-theseus-next"].ID != "" {
				t.Fatalf("round %d, turned round after %d changes: %v", round, kills, got)
			}
			if err == nil {
				break
			}
		}
		must(t, sure.Swap(t.Context(), executor.Program{Image: b}))
		must(t, sure.Start(t.Context()))
		must(t, sure.Stop(t.Context()))
		must(t, sure.Swap(t.Context(), executor.Program{Image: a}))
	}
}

// TestDockerCarriesEverythingOver makes a container with many settings again, and
// compares what the engine says of the two.
func TestDockerCarriesEverythingOver(t *testing.T) {
	tier.Need(t, tier.Long)
	e := hosttest.NewEngine(t)
	program := hosttest.Sleeper(t)
	a := e.Image("a", program, "/bin/etcd", `CMD ["/bin/etcd"]`, "ENV IMAGE=a", "LABEL image=a", "EXPOSE 1", "VOLUME /extra")
	b := e.Image("b", program, "/bin/etcd", `ENTRYPOINT ["/bin/wrong"]`, "ENV IMAGE=b", "LABEL image=b", "EXPOSE 2", "WORKDIR /elsewhere")
	subnet := fmt.Sprintf("10.213.%d.0/24", os.Getpid()%250)
	_, err := e.API.NetworkCreate(t.Context(), e.Name+"-n", client.NetworkCreateOptions{IPAM: ipam(t, subnet)})
	must(t, err)
	stop, pids := 77, int64(99)
	conf := container.Config{Image: a, Cmd: []string{"etcd", "--data-dir=data", "--name", "x"}, Env: []string{"MINE=1"}, User: "0:0", WorkingDir: "/srv",
		Labels: map[string]string{"mine": "1"}, Hostname: "member-x", StopTimeout: &stop, StopSignal: "SIGINT",
		Healthcheck: &container.HealthConfig{Test: []string{"CMD", "/bin/etcd", "--version"}, Interval: time.Hour}}
	host := container.HostConfig{NetworkMode: container.NetworkMode(e.Name + "-n"), Binds: []string{t.TempDir() + ":/srv/data:rw"},
		Mounts: []mount.Mount{{Type: mount.TypeTmpfs, Target: "/scratch"}}, Tmpfs: map[string]string{"/scratch2": "size=1m"},
		CapDrop: []string{"NET_RAW"}, CapAdd: []string{"SYS_NICE"}, ExtraHosts: []string{"peer:10.9.8.7"}, ShmSize: 1 << 20, OomScoreAdj: 5,
		RestartPolicy: container.RestartPolicy{Name: "no"}, SecurityOpt: []string{"no-new-privileges"}, GroupAdd: []string{"12"}, LogConfig: container.LogConfig{Type: "json-file", Config: map[string]string{"max-size": "1m"}},
		Resources: container.Resources{CPUShares: 500, PidsLimit: &pids, Ulimits: []*container.Ulimit{{Name: "nofile", Soft: 4000, Hard: 5000}}}}
	name := e.Create("-e", conf, host, endpointAt(t, e.Name+"-n", strings.Replace(subnet, ".0/24", ".77", 1)))
	x := open(t, executor.Spec{Kind: "docker", Container: name})
	must(t, x.Start(t.Context())) // the engine adds to a container when it starts
	must(t, x.Stop(t.Context()))
	before := e.Names(name)[""]
	must(t, x.Swap(t.Context(), executor.Program{Image: b}))
	must(t, x.Start(t.Context()))
	must(t, x.Stop(t.Context()))
	after := e.Names(name)[""]
	compareCarried(t, before, after, map[string]string{"Image": b, ofLabel: name})
}

// TestDockerRefusals are the containers that cannot be moved without losing something,
// and the programs that could not be started.
func TestDockerRefusals(t *testing.T) {
	tier.Need(t, tier.Long)
	e := hosttest.NewEngine(t)
	program := hosttest.Sleeper(t)
	a, b := e.Image("a", program, "/etcd", `CMD ["/etcd"]`), e.Image("b", program, "/etcd", `CMD ["/etcd"]`, "LABEL of=b")
	elsewhere := e.Image("elsewhere", program, "/other", `CMD ["/other"]`)
	dir := t.TempDir()
	for _, c := range []struct {
		name string
		cmd  []string
		host container.HostConfig
		vols map[string]struct{}
		to   string
		want string
	}{
		{"layer", []string{"/etcd", "--data-dir=/data"}, container.HostConfig{}, nil, b, "has its data directory /data on no mount"},
		{"default", []string{"/etcd", "--name", "s1"}, container.HostConfig{Binds: []string{dir + ":/data"}}, nil, b, "has its data directory /s1.etcd on no mount"},
		{"tmpfs", []string{"/etcd", "--data-dir=/data/x"}, container.HostConfig{Tmpfs: map[string]string{"/data": ""}}, nil, b, "on a tmpfs, which is lost when it stops"},
		{"anonymous", []string{"/etcd", "--data-dir=/data"}, container.HostConfig{}, map[string]struct{}{"/data": {}}, b, "on an anonymous volume"},
		{"unknown", []string{"/etcd", "--config-file=/c"}, container.HostConfig{}, map[string]struct{}{"/data": {}}, b, "its flags do not show whether the data is there"},
		{"rm", []string{"/etcd", "--data-dir=/data"}, container.HostConfig{Binds: []string{dir + ":/data"}, AutoRemove: true}, nil, b, "was started with --rm"},
		{"missing", []string{"/etcd", "--data-dir=/data"}, container.HostConfig{Binds: []string{dir + ":/data"}}, nil, e.Name + ":none", "is not in the engine: run docker pull"},
		{"elsewhere", []string{"/etcd", "--data-dir=/data"}, container.HostConfig{Binds: []string{dir + ":/data"}}, nil, elsewhere, "needs that program in the image"},
	} {
		t.Run(c.name, func(t *testing.T) {
			name := e.Create("-r-"+c.name, container.Config{Image: a, Cmd: c.cmd, Volumes: c.vols}, c.host, nil)
			x := open(t, executor.Spec{Kind: "docker", Container: name})
			if _, err := x.Stage(t.Context(), executor.Program{Image: c.to}); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("Stage: %v, want %q", err, c.want)
			}
			if err := x.Swap(t.Context(), executor.Program{Image: c.to}); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("Swap: %v, want %q", err, c.want)
			}
			if got := e.Names(name); len(got) != 1 {
				t.Errorf("left behind: %v", got)
			}
		})
	}
	deaf := e.Create("-deaf", container.Config{Image: a, Cmd: []string{"/etcd", "--data-dir=/data", "--deaf"}}, container.HostConfig{Binds: []string{dir + ":/data"}}, nil)
	x := open(t, executor.Spec{Kind: "docker", Container: deaf})
	must(t, x.Start(t.Context()))
	hosttest.WaitFor(t, "the member's first line", func() bool { l, _ := x.Logs(t.Context(), 5); return len(l) == 1 && l[0] == "ready" })
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := x.Stop(short); !errors.Is(err, executor.ErrStillRunning) {
		t.Errorf("Stop of a member that does not end: %v", err)
	}
	if err := x.Swap(t.Context(), executor.Program{Image: b}); !errors.Is(err, executor.ErrStillRunning) {
		t.Errorf("Swap of a running member: %v", err)
	}
	if st := hosttest.Inspect(t, x); !st.Running {
		t.Errorf("the member was killed: %+v", st)
	}
	crash := open(t, executor.Spec{Kind: "docker", Container: e.Create("-crash", container.Config{Image: a, Cmd: []string{"/etcd", "--crash"}}, container.HostConfig{}, nil)})
	if err := crash.Start(t.Context()); err == nil {
		hosttest.WaitFor(t, "its end", func() bool { return !hosttest.Inspect(t, crash).Running })
	}
	if _, err := open(t, executor.Spec{Kind: "docker", Container: e.Name + "-none"}).Inspect(t.Context()); err == nil || !strings.Contains(err.Error(), "does not exist") {
		t.Errorf("Inspect of nothing: %v", err)
	}
}

// TestDockerCrashLoop stops a member that its engine starts again and again.
func TestDockerCrashLoop(t *testing.T) {
	e := hosttest.NewEngine(t)
	a := e.Image("a", hosttest.Sleeper(t), "/etcd", `CMD ["/etcd"]`)
	name := e.Create("-l", container.Config{Image: a, Cmd: []string{"/etcd", "--crash"}}, container.HostConfig{RestartPolicy: container.RestartPolicy{Name: "always"}}, nil)
	_, err := e.API.ContainerStart(t.Context(), name, client.ContainerStartOptions{})
	must(t, err)
	hosttest.WaitFor(t, "some restarts", func() bool { return e.Names(name)[""].RestartCount > 2 })
	x := open(t, executor.Spec{Kind: "docker", Container: name})
	must(t, x.Stop(t.Context()))
	got := e.Names(name)[""]
	if got.State.Running || got.State.Restarting || !got.HostConfig.RestartPolicy.IsNone() {
		t.Fatalf("after Stop: %+v, %+v", got.State, got.HostConfig.RestartPolicy)
	}
	must(t, x.Stop(t.Context()))
	if again := e.Names(name)[""]; again.State.StartedAt != got.State.StartedAt {
		t.Fatalf("it was started at %s, after Stop at %s", again.State.StartedAt, got.State.FinishedAt)
	}
}

// TestDockerMovedTag gives the name of the member's image to another one: the member then
// goes by the image's ID, so that the way back is not to what the name means today.
func TestDockerMovedTag(t *testing.T) {
	e := hosttest.NewEngine(t)
	program := hosttest.Sleeper(t)
	ref := e.Image("a", program, "/etcd", `CMD ["/etcd"]`)
	name := e.Create("-t", container.Config{Image: ref, Cmd: []string{"/etcd", "--data-dir=/data"}}, container.HostConfig{Binds: []string{t.TempDir() + ":/data"}}, nil)
	first := e.Names(name)[""]
	e.Image("a", program, "/etcd", `CMD ["/etcd"]`, "LABEL of=b")
	x := open(t, executor.Spec{Kind: "docker", Container: name})
	was := hosttest.Inspect(t, x).Program
	if was.Image != first.Image {
		t.Fatalf("Program %s, want the image's ID %s", was, first.Image)
	}
	kept, err := x.(executor.Keeper).Keep(t.Context(), executor.State{}, "")
	must(t, err)
	same, err := x.(executor.Keeper).Unchanged(t.Context(), executor.Program{Image: ref}, kept)
	if kept != was || same || err != nil {
		t.Fatalf("kept %s, want %s; the tag is unchanged: %t, %v", kept, was, same, err)
	}
	must(t, x.Swap(t.Context(), executor.Program{Image: ref}))
	if st := hosttest.Inspect(t, x); st.Program.Image != ref || e.Names(name)[""].Image == first.Image {
		t.Fatalf("after Swap to what the name means now: %+v", st)
	}
	must(t, x.Swap(t.Context(), was))
	if got := e.Names(name)[""]; got.ID != first.ID {
		t.Fatalf("after the way back: container %s, want %s", got.ID, first.ID)
	}
}

// TestDockerStopsAtOnce asks a member to end that does not get the first signal, as a
// process 1 that does not listen to signals yet.
func TestDockerStopsAtOnce(t *testing.T) {
	e := hosttest.NewEngine(t)
	a := e.Image("a", hosttest.Sleeper(t), "/etcd", `CMD ["/etcd"]`)
	x := open(t, executor.Spec{Kind: "docker", Container: e.Create("-o", container.Config{Image: a, Cmd: []string{"/etcd", "--late"}}, container.HostConfig{}, nil)})
	must(t, x.Start(t.Context()))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, x.Stop(ctx))
}

// TestDockerOverSSH moves a container through an sshd, and breaks the connection between
// two steps.
func TestDockerOverSSH(t *testing.T) {
	tier.Need(t, tier.Long)
	e := hosttest.NewEngine(t)
	if !strings.HasPrefix(e.API.DaemonHost(), "unix://") {
		cluster.Missing(t, "the engine of this machine has no socket to reach through sshd")
	}
	program := hosttest.Sleeper(t)
	a, b := e.Image("a", program, "/etcd", `CMD ["/etcd"]`), e.Image("b", program, "/etcd", `CMD ["/etcd"]`, "LABEL of=b")
	dir := t.TempDir()
	name := e.Create("-s", container.Config{Image: a, Cmd: []string{"/etcd", "--data-dir=/data"}}, container.HostConfig{Binds: []string{dir + ":/data"}}, nil)
	sshd := sshd.Start(t)
	x := open(t, executor.Spec{Kind: "docker", Container: name, SSH: sshd.Target, SSHKey: filepath.Join(sshd.Dir, "id"), Socket: strings.TrimPrefix(e.API.DaemonHost(), "unix://")}).(*docker)
	for _, p := range []executor.Program{{Image: b}, {Image: a}} {
		must(t, x.Start(t.Context()))
		must(t, x.host.Close())
		_, err := x.Stage(t.Context(), p)
		must(t, err)
		must(t, x.Stop(t.Context()))
		must(t, x.Swap(t.Context(), p))
		if st := hosttest.Inspect(t, x); st.Program != p || st.DataDir != dir || st.Free == 0 {
			t.Fatalf("State: %+v", st)
		}
	}
	must(t, x.Finish(t.Context()))
}
