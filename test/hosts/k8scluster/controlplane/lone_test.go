package controlplane

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/test/hosts/k8scluster"
)

// TestLoneNode has the scenarios that need only one node. Each starts where the last one ended.
func TestLoneNode(t *testing.T) {
	o := newOperator(t, k8scluster.Reuse(t, k8scluster.Options{Nodes: 1, Etcd: "3.5"}))
	inOrder(t, []scenario{
		{"rollback after garbage collection", o.rollbackAfterCollection},
		{"resume", o.resume},
		{"update", o.update},
		{"restart loses the API server", o.restartLosesAPIServer},
		{"no API server", o.withoutAPIServer},
		{"kubeadm reset of a stopped member", o.resetStopped},
	})
}

func (o *operator) rollbackAfterCollection(t *testing.T) {
	etcd := o.EtcdImage(t, "3.5")
	n := o.Nodes[0]
	config := o.Kubectl(t, "-n", "kube-system", "get", "configmap", "kubeadm-config", "-o", "yaml")
	stock := regexp.MustCompile(`(dataDir: /var/lib/etcd)\s+imageRepository: \S+\s+imageTag: \S+`).ReplaceAllString(config, "$1")
	o.Kubectl(t, "replace", "-f", write(t, stock))
	before := o.definitions(t)

	o.expect(t, 0, "kubeadm-config", o.migration()+" --dry-run")
	n.Run(t, "crictl images >/tmp/images; ! grep localhost/theseus /tmp/images")
	o.roll(t, o.migration())
	o.wantMembers(t, o.configuredImage(t))

	// Like the kubelet, this deletes an unused image unless the runtime reports it as pinned.
	n.Run(t, fmt.Sprintf(`crictl inspecti %s | grep -q '"pinned": true' || crictl rmi %[1]s`, etcd))
	o.roll(t, "upgrade rollback --yes")
	o.wantMembers(t, etcd)
	o.wantDefinitions(t, before)
	n.Run(t, "test ! -e /var/lib/theseus-upgrade; ! ctr -n k8s.io images list | grep /etcd: | grep pinned")
}

// resume kills the migration while the member is down.
func (o *operator) resume(t *testing.T) {
	o.killAfterStop(t, o.migration()+" --no-rehearsal --verbose")
	o.expect(t, 0, "resuming", o.migration())
	o.wantMembers(t, o.configuredImage(t))
	o.expect(t, 3, joinNeedsImage, "upgrade finish --yes")
}

func (o *operator) killAfterStop(t *testing.T, line string) {
	t.Helper()
	cmd := o.command(t.Context(), strings.Fields(line)...)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	for lines := bufio.NewScanner(out); lines.Scan() && !strings.Contains(lines.Text(), "stopped in"); {
		t.Log(lines.Text())
	}
	must(t, cmd.Process.Kill())
	if err := cmd.Wait(); cmd.ProcessState.Exited() {
		t.Fatalf("theseus %s ended before the kill: %v", line, err)
	}
}

// anotherBuild returns a program that has another checksum.
func (o *operator) anotherBuild(t *testing.T) string {
	t.Helper()
	program, err := os.ReadFile(o.program)
	must(t, err)
	file := filepath.Join(t.TempDir(), "theseus")
	must(t, os.WriteFile(file, append(program, 0), 0o755))
	return file
}

func (o *operator) update(t *testing.T) {
	first := o.configuredImage(t)
	before := o.definitions(t)
	o.rollExpecting(t, 3, joinNeedsImage, "upgrade apply --yes --binary "+o.anotherBuild(t))
	if o.configuredImage(t) == first {
		t.Errorf("kubeadm-config still names %s", first)
	}
	o.wantMembers(t, o.configuredImage(t))
	o.roll(t, "upgrade rollback --yes")
	o.wantMembers(t, first)
	o.wantDefinitions(t, before)
}

// restartLosesAPIServer checks that a resumed restart still requires the API server that was ready before it.
// Without the CA, the node's kubectl never finds it ready.
func (o *operator) restartLosesAPIServer(t *testing.T) {
	const restart = "cluster restart --yes"
	n := o.Nodes[0]
	o.killAfterStop(t, restart)
	n.Run(t, "cp /etc/kubernetes/admin.conf /tmp; sed -i /certificate-authority-data/d /etc/kubernetes/admin.conf")
	o.expect(t, 3, "its API server has not come back", restart)
	n.Run(t, "mv /tmp/admin.conf /etc/kubernetes")
	o.run(t, restart)
}

// withoutAPIServer updates to an image that the inventory names. finish makes up for the edit of kubeadm-config.
func (o *operator) withoutAPIServer(t *testing.T) {
	n := o.Nodes[0]
	theseus := o.ImageAsEtcd(t)
	o.writeInventory(t, "registry.example/absent:1")
	o.expect(t, 3, "registry.example/absent:1", "upgrade apply -f prod.yaml --yes")
	o.writeInventory(t, theseus)
	n.Run(t, `mv /etc/kubernetes/manifests/kube-apiserver.yaml /tmp
		while [ -n "$(crictl ps -q --name '^kube-apiserver$')" ]; do sleep 1; done`)
	o.expect(t, 3, "edit configmap kubeadm-config", "upgrade apply -f prod.yaml --yes")
	o.wantMembers(t, theseus)
	n.Run(t, "mv /tmp/kube-apiserver.yaml /etc/kubernetes/manifests")
	o.awaitAPIServers(t)
	o.expect(t, 0, "kubeadm-config", "upgrade status -f prod.yaml")
	o.run(t, "upgrade finish -f prod.yaml --yes")
	if image := o.configuredImage(t); image != theseus {
		t.Errorf("kubeadm-config names %s, want %s", image, theseus)
	}
}

// resetStopped resets a node that has only the placeholder to tell where its data is.
func (o *operator) resetStopped(t *testing.T) {
	o.killAfterStop(t, "cluster restart -f prod.yaml --yes")
	o.Nodes[0].Run(t, `grep -q placeholder /etc/kubernetes/manifests/etcd.yaml
		rm /etc/kubernetes/admin.conf; kubeadm reset phase remove-etcd-member; test ! -e /var/lib/etcd/member`)
}
