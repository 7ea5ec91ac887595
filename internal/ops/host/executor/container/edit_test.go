package container

import (
	"fmt"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestContainerTakesAnyValue(t *testing.T) {
	text := func(c container.InspectResponse) []byte { return fmt.Appendf(nil, "%q\n%q", c.Args, c.Config.Env) }
	for _, conf := range []container.Config{
		{Entrypoint: []string{"nice", "-n", "1", "etcd", "--initial-cluster-token"}, Cmd: []string{"t"}},
		{Cmd: []string{"etcd"}, Env: []string{"ETCD_INITIAL_CLUSTER_TOKEN=t"}},
	} {
		argv := slices.Concat(conf.Entrypoint, conf.Cmd)
		c := container.InspectResponse{Path: argv[0], Args: argv[1:], Config: &conf}
		hosttest.CheckForm(t, configForm(t.Context(), executor.Definition{}), c, text, nil)
	}
}

func TestEmptyWorkingDirectoryIsNoLoss(t *testing.T) {
	c := container.InspectResponse{Config: &container.Config{WorkingDir: "/var/lib/etcd/"}, HostConfig: &container.HostConfig{}}
	changed := []string{"/var", "/var/lib", "/var/lib/etcd"}
	if file := ownFile(c, changed); file != "" {
		t.Errorf("%s counts as the container's own", file)
	}
	if file := ownFile(c, append(changed, "/var/lib/etcd/key")); file != "/var/lib/etcd/key" {
		t.Errorf("got %q, want the file in it", file)
	}
}
