package controlplane

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/hosts/k8scluster"
)

// TestControlPlane follows docs/operate/kubernetes.md. Each scenario starts where the last one ended.
func TestControlPlane(t *testing.T) {
	o := newOperator(t, k8scluster.Reuse(t, k8scluster.Options{Nodes: 3, Etcd: "3.5"}))
	inOrder(t, []scenario{
		{"control", o.kubeadmChangesEtcd},
		{"migrate", o.migrate},
		{"restart", o.restart},
		{"kubeadm upgrade", o.kubeadmUpgrade},
		{"kubeadm join and reset", o.kubeadmJoinAndReset},
		{"restore", o.restore},
		{"recover", o.recover},
	})
}

type scenario struct {
	name string
	run  func(*testing.T)
}

func inOrder(t *testing.T, all []scenario) {
	for _, s := range all {
		if !t.Run(s.name, s.run) {
			return
		}
	}
}

// migration returns the command line that migrates the cluster.
func (o *operator) migration() string { return "migrate root@" + o.Nodes[0].Address + " --yes" }

func (o *operator) migrate(t *testing.T) {
	etcd := o.EtcdImage(t, "3.5")
	before := o.definitions(t)
	load := startLoad(t, o.Cluster)
	o.roll(t, o.migration())
	o.wantMembers(t, o.configuredImage(t))
	o.roll(t, "upgrade rollback --yes")
	o.wantMembers(t, etcd)
	o.wantDefinitions(t, before)

	o.expect(t, 0, "the members run different images", o.migration()+" --no-rehearsal --member cp2")
	o.run(t, o.migration())
	o.expect(t, 3, joinNeedsImage, "upgrade finish --yes")
	o.wantMembers(t, o.configuredImage(t))
	load.verify(t)
}

func (o *operator) restart(t *testing.T) {
	load, n := startLoad(t, o.Cluster), o.Nodes[1]
	n.Run(t, "systemctl stop kubelet")
	o.expect(t, 3, "kubelet", "cluster restart --yes")
	n.Run(t, "test -e /etc/kubernetes/manifests/etcd.yaml; systemctl start kubelet")
	o.Await(t, "the kubelet", func() error {
		return o.command(t.Context(), "cluster", "restart", "--dry-run").Run()
	})

	o.roll(t, "cluster restart --yes")
	for _, n := range o.Nodes {
		if lines := n.Run(t, "grep 'restarting failed container=etcd' /var/log/kubelet.log || true"); lines != "" {
			t.Errorf("the kubelet of %s took a restart for a crash:\n%s", n.Name, lines)
		}
	}
	load.verify(t)
}

// shop takes the image.
const shop = `apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: %q}]}
`

func (o *operator) restore(t *testing.T) {
	o.run(t, "backup take -f upgrade.yaml")
	archiver := o.command(t.Context(), "backup", "run", "-f", "upgrade.yaml")
	must(t, archiver.Start())
	t.Cleanup(func() { _ = archiver.Wait() }) // the end of the test kills it
	archived := func(key string) {
		o.Await(t, "the archive to have "+key, func() error {
			return o.command(t.Context(), "backup", "get", key, "-f", "upgrade.yaml").Run()
		})
	}

	o.Kubectl(t, "apply", "-f", write(t, fmt.Sprintf(shop, k8scluster.PauseImage)))
	o.awaitWeb(t, 1)
	o.Kubectl(t, "create", "configmap", "before")
	archived("/registry/configmaps/default/before")
	at := time.Now().Format(time.RFC3339Nano)
	o.Kubectl(t, "delete", "namespace", "shop")
	o.Kubectl(t, "create", "configmap", "after")
	archived("/registry/configmaps/default/after")

	o.expect(t, 0, "kube-apiserver", "cluster restore --yes --at "+at)
	o.awaitAPIServers(t)
	for _, n := range o.Nodes {
		cached := o.Kubectl(t, "--server", "https://"+n.Address+":6443", "get", "--raw",
			"/api/v1/namespaces/default/configmaps?resourceVersion=0")
		if !strings.Contains(cached, `"name":"before"`) || strings.Contains(cached, `"name":"after"`) {
			t.Errorf("the API server of %s does not serve the restored state: %s", n.Name, cached)
		}
	}
	o.awaitWeb(t, 1)
	o.scaleWeb(t, 2)
	o.wantMembers(t, o.configuredImage(t))
}

// recover wipes two nodes. The first loses its birth record too, and so starts an empty cluster of one.
func (o *operator) recover(t *testing.T) {
	load := startLoad(t, o.Cluster)
	o.scaleWeb(t, 3)
	load.verify(t)
	const wipe = `pid=$(crictl inspect -o go-template --template '{{.info.pid}}' $(crictl ps -q --name '^etcd$'))
		kill -STOP $pid; rm -rf %s; kill -KILL $pid`
	o.Nodes[1].Run(t, fmt.Sprintf(wipe, "/var/lib/etcd/*"))
	o.Nodes[0].Run(t, fmt.Sprintf(wipe, "/var/lib/etcd/* /var/lib/etcd/.[!.]*"))
	o.Await(t, "the empty cluster", func() error {
		return o.command(t.Context(), slices.Concat([]string{"ctl", "get", "any",
			"--endpoints", "https://" + o.Nodes[0].Address + ":2379"}, tlsFlags)...).Run()
	})
	o.expect(t, 3, "if the data at cp1 is not yours", "cluster recover --yes")
	o.Nodes[0].Run(t, `cd /etc/kubernetes; mkdir -p theseus-upgrade; mv manifests/etcd.yaml theseus-upgrade/
		while [ -n "$(crictl ps -q --name '^etcd$')" ]; do sleep 1; done`)
	o.expect(t, 3, "the data of cp1", "cluster recover --yes --from cp3 --exact") // its API server has written to it
	o.awaitAPIServers(t)
	load.verifyObjects(t)
	o.scaleWeb(t, 4)
	o.wantMembers(t, o.configuredImage(t))
}

func (o *operator) scaleWeb(t *testing.T, replicas int) {
	t.Helper()
	o.Kubectl(t, "-n", "shop", "scale", "deployment", "web", fmt.Sprint("--replicas=", replicas))
	o.awaitWeb(t, replicas)
}

// awaitWeb asks the nodes how many containers run, because a restored status says only what once was.
func (o *operator) awaitWeb(t *testing.T, want int) {
	t.Helper()
	o.Await(t, "the Deployment's containers", func() error {
		var ids []string
		for _, n := range o.Nodes {
			ids = append(ids, strings.Fields(n.Run(t, "crictl ps -q --name '^web$'"))...)
		}
		if len(ids) != want {
			return fmt.Errorf("%d run, want %d", len(ids), want)
		}
		return nil
	})
}
