package container

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/test/harness/hosttest"
)

// The engine is real. The answer of systemctl is given: TestSystemdContainerUnit gets it from a real systemd.
func TestDockerLeavesTheContainerOfAUnitAlone(t *testing.T) {
	e := hosttest.NewEngine(t)
	image := e.Image("a", hosttest.Sleeper(t), "/etcd", `CMD ["/etcd"]`)
	name := e.Create("-u", container.Config{Image: image, Cmd: []string{"/etcd", "--data-dir", "/data"}},
		container.HostConfig{NetworkMode: "none", Binds: []string{t.TempDir() + ":/data"}}, nil)
	x := open(t, executor.Spec{Kind: "docker", Container: name})
	must(t, x.Start(t.Context()))
	state := "ActiveState=active\nSubState=running\n"
	x.(*docker).host.Local = func(ctx context.Context, argv []string, stdin io.Reader, out, said io.Writer) (int, error) {
		if argv[0] != "systemctl" {
			return hostshell.RunHere(ctx, argv, stdin, out, said)
		}
		_, err := io.WriteString(out, state+"Id=etcd.service\nUnitFileState=enabled\n"+
			"ExecStartPre={ path=/usr/bin/docker ; argv[]=/usr/bin/docker rm -f "+name+" ; ignore_errors=yes }\n")
		return 0, err
	}
	refused := func(what string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "is run by etcd.service") {
			t.Errorf("%s: %v", what, err)
		}
	}
	_, err := x.Stage(t.Context(), executor.Program{Image: image})
	refused("Stage", err)
	refused("Stop", x.Stop(t.Context()))
	if !hosttest.Inspect(t, x).Running {
		t.Fatal("the container was stopped")
	}

	state = "ActiveState=inactive\nSubState=dead\n"
	_, err = x.Stage(t.Context(), executor.Program{Image: image})
	refused("Stage while the unit is stopped but enabled", err)
	must(t, x.Stop(t.Context()))
}
