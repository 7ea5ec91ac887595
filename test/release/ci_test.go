package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"theseus/test/harness/cluster"
)

// jobContainer mounts a file in a private /var/run, as GitHub mounts its Docker socket into a job's container.
const jobContainer = `mount -t tmpfs run /var/run
echo runner >socket
touch /var/run/docker.sock
mount --bind socket /var/run/docker.sock
`

// ciStubs replaces the programs that .ci/run calls. The socket's text says whose engine it is, and make prints it.
var ciStubs = map[string]string{
	"dpkg":    "true",
	"git":     "echo false",
	"docker":  "test -s /var/run/docker.sock",
	"dockerd": "rm -f /var/run/docker.sock && echo own >/var/run/docker.sock && exec sleep 120",
	"make":    "cat /var/run/docker.sock",
}

// socketSteps returns the workflow's commands that handle the Docker socket before the tests run.
func socketSteps(t *testing.T) string {
	t.Helper()
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	if err := yaml.Unmarshal([]byte(read(t, cluster.Root(), ".github", "workflows", "ci.yml")), &workflow); err != nil {
		t.Fatal(err)
	}
	script := ""
	for _, step := range workflow.Jobs["test"].Steps {
		if strings.Contains(step.Run, "matrix.command") {
			return script
		}
		if strings.Contains(step.Run, "docker.sock") {
			script += step.Run + "\n"
		}
	}
	t.Fatal("ci.yml has no step that runs the tests")
	return ""
}

// The runner's engine sees neither the ports nor the files of the job's container.
func TestCIStartsItsOwnDockerEngine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, ".ci"), os.DirFS(filepath.Join(cluster.Root(), ".ci"))); err != nil {
		t.Fatal(err)
	}
	for name, body := range ciStubs {
		// A shell writes the file: one that this process had open during a fork could not be executed.
		run(t, dir, "sh", "-ec", `printf '#!/bin/sh\n%s\n' "$1" >"$0"; chmod +x "$0"`, name, body)
	}
	inJob := func(script string) ([]byte, error) {
		cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--mount", "bash", "-ec", jobContainer+script)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
		return cmd.CombinedOutput()
	}
	if out, err := inJob(""); err != nil {
		cluster.Missing(t, "this test needs unshare and the right to create namespaces: %v: %s", err, out)
	}
	if out, err := inJob(socketSteps(t) + "bash .ci/run"); err != nil || string(out) != "own\n" {
		t.Errorf("the tests get the engine %q, %v; want their own", out, err)
	}
}
