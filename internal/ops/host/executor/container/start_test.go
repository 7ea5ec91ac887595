package container

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// The operator re-creates the member's container with another flag after the swap.
func TestDockerKeepsEdits(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	e, ctx := hosttest.NewEngine(t), t.Context()
	etcd := executor.Program{Image: e.Image("etcd", cluster.Peer(t, "3.7", "etcd"), "/etcd", `ENTRYPOINT ["/etcd"]`)}
	ours := executor.Program{Image: e.Image("ours", cluster.Theseus(t).Path, "/theseus", `ENTRYPOINT ["/theseus"]`)}
	host := container.HostConfig{NetworkMode: "none", Binds: []string{t.TempDir() + ":/data"}}
	name := e.Create("-m", container.Config{Image: etcd.Image, Cmd: []string{"--data-dir=/data/m"}}, host, nil)
	x := open(t, executor.Spec{Kind: "docker", Container: name})
	recreate := func(flag string) {
		_, err := e.API.ContainerRemove(ctx, name, client.ContainerRemoveOptions{})
		must(t, err)
		e.Create("-m", container.Config{Image: ours.Image, Cmd: []string{"serve", "--data-dir=/data/m", flag}}, host, nil)
	}
	must(t, x.CheckStart(ctx, ours))
	hosttest.Refused(t, x.CheckStart(ctx, executor.Program{Image: e.Name + ":none"}), executor.ProgramMissing, "docker pull")
	must(t, x.Swap(ctx, ours))

	recreate("--audit-log=/data/audit.log")
	must(t, x.CheckStart(ctx, executor.Program{}))
	hosttest.Refused(t, x.CheckStart(ctx, etcd), executor.SettingRejected, "--audit-log")
	must(t, x.Swap(ctx, etcd))
	hosttest.StartFails(t, x, "not defined: -audit-log")

	recreate("--max-wals=7")
	for _, p := range []executor.Program{etcd, ours} {
		must(t, x.Swap(ctx, p))
		if st := hosttest.Inspect(t, x); st.Program != p || !slices.Equal(st.Args, []string{"--data-dir=/data/m", "--max-wals=7"}) {
			t.Fatalf("the edit is lost: %+v", st)
		}
	}
	_, err := e.API.ContainerUpdate(ctx, name, client.ContainerUpdateOptions{Resources: &container.Resources{CPUShares: 77}})
	must(t, err)
	must(t, x.Swap(ctx, etcd))
	must(t, x.Finish(ctx))
	if left := e.Names(name); len(left) != 1 || left[""].HostConfig.CPUShares != 77 {
		t.Errorf("after an update and Finish: %v", left)
	}
}

func TestDockerAllowsPodmanComposeWithoutAUnit(t *testing.T) {
	t.Parallel()
	e := hosttest.NewEngine(t)
	image := e.Image("a", hosttest.Sleeper(t), "/etcd", `CMD ["/etcd"]`)
	labels := map[string]string{podmanUnit: composeUnit + e.Name + ".service"}
	name := e.Create("-p", container.Config{Image: image, Labels: labels}, container.HostConfig{NetworkMode: "none"}, nil)
	x := open(t, executor.Spec{Kind: "docker", Container: name})
	must(t, x.Stop(t.Context()))
	x.(*docker).host.Local = func(_ context.Context, _ []string, _ io.Reader, out, _ io.Writer) (int, error) {
		_, err := io.WriteString(out, "inactive\nactive\n")
		return 0, err
	}
	if err := x.Stop(t.Context()); !strings.Contains(hosttest.ErrorText(err), "is run by "+labels[podmanUnit]) {
		t.Errorf("Stop while the unit is active: %v", err)
	}
}

func TestPodmanLoses(t *testing.T) {
	for inspect, want := range map[string]string{
		`{"MountLabel": "c1,c2", "Config": {"CreateCommand": ["podman", "run", "-v", "/d:/d:z", "-e", "TZ=Z"]}}`: "",
		`{"MountLabel": "c1,c2", "Config": {"CreateCommand": ["podman", "run", "-v", "/d:/d:rw,Z"]}}`:            "a volume with :Z",
		`{"Config": {"CreateCommand": ["podman", "run", "-v", "/d:/d:Z"]}}`:                                      "",
		`{"Config": {"CreateCommand": ["podman", "run", "--secret=key,type=env"]}}`:                              "secrets",
		`{"Config": {"Secrets": [{"Name": "key"}]}}`:                                                             "secrets",
		`{"HostConfig": {"IDMappings": {"UidMap": ["0:100000:5000"]}}}`:                                          "user ID mappings",
	} {
		var p podmanContainer
		must(t, json.Unmarshal([]byte(inspect), &p))
		if got := p.lost(); got != want {
			t.Errorf("%s: %q, want %q", inspect, got, want)
		}
	}
}
