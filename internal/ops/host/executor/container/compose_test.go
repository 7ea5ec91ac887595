package container

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// composeTool returns the command of the Compose that is installed.
func composeTool(t *testing.T) []string {
	t.Helper()
	if exec.Command("docker", "compose", "version").Run() == nil {
		return []string{"docker", "compose"}
	}
	if _, err := exec.LookPath("docker-compose"); err != nil {
		cluster.Missing(t, "no Compose: apt-get install docker-compose")
	}
	return []string{"docker-compose"}
}

// TestCompose moves a container of the real Compose to another image and back. The tool is killed
// after each of its changes, and Compose must never see two containers of the service.
func TestCompose(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	e := hosttest.NewEngine(t)
	program, dir := hosttest.Sleeper(t), t.TempDir()
	a, b := e.Image("a", program, "/etcd", `ENTRYPOINT ["/etcd"]`), e.Image("b", program, "/etcd", `ENTRYPOINT ["/etcd"]`, "LABEL of=b")
	name, file := e.Name+"-c", filepath.Join(dir, "compose.yaml")
	hosttest.WriteFile(t, file, strings.NewReplacer("IMAGE", a, "NAME", name, "DIR", dir).Replace(`
version: "2.4"
services:
  etcd:
    image: IMAGE
    container_name: NAME
    command: [--data-dir=/data]
    restart: unless-stopped
    volumes: ["DIR:/data"]
    networks: {default: {aliases: [member]}}
    healthcheck: {test: [CMD, /etcd, --version], interval: 1h}
`))
	command := append(composeTool(t), "-p", e.Name, "-f", file)
	compose := func(args ...string) { t.Helper(); hosttest.MustCommand(t, slices.Concat(command, args)...) }
	seen := func() (all []container.InspectResponse) {
		for _, c := range e.Names(name) {
			if c.Config.Labels["com.docker.compose.project"] != "" {
				all = append(all, c)
			}
		}
		return all
	}
	x, ctx := open(t, executor.Spec{Kind: "docker", Container: name}), t.Context()
	expect := func(image string) {
		t.Helper()
		all := seen()
		if len(all) != 1 || runningOf(e.Names(name)) != 1 {
			t.Fatalf("Compose sees %d containers, and %d run", len(all), runningOf(e.Names(name)))
		}
		c := all[0]
		if c.Name != "/"+name || c.Config.Image != image || !c.State.Running || hidden(c) || c.HostConfig.RestartPolicy.Name != "unless-stopped" ||
			hosttest.Inspect(t, x).DataDir != dir || !slices.Contains(c.NetworkSettings.Networks[e.Name+"_default"].Aliases, "member") {
			t.Fatalf("want a running %s: %+v, %+v", image, c.Config, c.HostConfig)
		}
	}
	compose("up", "-d")
	_, err := x.Stage(ctx, executor.Program{Image: b})
	must(t, err)
	must(t, x.Stop(ctx))
	for changes := 0; ; changes++ { // each time it is undone, and tried again with one change more
		err := tool(t, name, changes).Swap(ctx, executor.Program{Image: b})
		if n := len(seen()); n > 1 {
			t.Fatalf("killed after %d changes: Compose sees %d containers", changes, n)
		}
		if err == nil {
			break
		}
		if !strings.Contains(err.Error(), errKilled.Error()) {
			t.Fatal(err)
		}
		if tier.Runs(tier.Long) || changes == 2 {
			must(t, x.Swap(ctx, executor.Program{Image: a}))
			must(t, x.Start(ctx))
			expect(a)
			must(t, x.Stop(ctx))
		}
	}
	must(t, x.Start(ctx))
	compose("restart")
	expect(b)
	compose("up", "-d") // with the old file
	expect(b)
	for _, image := range []string{a, b, a} {
		must(t, hosttest.Move(ctx, x, executor.Program{Image: image}))
		expect(image)
	}
	compose("restart")
	expect(a)
	must(t, x.Finish(ctx))
	if left := e.Names(name); len(left) != 1 {
		t.Errorf("after Finish: %v", left)
	}
}

// TestComposeDataInLayer: a Swap that no Stage preceded must not remove the only copy of the data.
func TestComposeDataInLayer(t *testing.T) {
	t.Parallel()
	e := hosttest.NewEngine(t)
	program, wal := hosttest.Sleeper(t), filepath.Join(t.TempDir(), "0.wal")
	a, b := e.Image("a", program, "/etcd", `ENTRYPOINT ["/etcd"]`), e.Image("b", program, "/etcd", `ENTRYPOINT ["/etcd"]`, "LABEL of=b")
	member := e.Create("-l", container.Config{Image: a, Labels: map[string]string{"com.docker.compose.config-hash": "1"}}, container.HostConfig{}, nil)
	hosttest.WriteFile(t, wal, "data")
	hosttest.MustCommand(t, "docker", "cp", wal, member+":/0.wal")
	before := e.Names(member)[""].ID
	err := open(t, executor.Spec{Kind: "docker", Container: member}).Swap(t.Context(), executor.Program{Image: b})
	if after := e.Names(member)[""].ID; after != before || !strings.Contains(hosttest.ErrorText(err), "writable layer") {
		t.Errorf("%v; container %s is now %s", err, before, after)
	}
}

func TestLabelChanges(t *testing.T) {
	labels := map[string]string{"com.docker.compose.service": "etcd", "mine": "1"}
	want := []string{"com.docker.compose.service=", hiddenPrefix + "com.docker.compose.service=etcd"}
	if got := labelChanges(labels, hideCompose(labels)); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if got := labelChanges(labels, showCompose(hideCompose(labels))); got != nil {
		t.Errorf("there and back: %q", got)
	}
}

// TestDockerNeeds stages an image without a shell for containers that need one, or another file.
func TestDockerNeeds(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	e := hosttest.NewEngine(t)
	program, dir := hosttest.Sleeper(t), t.TempDir()
	a, b := e.Image("a", program, "/bin/etcd", `CMD ["etcd"]`), e.Image("b", program, "/bin/etcd", `CMD ["etcd"]`, "LABEL of=b")
	hosttest.WriteFile(t, filepath.Join(dir, "health"), "#!/bin/bash -e\n")
	health := func(test ...string) container.Config {
		return container.Config{Healthcheck: &container.HealthConfig{Test: test}}
	}
	for name, c := range map[string]struct {
		config container.Config
		want   string
	}{
		"cmd-shell": {health("CMD-SHELL", "etcdctl endpoint health"), `has no shell (/bin/sh), which the container's health check needs: use the exec form`},
		"curl":      {health("CMD", "curl", "localhost:2379/health"), "has no curl"},
		"script":    {health("CMD", "/data/health"), "has no shell (/bin/bash)"},
		"command":   {container.Config{Cmd: []string{"sh", "-ec", "exec etcd --data-dir /data"}}, "has no shell (sh), which the member's command needs: start etcd directly"},
		"baked-in":  {container.Config{Env: []string{"ETCD_CERT_FILE=/pki/server.crt"}}, "has no /pki/server.crt, which --cert-file needs"},
		"swarm":     {container.Config{Labels: map[string]string{"com.docker.swarm.task.id": "1"}}, "managed by Docker Swarm"},
		"fine":      {container.Config{Env: []string{"ETCD_CERT_FILE=/data/server.crt", "ETCD_KEY_FILE=/tmp"}}, ""},
	} {
		c.config.Image, c.config.Env = a, append(c.config.Env, "ETCD_DATA_DIR=/data")
		member := e.Create("-n-"+name, c.config, container.HostConfig{Binds: []string{dir + ":/data"}}, nil)
		_, err := open(t, executor.Spec{Kind: "docker", Container: member}).Stage(t.Context(), executor.Program{Image: b})
		if (err == nil) != (c.want == "") || !strings.Contains(hosttest.ErrorText(err), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
		if left := e.Names(member); len(left) != 1 {
			t.Errorf("%s: left behind: %v", name, left)
		}
	}
}
