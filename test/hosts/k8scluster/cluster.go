package k8scluster

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/sshd"
)

// The versions that the Makefile has build.sh build.
const (
	Version     = "v1.34.4" // what a cluster boots with
	NextVersion = "v1.35.4" // only kubeadm and the control plane
)

// limit bounds each command and each wait. It is long because a whole cluster shares two cores.
const limit = 10 * time.Minute

// Options describe a cluster.
type Options struct {
	Nodes int    // all are control-plane nodes, and run pods too
	Etcd  string // the control plane's etcd, such as "3.5"; "" is Theseus
}

// Cluster is a running cluster.
type Cluster struct {
	Nodes   []*Node
	Dir     string // has the kubeconfig and the image archives; the nodes see it as /shared
	Network string // Docker's name for the private network
	Subnet  netip.Prefix

	Version   string // of the control plane
	PublicKey string // root's authorized SSH key

	programs string
}

var keep = flag.Bool("keep", false, "keep a cluster after its test until an interrupt, for THESEUS_KUBERNETES_CLUSTER")

// Boot starts a cluster, and returns when its nodes and its DNS are ready. The test's cleanup removes it.
func Boot(t *testing.T, o Options) *Cluster {
	t.Helper()
	c := &Cluster{programs: programs(t), Dir: t.TempDir(), Version: Version}
	c.Network = fmt.Sprintf("theseus-test-k8s-%d-%d", os.Getpid(), time.Now().UnixNano())
	must(t, os.Mkdir(filepath.Join(c.Dir, ".ssh"), 0o700))
	c.PublicKey = sshd.NewKey(t, filepath.Join(c.Dir, ".ssh", "id_ed25519"))
	etcd := c.packControlPlane(t, o.Etcd)
	c.importRoot(t)

	docker(t, "network", "create", "--internal", c.Network)
	t.Cleanup(func() { _ = exec.Command("docker", "network", "rm", c.Network).Run() })
	var err error
	c.Subnet, err = netip.ParsePrefix(docker(t, "network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", c.Network))
	must(t, err)

	c.initialize(t, c.AddNode(t), etcd)
	for range o.Nodes - 1 {
		c.Join(t, c.AddNode(t))
	}
	c.Kubectl(t, "apply", "-f", c.write(t, "storage.yaml", storageClass))
	c.Kubectl(t, "-n", "kube-system", "rollout", "status", "deployment/coredns")
	c.save(t)
	if *keep {
		fmt.Printf("export THESEUS_KUBERNETES_CLUSTER=%s KUBECONFIG=%[1]s/kubeconfig\n", c.Dir)
		t.Cleanup(awaitInterrupt)
	}
	return c
}

func awaitInterrupt() {
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	<-interrupted.Done()
}

// save describes the cluster for [Reuse].
func (c *Cluster) save(t testing.TB) {
	t.Helper()
	state, err := json.Marshal(c)
	must(t, err)
	c.write(t, "cluster.json", string(state))
}

// Shared returns a cluster of one node, for tests that keep to a [Cluster.Namespace].
func Shared(t *testing.T) *Cluster {
	t.Helper()
	return Reuse(t, Options{Nodes: 1})
}

// Reuse returns the cluster in THESEUS_KUBERNETES_CLUSTER, or else a new one.
func Reuse(t *testing.T, o Options) *Cluster {
	t.Helper()
	dir := os.Getenv("THESEUS_KUBERNETES_CLUSTER")
	if dir == "" {
		return Boot(t, o)
	}
	c := &Cluster{programs: programs(t)}
	state, err := os.ReadFile(filepath.Join(dir, "cluster.json"))
	must(t, err)
	must(t, json.Unmarshal(state, c))
	return c
}

func programs(t *testing.T) string {
	t.Helper()
	short.SkipExternal(t)
	dir := os.Getenv("THESEUS_KUBERNETES")
	if dir == "" {
		t.Skip("needs real Kubernetes nodes: `make long` has areas for them")
	}
	dir, err := filepath.EvalSymlinks(dir)
	must(t, err)
	return dir
}

// bin is the directory with the programs of a Kubernetes version.
func (c *Cluster) bin(version string) string { return filepath.Join(c.programs, version, "bin") }

// Env returns the variables with which a program finds kubectl, this cluster, and the SSH key of its nodes.
func (c *Cluster) Env() []string {
	return []string{
		"KUBECONFIG=" + filepath.Join(c.Dir, "kubeconfig"),
		"PATH=" + c.bin(Version) + ":" + os.Getenv("PATH"),
		"HOME=" + c.Dir,
		"SSH_AUTH_SOCK=",
	}
}

// Command prepares a program of this machine, or "kubectl" or "helm", to work on the cluster.
func (c *Cluster) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	if program == "kubectl" || program == "helm" {
		program = filepath.Join(c.bin(Version), program)
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), c.Env()...)
	return cmd
}

// Try runs a [Cluster.Command] and returns its standard output.
func (c *Cluster) Try(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return output(c.Command(ctx, program, args...))
}

// Kubectl returns the standard output of kubectl, and fails the test on an error.
func (c *Cluster) Kubectl(t testing.TB, args ...string) string {
	t.Helper()
	out, err := c.Try(context.WithoutCancel(t.Context()), "kubectl", args...)
	must(t, err)
	return out
}

// Helm returns the standard output of helm, and fails the test on an error.
func (c *Cluster) Helm(t testing.TB, args ...string) string {
	t.Helper()
	out, err := c.Try(context.WithoutCancel(t.Context()), "helm", args...)
	must(t, err)
	return out
}

// Dial connects to a pod or a node by its address, or by its full name in the cluster's DNS.
func (c *Cluster) Dial(ctx context.Context, address string) (net.Conn, error) {
	coreDNS := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(c.Nodes[0].Address, "53"))
	}
	dialer := net.Dialer{Resolver: &net.Resolver{PreferGo: true, Dial: coreDNS}, Timeout: 5 * time.Second}
	return dialer.DialContext(ctx, "tcp", address)
}

// Await calls check until it returns nil, and fails the test if that takes too long.
func (c *Cluster) Await(t testing.TB, what string, check func() error) {
	t.Helper()
	deadline, poll := time.After(limit), time.NewTicker(2*time.Second)
	defer poll.Stop()
	for err := check(); err != nil; err = check() {
		select {
		case <-poll.C:
		case <-deadline:
			t.Fatalf("wait for %s: %v", what, err)
		}
	}
}

// write puts a file into the cluster's directory, and returns its path on this machine.
func (c *Cluster) write(t testing.TB, name, content string) string {
	t.Helper()
	path := filepath.Join(c.Dir, name)
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func docker(t testing.TB, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath("docker"); err != nil {
		cluster.Missing(t, "this test needs a Docker engine: %v", err)
	}
	out, err := output(exec.CommandContext(t.Context(), "docker", args...))
	must(t, err)
	return out
}

func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
