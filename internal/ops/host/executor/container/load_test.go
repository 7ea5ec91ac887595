package container

import (
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// anotherSleeper returns a program that differs from hosttest.Sleeper by a suffix.
func anotherSleeper(t *testing.T, sleeper, suffix string) string {
	raw, err := os.ReadFile(sleeper)
	must(t, err)
	file := filepath.Join(t.TempDir(), "program")
	hosttest.WriteFile(t, file, string(raw)+suffix)
	return file
}

// The container is given by its ID, which must outlast the swap.
func TestLoadProgramKeepsTheRestOfTheImage(t *testing.T) {
	e := hosttest.NewEngine(t)
	ctx := t.Context()
	sleeper := hosttest.Sleeper(t)
	base := e.Image("a", sleeper, "/opt/bin/etcd", `ENTRYPOINT ["etcd"]`, "ENV PATH=/bin:/opt/bin", "USER 1001")
	name := e.Create("-l", container.Config{Image: base, Cmd: []string{"--data-dir", "/data"}},
		container.HostConfig{NetworkMode: "none", Binds: []string{t.TempDir() + ":/data"}}, nil)
	spec := executor.Spec{Kind: "docker", Container: short(e.Names(name)[""].ID)}
	x := open(t, spec).(*docker)
	ref := e.Name + ":derived"
	must(t, x.LoadProgram(ctx, anotherSleeper(t, sleeper, "second"), ref))
	derived, err := x.image(ctx, ref)
	must(t, err)
	e.Images = slices.Insert(e.Images, 0, derived.ID)
	old, err := x.image(ctx, base)
	must(t, err)
	got := imageConfig(derived)
	if len(got.Labels) == 0 {
		got.Labels = imageConfig(old).Labels
	}
	if !reflect.DeepEqual(got, imageConfig(old)) {
		t.Errorf("the image has %+v, want %+v", got, imageConfig(old))
	}
	must(t, x.LoadProgram(ctx, "/not/read/again", ref))
	must(t, x.Swap(ctx, executor.Program{Image: ref}))
	must(t, x.Finish(ctx))

	left := e.Names(name)
	if image := hosttest.Inspect(t, open(t, spec)).Program.Image; image != ref || len(left) != 1 {
		t.Errorf("the ID leads to %s, among %d containers", image, len(left))
	}
	program, err := ReadFile(ctx, spec, left[""].ID, "/opt/bin/etcd")
	if err != nil || !strings.HasSuffix(string(program), "second") {
		t.Errorf("the container lacks the new program: %v", err)
	}
}

func TestLoadProgramUsesAnEarlierImageForItsShell(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	e := hosttest.NewEngine(t)
	ctx := t.Context()
	sleeper := hosttest.Sleeper(t)
	earlier := e.WithShell("earlier", sleeper)
	bare := e.Image("bare", sleeper, "/bin/etcd", `CMD ["etcd"]`)
	name := e.Create("-s", container.Config{Image: bare, Cmd: []string{"sh", "-ec", "exec etcd --data-dir /data"}},
		container.HostConfig{NetworkMode: "none", Binds: []string{t.TempDir() + ":/data"}}, nil)
	x := open(t, executor.Spec{Kind: "docker", Container: name}).(*docker)
	ref := e.Name + ":derived"
	must(t, x.LoadProgram(ctx, anotherSleeper(t, sleeper, "second"), ref))
	derived, err := x.image(ctx, ref)
	must(t, err)
	e.Images = slices.Insert(e.Images, 0, derived.ID)
	base, err := x.image(ctx, earlier)
	must(t, err)
	if !related(derived, base) {
		t.Errorf("%s was not made from %s", ref, earlier)
	}
	_, err = x.Stage(ctx, executor.Program{Image: ref})
	must(t, err)
}

func TestPublishedPrefersIPv4(t *testing.T) {
	got := published(network.PortMap{
		network.MustParsePort("2379/tcp"): {{HostIP: netip.IPv6Unspecified(), HostPort: "1"}, {HostPort: "12379"}},
		network.MustParsePort("2380/tcp"): nil,
		network.MustParsePort("53/udp"):   {{HostPort: "53"}},
	})
	if len(got) != 1 || got[2379].String() != "0.0.0.0:12379" {
		t.Errorf("got %v", got)
	}
}

func TestMissingSocketIsNamed(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "engine.sock")
	_, err := open(t, executor.Spec{Kind: "docker", Container: "kv", Socket: socket}).Inspect(t.Context())
	if !strings.Contains(hosttest.ErrorText(err), socket+": it does not exist: start the engine") {
		t.Errorf("got %v", err)
	}
}

func TestRandomPortsAreNoRoutes(t *testing.T) {
	port := network.MustParsePort("2379/tcp")
	at := func(number string) network.PortMap { return network.PortMap{port: {{HostPort: number}}} }
	for name, c := range map[string]struct {
		asked container.HostConfig
		want  int
	}{
		"-p 32768:2379":       {container.HostConfig{PortBindings: at("32768")}, 1},
		"-p 2379":             {container.HostConfig{PortBindings: at("")}, 0},
		"-p 32768-32770:2379": {container.HostConfig{PortBindings: at("32768-32770")}, 0},
		"-P":                  {container.HostConfig{PublishAllPorts: true}, 0},
		"not reported":        {container.HostConfig{}, 1},
	} {
		if got := published(withoutRandom(at("32768"), &c.asked)); len(got) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
