package controlplane

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/host/pki"
	"theseus/test/hosts/emergencies"
	"theseus/test/hosts/k8scluster"
)

// TestEmergencies breaks the etcd of a kubeadm node, and repairs it with the commands that top advises.
func TestEmergencies(t *testing.T) {
	o := newOperator(t, k8scluster.Boot(t, k8scluster.Options{Nodes: 1, Etcd: "3.5"}))
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	o.Kubectl(t, "create", "configmap", "kept", "--from-literal", "key=value")
	const damage = `head -c 8192 /dev/zero | dd of=/var/lib/etcd/member/snap/db conv=notrunc`
	inOrder(t, []scenario{
		{"damaged database", func(t *testing.T) { o.survive(t, damage, true, "damaged") }},
		{"wrong flag", func(t *testing.T) {
			o.survive(t, `sed -i 's/^\( *- \)--name=.*/&\n\1--snapshot-cuont=1000/' /tmp/etcd.yaml`, true, "snapshot-cuont")
		}},
		{"expired certificates", func(t *testing.T) { o.survive(t, o.expiry(t), false, "expired") }},
	})
}

// survive runs a script while etcd is stopped and its manifest is /tmp/etcd.yaml, and then follows the advice.
func (o *operator) survive(t *testing.T, script string, exits bool, cause string) {
	n := o.Nodes[0]
	n.Run(t, `mv /etc/kubernetes/manifests/etcd.yaml /tmp
		while [ -n "$(crictl ps -q --name '^etcd$')" ]; do sleep 1; done
		crictl ps -aq --name '^etcd$' | xargs -r crictl rm || true`)
	n.Run(t, script)
	state := "running"
	if exits {
		state = "exited"
	}
	n.Run(t, `mv /tmp/etcd.yaml /etc/kubernetes/manifests
		until [ -n "$(crictl ps -q --name '^etcd$' --state `+state+`)" ]; do sleep 1; done`)
	emergencies.Trouble{Cause: cause}.Repair(t, func(line string) (string, bool) {
		out, err := o.command(t.Context(), strings.Fields(line)[1:]...).CombinedOutput()
		return string(out), err == nil
	}, "root@"+n.Address)
	o.awaitAPIServers(t)
	if got := o.Kubectl(t, "get", "configmap", "kept", "-o", "jsonpath={.data.key}"); got != "value" {
		t.Errorf("the ConfigMap has %q", got)
	}
}

// expiry returns a script that replaces etcd's certificates with ones that have expired.
func (o *operator) expiry(t *testing.T) (script string) {
	const dir = "/etc/kubernetes/pki/etcd/"
	read := func(file string) []byte { return []byte(o.Nodes[0].Run(t, "cat "+dir+file)) }
	key, err := pki.ParseKey(read("ca.key"))
	must(t, err)
	ca := pki.ParseCertificates(read("ca.crt"))[0]
	for _, file := range []string{"server.crt", "peer.crt", "healthcheck-client.crt"} {
		cert := pki.ParseCertificates(read(file))[0]
		cert.NotAfter = time.Now().Add(-time.Minute)
		cert.Raw, err = x509.CreateCertificate(rand.Reader, cert, ca, cert.PublicKey, key)
		must(t, err)
		script += fmt.Sprintf("echo '%s' >%s\n", pki.EncodeCertificates(cert), dir+file)
	}
	return script
}
