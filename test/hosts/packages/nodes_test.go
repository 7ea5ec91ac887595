package packages

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"theseus/internal/ops/host/bitnami"
	"theseus/test/harness/cluster"
)

// processNode runs each pod as a process on a loopback address of its own.
type processNode struct {
	t     *testing.T
	dir   string // has the links to the program, and each pod's volume and log
	hosts [maxPods]string
	pods  [maxPods]*exec.Cmd
}

func newProcessNode(t *testing.T, _ string) node {
	n := &processNode{t: t, dir: t.TempDir()}
	for _, name := range []string{"entrypoint", "run", "healthcheck", "preupgrade", "prestop", "snapshot"} {
		check(t, os.Symlink(cluster.Theseus(t).Path, filepath.Join(n.dir, name+".sh")))
	}
	for pod := range maxPods {
		n.hosts[pod] = cluster.FreeHost(t)
		t.Cleanup(func() { n.stop(pod) })
	}
	return n
}

func (n *processNode) host(pod int) string   { return n.hosts[pod] }
func (n *processNode) volume(pod int) string { return filepath.Join(n.dir, podName(pod)) }
func (n *processNode) wipe(pod int)          { check(n.t, os.RemoveAll(n.volume(pod))) }

func (n *processNode) address(pod int) string {
	if n.pods[pod] == nil {
		return ""
	}
	return n.hosts[pod]
}

func (n *processNode) adapt(pod int, env variables) {
	if pod < 0 {
		if env["ETCD_INITIAL_CLUSTER"] == "" { // there is no DNS
			env["ETCD_INITIAL_CLUSTER"] = fmt.Sprintf("a=http://%s:2379,b=http://%s:2379", n.hosts[0], n.hosts[1])
		}
		return
	}
	env["ETCD_DATA_DIR"] = filepath.Join(n.volume(pod), "data")
	env["ETCD_LISTEN_CLIENT_URLS"] = "http://" + n.hosts[pod] + ":2379"
	env["ETCD_LISTEN_PEER_URLS"] = "http://" + n.hosts[pod] + ":2380"
}

func (n *processNode) script(name string, environ []string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(n.dir, "entrypoint.sh"), filepath.Join(n.dir, name))
	cmd.Env = environ
	return cmd
}

func (n *processNode) start(pod int, program string, env variables) {
	check(n.t, os.MkdirAll(n.volume(pod), 0o700))
	log, err := os.Create(n.volume(pod) + ".log")
	check(n.t, err)
	defer func() { _ = log.Close() }()
	cmd := n.script("run.sh", env.list())
	if program != ours {
		cmd.Path, cmd.Args = program, []string{"etcd"}
	}
	cmd.Stdout, cmd.Stderr = log, log
	check(n.t, cmd.Start())
	n.pods[pod] = cmd
}

func (n *processNode) stop(pod int) {
	if cmd := n.pods[pod]; cmd != nil {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		_ = cmd.Wait()
		n.pods[pod] = nil
	}
}

func (n *processNode) log(pod int) string {
	text, _ := os.ReadFile(n.volume(pod) + ".log") // there is none before the first start
	return string(text)
}

func (n *processNode) exec(pod int, script string) (string, error) {
	out, err := n.script(script, n.pods[pod].Env).CombinedOutput()
	return string(out), err
}

func (n *processNode) job(script string, env variables) (string, error) {
	out, err := n.script(script, env.list()).CombinedOutput()
	return string(out), err
}

// dockerNode runs each pod as a container of the shipped image, with the chart's user, paths and
// read-only root, on a network that has DNS and no route out.
type dockerNode struct {
	t                   *testing.T
	image, name, shared string
	volumes, addresses  [maxPods]string
}

const (
	headless = "etcd-headless.prod.svc.test"
	service  = "etcd.prod.svc.test" // leads to any pod
)

func dockerNodes(image string) func(*testing.T, string) node {
	return func(t *testing.T, shared string) node {
		n := &dockerNode{t: t, image: image, name: unique(), shared: shared}
		run(t, "docker", "network", "create", "--internal", n.name)
		t.Cleanup(func() {
			for pod := range maxPods {
				if n.addresses[pod] != "" {
					run(t, "docker", "rm", "--force", "--volumes", n.container(pod))
				}
				n.wipe(pod)
			}
			run(t, "docker", "network", "rm", n.name)
		})
		return n
	}
}

func (n *dockerNode) host(pod int) string      { return podName(pod) + "." + headless }
func (n *dockerNode) address(pod int) string   { return n.addresses[pod] }
func (n *dockerNode) container(pod int) string { return n.name + "-" + podName(pod) }

func (n *dockerNode) wipe(pod int) {
	if n.volumes[pod] != "" {
		run(n.t, "docker", "volume", "rm", n.volumes[pod])
		n.volumes[pod] = ""
	}
}

func (n *dockerNode) adapt(pod int, env variables) {
	env["MY_STS_NAME"], env["ETCD_CLUSTER_DOMAIN"] = "etcd", headless
	if pod >= 0 {
		env["ETCD_DATA_DIR"] = "/bitnami/etcd/data"
		env["ETCD_LISTEN_CLIENT_URLS"], env["ETCD_LISTEN_PEER_URLS"] = "http://0.0.0.0:2379", "http://0.0.0.0:2380"
		env["ETCD_ADVERTISE_CLIENT_URLS"] += ",http://" + service + ":2379"
	}
}

// options are the arguments of `docker run` that pods and jobs share. Unknown names are not looked up
// outside the network.
func (n *dockerNode) options(env variables) []string {
	all := []string{
		"run", "--network", n.name, "--dns", "127.0.0.1", "--user", "1001:1001", "--read-only", "--cap-drop", "ALL",
		"-v", n.shared + ":" + n.shared,
	}
	for _, variable := range env.list() {
		all = append(all, "-e", variable)
	}
	return all
}

func (n *dockerNode) start(pod int, program string, env variables) {
	n.volumes[pod] = n.container(pod)
	args := append(n.options(env), "-d", "--name", n.container(pod), "-v", n.volumes[pod]+":/bitnami/etcd",
		"--network-alias", n.host(pod), "--network-alias", service)
	if program != ours {
		args = append(args, "-v", program+":/tmp/etcd:ro", "--entrypoint", "/tmp/etcd")
	}
	n.addresses[pod] = "unknown" // so that the container is removed even if it does not start
	run(n.t, "docker", append(args, n.image)...)
	const format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
	if n.addresses[pod] = run(n.t, "docker", "inspect", "--format", format, n.container(pod)); n.addresses[pod] == "" {
		n.addresses[pod] = "unknown"
		n.t.Fatalf("%s has exited", podName(pod))
	}
}

func (n *dockerNode) stop(pod int) {
	run(n.t, "docker", "stop", "-t", "60", n.container(pod))
	run(n.t, "docker", "rm", "--volumes", n.container(pod))
	n.addresses[pod] = ""
}

func (n *dockerNode) log(pod int) string {
	if n.addresses[pod] == "" {
		return ""
	}
	return run(n.t, "docker", "logs", n.container(pod))
}

func (n *dockerNode) exec(pod int, script string) (string, error) {
	out, err := exec.Command("docker", "exec", n.container(pod), bitnami.ScriptDir+"/"+script).CombinedOutput()
	return string(out), err
}

func (n *dockerNode) job(script string, env variables) (string, error) {
	const dir = bitnami.ScriptDir + "/"
	command := []string{"--rm", "--entrypoint", dir + "entrypoint.sh", n.image, dir + script}
	out, err := exec.Command("docker", slices.Concat(n.options(env), command)...).CombinedOutput()
	return string(out), err
}
