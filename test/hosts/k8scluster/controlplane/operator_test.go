package controlplane

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/hosts/k8scluster"
)

// operator works on a cluster from outside, in a directory with its inventory and certificates.
type operator struct {
	*k8scluster.Cluster
	dir, program string
}

var tlsFlags = []string{"--cacert", "ca.crt", "--cert", "healthcheck-client.crt", "--key", "healthcheck-client.key"}

func newOperator(t *testing.T, c *k8scluster.Cluster) *operator {
	t.Helper()
	o := &operator{Cluster: c, dir: filepath.Join(c.Dir, "operator"), program: cluster.Theseus(t).Path}
	c.Nodes[0].Run(t, "mkdir -p /shared/operator; cd /etc/kubernetes/pki/etcd; cp ca.crt healthcheck-client.* /shared/operator")
	return o
}

func (o *operator) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := o.Command(ctx, o.program, args...)
	cmd.Dir = o.dir
	return cmd
}

// expect runs a command line of theseus, which must exit with the code and print the text.
func (o *operator) expect(t *testing.T, code int, text, line string) {
	t.Helper()
	began, cmd := time.Now(), o.command(t.Context(), strings.Fields(line)...)
	out, err := cmd.CombinedOutput()
	t.Logf("theseus %s (%s):\n%s", line, time.Since(began).Round(time.Second), out)
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
		t.Fatalf("want exit code %d and %q: %v", code, text, err)
	}
}

func (o *operator) run(t *testing.T, line string) {
	t.Helper()
	o.expect(t, 0, "", line)
}

// joinNeedsImage is why a command that leaves a local image exits with 3.
const joinNeedsImage = "needs a copy before kubeadm join"

// writeInventory has `upgrade init` write prod.yaml, and completes it.
func (o *operator) writeInventory(t *testing.T, image string) {
	t.Helper()
	path := filepath.Join(o.dir, "prod.yaml")
	must(t, os.RemoveAll(path))
	o.run(t, fmt.Sprintf("upgrade init --cluster prod --endpoints https://%s:2379 --ssh root@ -o prod.yaml %s",
		o.Nodes[0].Address, strings.Join(tlsFlags, " ")))
	text, err := os.ReadFile(path)
	must(t, err)
	text = fmt.Appendf(text, "backup: {archive: %q}\ntarget: {image: %q}\n", "dir:"+filepath.Join(o.dir, "backups"), image)
	must(t, os.WriteFile(path, text, 0o600))
}

// wantMembers checks that each node runs a voter from the image, and that there are no other members.
func (o *operator) wantMembers(t *testing.T, image string) {
	t.Helper()
	var want, got []string
	for _, n := range o.Nodes {
		want = append(want, n.Name)
		running := n.Run(t, `crictl inspect -o go-template --template '{{.status.image.image}}' $(crictl ps -q --name '^etcd$')`)
		id := func(name string) string {
			return n.Run(t, "crictl inspecti -o go-template --template '{{.status.id}}' "+name)
		}
		if id(running) != id(image) {
			t.Fatalf("%s runs %s, want %s", n.Name, running, image)
		}
	}
	out, err := o.command(t.Context(), slices.Concat([]string{"ctl", "member", "list", "-w", "json",
		"--endpoints", "https://" + o.Nodes[0].Address + ":2379"}, tlsFlags)...).Output()
	must(t, err)
	var list struct {
		Members []struct {
			Name      string
			IsLearner bool
		}
	}
	must(t, json.Unmarshal(out, &list))
	for _, m := range list.Members {
		if got = append(got, m.Name); m.IsLearner {
			t.Errorf("%s is a learner", m.Name)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("the members are %q, want %q", got, want)
	}
}

// awaitAPIServers waits until the API server of every node is ready.
func (o *operator) awaitAPIServers(t *testing.T) {
	t.Helper()
	for _, n := range o.Nodes {
		o.Await(t, "the API server of "+n.Name, func() error {
			_, err := o.Try(t.Context(), "kubectl", "--server", "https://"+n.Address+":6443", "get", "--raw", "/readyz")
			return err
		})
	}
}

// write returns the path of a new file with the content.
func write(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "objects.yaml")
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
