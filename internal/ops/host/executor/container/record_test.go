package container

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestRecordIsKeptInTheEngine(t *testing.T) {
	e := hosttest.NewEngine(t)
	image := e.Image("a", hosttest.Sleeper(t), "/etcd", `ENTRYPOINT ["/etcd"]`)
	x := open(t, executor.Spec{Kind: "docker", Container: e.Create("-r", container.Config{Image: image}, container.HostConfig{}, nil)}).(*docker)
	const name = "route.json"
	for _, text := range []string{`{"a": "b"}`, "another\ntext", ""} {
		must(t, x.KeepRecord(t.Context(), name, text))
		if got, err := x.Record(t.Context(), name); got != text || err != nil {
			t.Errorf("read %q, %v, want %q", got, err, text)
		}
	}

	hosttest.MustCommand(t, "docker", "volume", "create", x.recordVolume(name))
	if err := x.KeepRecord(t.Context(), name, "text"); err == nil {
		t.Error("a volume of the site passes for the record")
	}
	must(t, x.KeepRecord(t.Context(), name, ""))
	hosttest.MustCommand(t, "docker", "volume", "rm", x.recordVolume(name)) // it is still there
}

// TestStoredLabels reads the labels as release 0.8.0 writes them.
func TestStoredLabels(t *testing.T) {
	e := hosttest.NewEngine(t)
	image := e.Image("a", hosttest.Sleeper(t), "/etcd", `ENTRYPOINT ["/etcd"]`)
	x := open(t, executor.Spec{Kind: "docker", Container: e.Create("-l", container.Config{Image: image}, container.HostConfig{}, nil)}).(*docker)
	volume := x.spec.Container + "-theseus-route.json"
	hosttest.MustCommand(t, "docker", "volume", "create", "--label", `theseus.upgrade.record={"version":1}`, volume)
	defer hosttest.MustCommand(t, "docker", "volume", "rm", volume)
	if got, err := x.Record(t.Context(), "route.json"); got != `{"version":1}` || err != nil {
		t.Errorf("the record is %q, %v", got, err)
	}
	labels := map[string]string{"theseus.upgrade.settings": "enable-v2 feature-gates"}
	if got := editedFlags(labels); !slices.Equal(got, []string{"enable-v2", "feature-gates"}) {
		t.Errorf("the edited flags are %q", got)
	}
}
