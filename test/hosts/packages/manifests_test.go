package packages

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"theseus/test/harness/cluster"
)

// podSpec is the part of a pod that decides how its container starts.
type podSpec struct {
	SecurityContext struct{ RunAsUser, RunAsGroup int }
	Containers      []podContainer
}

type podContainer struct {
	Command, Args   []string
	Env             []struct{ Name, Value string }
	VolumeMounts    []struct{ MountPath string }
	SecurityContext struct{ ReadOnlyRootFilesystem bool }
}

// runArgs returns the arguments of `docker run` that start c as a kubelet would.
func (c podContainer) runArgs(image, pod string) (args []string) {
	for _, e := range c.Env {
		args = append(args, "-e", e.Name+"="+strings.NewReplacer("$(POD)", pod, "$(NAMESPACE)", "default").Replace(e.Value))
	}
	if c.SecurityContext.ReadOnlyRootFilesystem {
		args = append(args, "--read-only")
	}
	if len(c.Command) > 0 {
		return slices.Concat(args, []string{"--entrypoint", c.Command[0], image}, c.Command[1:], c.Args)
	}
	return slices.Concat(args, []string{image}, c.Args)
}

// imageManifests starts every pod and StatefulSet in packaging/kubernetes, and kubeadm's pod.
func imageManifests(t *testing.T, image string) {
	files, err := filepath.Glob(filepath.Join(cluster.Root(), "packaging", "kubernetes", "*.yaml"))
	if err != nil || len(files) < 2 {
		t.Fatalf("manifests: %q, %v", files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text := strings.NewReplacer("NODE_IP", nodeIP, "NODE", "node").Replace(read(t, file))
			var last struct {
				Kind string
				Spec struct {
					podSpec
					Replicas    int
					ServiceName string
					Template    struct{ Spec podSpec }
				}
			}
			docs := strings.Split(text, "\n---\n")
			if err := yaml.Unmarshal([]byte(docs[len(docs)-1]), &last); err != nil {
				t.Fatal(err)
			}
			switch last.Kind {
			case "Pod":
				staticPod(t, image, last.Spec.Containers[0])
			case "StatefulSet":
				statefulSet(t, image, last.Spec.Template.Spec, last.Spec.ServiceName, last.Spec.Replicas)
			default:
				t.Fatalf("cannot start a %q", last.Kind)
			}
		})
	}
	// kubeadm passes these flags to every etcd, and the ones below by etcd's version.
	common := strings.Fields(strings.NewReplacer("IP", nodeIP, "PKI", pki).Replace(`etcd --name=node --data-dir=/var/lib/etcd --snapshot-count=10000
		--advertise-client-urls=https://IP:2379 --listen-client-urls=https://127.0.0.1:2379,https://IP:2379 --listen-metrics-urls=http://127.0.0.1:2381
		--initial-advertise-peer-urls=https://IP:2380 --listen-peer-urls=https://IP:2380 --initial-cluster=node=https://IP:2380
		--cert-file=PKI/server.crt --key-file=PKI/server.key --trusted-ca-file=PKI/ca.crt --client-cert-auth=true
		--peer-cert-file=PKI/peer.crt --peer-key-file=PKI/peer.key --peer-trusted-ca-file=PKI/ca.crt --peer-client-cert-auth=true`))
	for version, flags := range map[string][]string{
		"3.5": {"--experimental-initial-corrupt-check=true", "--experimental-watch-progress-notify-interval=5s"},
		"3.6": {"--feature-gates=InitialCorruptCheck=true", "--watch-progress-notify-interval=5s"},
	} {
		t.Run("kubeadm for etcd "+version, func(t *testing.T) { staticPod(t, image, podContainer{Command: slices.Concat(common, flags)}) })
	}
}

const (
	nodeIP = "127.0.0.2" // in the container's own network namespace
	pki    = "/etc/kubernetes/pki/etcd"
)

// staticPod starts a control-plane member with kubeadm's mounts. Its client has no --cacert: the
// test's CA replaces the image's CA roots, which shows that the program reads that file.
func staticPod(t *testing.T, image string, pod podContainer) {
	a := cluster.NewAuthority(t)
	a.Issue("node", "node", 2, nodeIP, "127.0.0.1")
	data := t.TempDir()
	args := []string{"--network", "none", fmt.Sprintf("--user=%d", os.Getuid()), "-v", data + ":/var/lib/etcd", "-v", a.Path("ca.pem") + ":" + rootsFile + ":ro"}
	for to, from := range map[string]string{"ca.crt": "ca.pem", "server.crt": "node.pem", "server.key": "node.key", "peer.crt": "node.pem", "peer.key": "node.key"} {
		args = append(args, "-v", a.Path(from)+":"+pki+"/"+to+":ro")
	}
	c := start(t, append(args, pod.runArgs(image, "")...)...)
	c.ctl = []string{"etcdctl", "--endpoints=https://" + nodeIP + ":2379", "--cert=" + pki + "/peer.crt", "--key=" + pki + "/peer.key"}
	c.ask("put", "greeting", "hello")
	c.expect("hello")
	c.stop()
	if _, err := os.Stat(filepath.Join(data, "member", "snap", "db")); err != nil {
		t.Error(err)
	}
}

// statefulSet starts the replicas on a private network, under the names that their service gives them.
func statefulSet(t *testing.T, image string, pod podSpec, service string, replicas int) {
	network := run(t, "docker", "network", "create", "--internal", unique())
	t.Cleanup(func() { run(t, "docker", "network", "rm", network) })
	user, member := pod.SecurityContext, pod.Containers[0]
	if os.Getuid() != 0 { // only root could remove another user's files afterwards
		user.RunAsUser, user.RunAsGroup = os.Getuid(), os.Getgid()
	}
	var all []container
	for i := range replicas {
		name, data := fmt.Sprintf("theseus-%d", i), t.TempDir()
		if err := errors.Join(os.Chown(data, -1, user.RunAsGroup), os.Chmod(data, 0o770)); err != nil { // as fsGroup does
			t.Fatal(err)
		}
		all = append(all, start(t, append([]string{
			"--network", network, "--network-alias", name + "." + service, "--cap-drop=ALL", fmt.Sprintf("--user=%d:%d", user.RunAsUser, user.RunAsGroup),
			"-v", data + ":" + member.VolumeMounts[0].MountPath,
		}, member.runArgs(image, name)...)...))
	}
	all[0].ask("put", "greeting", "hello")
	for _, c := range all {
		c.expect("hello")
		ip := run(t, "docker", "inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", c.name)
		if err := cluster.Eventually(t, func(ctx context.Context) error { return probe(ctx, "http://"+ip+":2381/readyz") }); err != nil {
			t.Error(err)
		}
	}
}

func probe(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req) // never through a proxy
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	return nil
}
