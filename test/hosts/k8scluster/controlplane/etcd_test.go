package controlplane

import (
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/hosts/k8scluster"
)

// TestUpgradeEtcd takes a kubeadm node from etcd 3.5 to 3.7 and back, without a registry.
func TestUpgradeEtcd(t *testing.T) {
	o := newOperator(t, k8scluster.Reuse(t, k8scluster.Options{Nodes: 1, Etcd: "3.5"}))
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	login := "root@" + o.Nodes[0].Address
	before := o.etcdSettings(t)
	load := startLoad(t, o.Cluster)
	o.expect(t, 3, joinNeedsImage, "upgrade "+login+" --to 3.7 --yes --releases "+cluster.EtcdArchives(t, "3.6", "3.7"))
	load.verify(t)

	o.restartAll(t)
	o.wantEtcd(t, "3.7")
	o.wantMembers(t, o.imageInConfig(t))
	load.verifyObjects(t)

	o.dir = t.TempDir()
	o.run(t, "upgrade rollback --yes --ssh "+login)
	o.awaitAPIServers(t)
	o.wantEtcd(t, "3.5")
	if after := o.etcdSettings(t); after != before {
		t.Errorf("the settings are\n%s\nwant\n%s", after, before)
	}
	load.verifyObjects(t)
}

// TestKubeadmAfterEtcd takes etcd down to a release that API servers must know about, then up to 3.7, and then
// upgrades Kubernetes.
func TestKubeadmAfterEtcd(t *testing.T) {
	o := newOperator(t, k8scluster.Boot(t, k8scluster.Options{Nodes: 1, Etcd: "3.5"}))
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	n := o.Nodes[0]
	upgrade := "upgrade root@" + n.Address + " --yes --no-rehearsal --observe 0 --releases " +
		cluster.EtcdArchives(t, "3.5.9", "3.5", "3.6", "3.7") + " --to "
	const apiServer = `crictl ps -q --name '^kube-apiserver$'`
	old := n.Run(t, apiServer)
	o.expect(t, 0, "Kubernetes 1.34.4 shipped with etcd 3.6", upgrade+"3.5.9 --dry-run")
	o.expect(t, 3, "The plan has changed", upgrade+"3.5.9")
	if now := n.Run(t, apiServer); now == old || now == "" {
		t.Errorf("the API server was %q and is %q, want a new one", old, now)
	}

	o.expect(t, 3, joinNeedsImage, upgrade+"3.7")
	o.kubeadmUpgradeKeeps(t, o.imageInConfig(t))
	o.wantEtcd(t, "3.7")
}

// etcdSettings sorts the manifest's lines, because a flag that a rollback sets again comes last.
func (o *operator) etcdSettings(t *testing.T) string {
	t.Helper()
	return o.kubeadmConfig(t, "{.data.ClusterConfiguration}{.metadata.annotations}") +
		o.Nodes[0].Run(t, "sort /etc/kubernetes/manifests/etcd.yaml")
}

// restartAll stands for a reboot: it removes every pod, and restarts the runtime and the kubelet.
func (o *operator) restartAll(t *testing.T) {
	t.Helper()
	o.Nodes[0].Run(t, `systemctl stop kubelet; crictl rmp --force --all; sv -w 60 restart /run/service/containerd
		until crictl info >/dev/null; do sleep 1; done; systemctl start kubelet`)
	o.awaitAPIServers(t)
}

// wantEtcd runs the program called etcd in the member's container.
func (o *operator) wantEtcd(t *testing.T, minor string) {
	t.Helper()
	out := o.Nodes[0].Run(t, `crictl exec $(crictl ps -q --name '^etcd$') etcd --version`)
	if !strings.HasPrefix(out, "etcd Version: "+minor+".") {
		t.Fatalf("want etcd %s:\n%s", minor, out)
	}
}
