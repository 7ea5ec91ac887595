package k8scluster

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// Node is one running node.
type Node struct {
	Name      string
	Address   string // its IP address
	Container string
	HostKey   string // its public SSH key
}

// Try runs a line of shell on the node as root, and returns its standard output.
func (n *Node) Try(ctx context.Context, line string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return output(exec.CommandContext(ctx, "docker", "exec", n.Container, "sh", "-ec", line))
}

// Run is Try, and fails the test on an error.
func (n *Node) Run(t testing.TB, line string) string {
	t.Helper()
	out, err := n.Try(context.WithoutCancel(t.Context()), line)
	must(t, err)
	return out
}

// importRoot makes the nodes' image. It is nearly empty, because they mount this machine's /usr.
func (c *Cluster) importRoot(t *testing.T) {
	t.Helper()
	for _, path := range []string{"/usr/bin/containerd", "/usr/bin/runsvdir", "/usr/bin/tini", "/usr/lib/cni/bridge"} {
		if _, err := os.Stat(path); err != nil {
			cluster.Missing(t, "nodes need Debian's containerd, runit, tini and containernetworking-plugins: %v", err)
		}
	}
	root := t.TempDir()
	for _, dir := range []string{"bin", "sbin", "lib", "lib64"} {
		must(t, os.Symlink("usr/"+dir, filepath.Join(root, dir)))
	}
	_, err := output(exec.CommandContext(t.Context(), "sh", "-c",
		`chmod 755 "$1" && tar -C "$1" -c . | docker import - "$2"`, "sh", root, c.Network))
	must(t, err)
	t.Cleanup(func() { _ = exec.Command("docker", "rmi", c.Network).Run() })
}

// AddNode starts a machine that has the cluster's images, and is ready for [Cluster.Join].
func (c *Cluster) AddNode(t *testing.T) *Node {
	t.Helper()
	number := len(c.Nodes) + 1
	n := &Node{Name: fmt.Sprint("cp", number)}
	n.Container = c.Network + "-" + n.Name
	pods := c.Subnet.Addr().As4()
	pods[2] += byte(number) // Docker takes the nodes' addresses from the first 256
	t.Cleanup(func() {
		if t.Failed() {
			out, err := n.Try(context.Background(), "crictl ps -a; tail -n 20 /var/log/kubelet.log")
			t.Logf("the containers and the kubelet of %s: %v\n%s", n.Name, err, out)
		}
		_ = exec.Command("docker", "rm", "-fv", n.Container).Run()
	})
	docker(t, "run", "-d", "--name", n.Container, "--hostname", n.Name, "--network", c.Network,
		"--env", cluster.NoObserve, "--env", cluster.NoProgress, "--cgroupns", "private", "--security-opt", "seccomp=unconfined",
		"--cap-add", "SYS_ADMIN", "--cap-add", "NET_ADMIN", "--cap-add", "SYS_PTRACE", "--cap-add", "DAC_READ_SEARCH",
		"--tmpfs", "/run:exec", "--tmpfs", "/tmp:exec", "-v", "/var", "-v", "/etc/kubernetes",
		"-v", "/usr:/usr:ro", "-v", "/etc/alternatives:/etc/alternatives:ro",
		"-v", c.bin(Version)+":/usr/local/bin:ro", "-v", c.programs+":/opt/kubernetes:ro", "-v", c.Dir+":/shared",
		"-v", filepath.Join(cluster.Root(), "test", "hosts", "k8scluster", "node")+":/usr/local/sbin:ro",
		c.Network, "tini", "--", "timeout", "4h", "boot", netip.AddrFrom4(pods).String(), c.PublicKey)
	n.Address = docker(t, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", n.Container)
	if _, err := n.Try(t.Context(), "until test -S /run/containerd/containerd.sock; do sleep 0.2; done"); err != nil {
		log, _ := exec.Command("docker", "logs", n.Container).CombinedOutput()
		t.Fatalf("%s did not boot: %v\n%s", n.Name, err, log)
	}
	n.Run(t, "for image in /shared/*.tar; do ctr -n k8s.io images import $image; done")
	n.HostKey = n.Run(t, "cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub")
	c.Nodes = append(c.Nodes, n)

	var known strings.Builder
	for _, n := range c.Nodes {
		fmt.Fprintln(&known, n.Address, n.HostKey)
	}
	c.write(t, ".ssh/known_hosts", known.String())
	return n
}
