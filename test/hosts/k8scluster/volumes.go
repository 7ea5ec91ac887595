package k8scluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
)

const storageClass = `apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
`

// volume takes the volume's name and the node's. No volume is used twice, so a new claim always gets an empty one.
const volume = `---
apiVersion: v1
kind: PersistentVolume
metadata: {name: %[1]s}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /var/volumes/%[1]s}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[2]s]}]}]}
`

const volumesPerNamespace = 16

// Namespace creates a namespace, and volumes for its claims on the first node. The test's cleanup deletes the
// namespace, and after a failure first logs what was in it.
func (c *Cluster) Namespace(t testing.TB) string {
	t.Helper()
	name := "test-" + strings.ToLower(rand.Text()[:8])
	objects := "apiVersion: v1\nkind: Namespace\nmetadata: {name: " + name + "}\n"
	mkdir := "mkdir -p"
	for i := range volumesPerNamespace {
		objects += fmt.Sprintf(volume, fmt.Sprint(name, "-", i), c.Nodes[0].Name)
		mkdir += fmt.Sprint(" /var/volumes/", name, "-", i)
	}
	c.Nodes[0].Run(t, mkdir)
	c.Kubectl(t, "create", "--validate=false", "-f", c.write(t, name+".yaml", objects))
	t.Cleanup(func() {
		if t.Failed() {
			out, err := c.Try(context.Background(), "kubectl", "-n", name, "get", "pods,pvc,events")
			t.Logf("the namespace: %v\n%s", err, out)
			out, err = c.Nodes[0].Try(context.Background(), "tail -n 10 /var/log/pods/"+name+"_*/*/*.log | cut -c-500")
			t.Logf("its logs: %v\n%s", err, out)
		}
		c.Kubectl(t, "delete", "namespace", name, "--wait=false")
	})
	c.Await(t, "the namespace's service account", func() error {
		_, err := c.Try(t.Context(), "kubectl", "-n", name, "get", "serviceaccount", "default")
		return err
	})
	return name
}

// VolumeDir returns the directory of a bound claim, on the first node.
func (c *Cluster) VolumeDir(t testing.TB, namespace, claim string) string {
	t.Helper()
	name := c.Kubectl(t, "-n", namespace, "get", "pvc", claim, "-o", "jsonpath={.spec.volumeName}")
	if name == "" {
		t.Fatalf("the claim %s is not bound", claim)
	}
	return "/var/volumes/" + name
}
