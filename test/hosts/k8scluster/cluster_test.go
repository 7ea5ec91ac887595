package k8scluster

import (
	"fmt"
	"testing"
)

// service takes the image.
const service = `apiVersion: v1
kind: Service
metadata: {name: one}
spec: {clusterIP: None, selector: {app: one}}
---
apiVersion: v1
kind: Pod
metadata: {name: one, labels: {app: one}}
spec:
  containers: [{name: one, image: %q, command: [etcd, "--listen-client-urls=http://0.0.0.0:2379",
    "--advertise-client-urls=http://one:2379"]}]
`

// TestCluster checks a control plane that kubeadm creates on Theseus, and the network of its pods.
func TestCluster(t *testing.T) {
	c := Boot(t, Options{Nodes: 1})
	if routes := c.Nodes[0].Run(t, "ip route show default"); routes != "" {
		t.Errorf("the node has a route out: %s", routes)
	}
	t.Run("a pod is reached by name", func(t *testing.T) {
		namespace := c.Namespace(t)
		c.Kubectl(t, "-n", namespace, "apply", "-f", c.write(t, "one.yaml", fmt.Sprintf(service, c.Image(t))))
		c.Await(t, "a connection from this machine", func() error {
			conn, err := c.Dial(t.Context(), "one."+namespace+".svc.cluster.local:2379")
			if err != nil {
				return err
			}
			return conn.Close()
		})
		c.Kubectl(t, "-n", namespace, "exec", "one", "--", "etcdctl", "--endpoints", "one."+namespace+":2379", "put", "k", "v")
	})
}
