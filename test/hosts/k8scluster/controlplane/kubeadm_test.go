package controlplane

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"theseus/test/hosts/k8scluster"
)

func (o *operator) kubeadmConfig(t *testing.T, jsonPath string) string {
	t.Helper()
	return o.Kubectl(t, "-n", "kube-system", "get", "configmap", "kubeadm-config", "-o", "jsonpath="+jsonPath)
}

// configuredImage returns etcd's image in kubeadm-config, which must be one of Theseus.
func (o *operator) configuredImage(t *testing.T) string {
	t.Helper()
	image := o.imageInConfig(t)
	if !strings.Contains(image, "theseus") {
		t.Fatalf("kubeadm-config names %s", image)
	}
	return image
}

func (o *operator) imageInConfig(t *testing.T) string {
	t.Helper()
	var config struct {
		Etcd struct {
			Local struct{ ImageRepository, ImageTag string }
		}
	}
	must(t, yaml.Unmarshal([]byte(o.kubeadmConfig(t, "{.data.ClusterConfiguration}")), &config))
	return config.Etcd.Local.ImageRepository + "/etcd:" + config.Etcd.Local.ImageTag
}

// definitions returns what a rollback must restore.
func (o *operator) definitions(t *testing.T) string {
	t.Helper()
	text := o.kubeadmConfig(t, "{.data.ClusterConfiguration}{.metadata.annotations}")
	for _, n := range o.Nodes {
		text += "\n" + n.Run(t, "sha256sum /etc/kubernetes/manifests/*")
	}
	return text
}

func (o *operator) wantDefinitions(t *testing.T, want string) {
	t.Helper()
	if got := o.definitions(t); got != want {
		t.Errorf("the definitions are\n%s\nwant\n%s", got, want)
	}
}

func (o *operator) kubeadmUpgrade(t *testing.T) { o.kubeadmUpgradeKeeps(t, o.configuredImage(t)) }

// kubeadmUpgradeKeeps checks that kubeadm upgrade leaves the members on an image, and renews their certificates.
func (o *operator) kubeadmUpgradeKeeps(t *testing.T, image string) {
	for _, n := range o.Nodes {
		n.Run(t, "cp /etc/kubernetes/pki/etcd/*.crt /tmp")
	}
	load := startLoad(t, o.Cluster)
	o.outages(t, "kubeadm upgrade", func() { o.Upgrade(t) })
	for _, n := range o.Nodes {
		version := o.Kubectl(t, "--server", "https://"+n.Address+":6443", "get", "--raw", "/version")
		if !strings.Contains(version, k8scluster.NextVersion) {
			t.Errorf("the API server of %s is not upgraded: %s", n.Name, version)
		}
		for _, name := range []string{"server.crt", "peer.crt", "healthcheck-client.crt"} {
			if n.Run(t, "cat /tmp/"+name) == n.Run(t, "cat /etc/kubernetes/pki/etcd/"+name) {
				t.Errorf("kubeadm has not renewed %s on %s", name, n.Name)
			}
		}
	}
	o.wantMembers(t, image)
	load.verify(t)
}

func (o *operator) kubeadmJoinAndReset(t *testing.T) {
	theseus := o.configuredImage(t)
	load := startLoad(t, o.Cluster)
	fourth := o.AddNode(t)
	if err := o.TryJoin(t, fourth); !strings.Contains(fmt.Sprint(err), "[ERROR ImagePull]") {
		t.Fatalf("without the image, the join must fail before it adds a member: %v", err)
	}
	o.Nodes[0].Run(t, "ctr -n k8s.io images export - "+theseus+" | cat >/shared/copied")
	fourth.Run(t, "cat /shared/copied | ctr -n k8s.io images import -")
	fourth.Run(t, "ctr -n k8s.io images label "+theseus+" io.cri-containerd.pinned=pinned")
	o.Join(t, fourth)
	o.wantMembers(t, theseus)
	o.Reset(t, fourth)
	fourth.Run(t, "test ! -e /var/lib/etcd/member")
	o.wantMembers(t, theseus)
	load.verify(t)
}
