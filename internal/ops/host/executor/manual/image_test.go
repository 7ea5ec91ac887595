package manual

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// The launcher removes the container at each restart, and gives the next one another name.
func TestContainer(t *testing.T) {
	tier.Need(t, tier.Long)
	e := hosttest.NewEngine(t)
	etcd := e.Image("etcd", cluster.Peer(t, "3.7", "etcd"), "/usr/local/bin/etcd", `ENTRYPOINT ["/usr/local/bin/etcd"]`)
	dir := t.TempDir()
	url := hosttest.FreeURL(t)
	flags := []string{"--data-dir=/data/m", "--listen-client-urls", url, "--advertise-client-urls", url,
		"--listen-peer-urls", hosttest.FreeURL(t)}
	images := []string{etcd, etcd + "-ours", etcd}
	t.Cleanup(func() { _ = exec.Command("docker", "rmi", images[1]).Run() })
	name := ""
	starts := 0
	start := func() {
		name = e.Create("-"+strconv.Itoa(starts), container.Config{Image: images[starts], Cmd: flags},
			container.HostConfig{NetworkMode: "host", Binds: []string{dir + ":/data"}}, nil)
		hosttest.MustCommand(t, "docker", "start", name)
		hosttest.PutNth(t, url, starts)
		starts++
	}
	start()
	x, err := New(executor.Spec{Container: name, DataDir: dir + "/m"})
	must(t, err)
	defer x.Close()
	st := hosttest.Inspect(t, x)
	if got, err := DataDirOf(t.Context(), x.(inContainer).host, strconv.Itoa(st.PID)); err != nil || got != st.DataDir {
		t.Errorf("DataDirOf: %q, %v", got, err)
	}
	must(t, x.(executor.Loader).LoadProgram(t.Context(), cluster.Theseus(t).Path, images[1]))
	hosttest.Conform(t, hosttest.Subject{
		Executor: x, Programs: []executor.Program{{Image: images[1]}, {Image: etcd}},
		Operate: func(instructions []string) {
			if !strings.Contains(instructions[0], images[starts]) {
				t.Errorf("instructions: %q", instructions)
			}
			hosttest.MustCommand(t, "docker", "stop", name)
			hosttest.MustCommand(t, "docker", "rm", name)
			start()
		},
	})
}
