package hostscan

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
)

func TestComposeProjectIsFoundAfterDown(t *testing.T) {
	if exec.Command("sh", "-c", "docker ps && { command -v docker-compose || docker compose version; }").Run() != nil {
		cluster.Missing(t, "this test needs Docker and Compose")
	}
	top := t.TempDir()
	for dir, text := range map[string]string{
		"store": `
x-member: &member {image: "${IMAGE:-quay.io/coreos/etcd:v3.5.9}"}
services: {b: {<<: *member}, a: {image: bitnami/etcd}, ui: {image: evildecay/etcdkeeper}}`,
		"client": "services: {app: {image: app, environment: [STORE=etcd]}}",
		"broken": "services: [etcd",
	} {
		must(t, os.Mkdir(top+"/"+dir, 0o755))
		hosttest.WriteFile(t, top+"/"+dir+"/compose.yaml", text)
	}
	found := finder{Host: executor.NewHost(executor.Spec{})}.removedProjects(t.Context(), []string{top, top + "/absent"})
	text := fmt.Sprint(errors.Join(found...))
	if len(found) != 1 || !strings.Contains(text, "cd "+top+"/store && ") || !strings.Contains(text, "up --no-start a b`") {
		t.Errorf("found %s", text)
	}
}
