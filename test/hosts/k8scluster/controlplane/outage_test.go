package controlplane

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"theseus/test/hosts/k8scluster"
)

// outages runs a change that restarts every member. It logs for how long each client port was closed, and for how
// long each API server could not read an object.
func (o *operator) outages(t *testing.T, what string, change func()) {
	t.Helper()
	o.awaitAPIServers(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var watching sync.WaitGroup
	client := adminClient(t, o.Cluster)
	client.Timeout = probeLimit
	members := make([]time.Duration, len(o.Nodes))
	apiServers := make([]time.Duration, len(o.Nodes))
	for i, n := range o.Nodes {
		watching.Go(func() { members[i] = longestFailure(ctx, func() bool { return accepts(n) }) })
		watching.Go(func() { apiServers[i] = longestFailure(ctx, func() bool { return serves(client, n) }) })
	}
	change()
	o.awaitAPIServers(t)
	cancel()
	watching.Wait()
	t.Logf("%s: the members were down for %v, the API servers for %v", what, members, apiServers)
	if slices.Contains(members, 0) {
		t.Errorf("%s has not restarted every member", what)
	}
}

const probeLimit = 2 * time.Second

func accepts(n *k8scluster.Node) bool {
	conn, err := net.DialTimeout("tcp", n.Address+":2379", probeLimit)
	return err == nil && conn.Close() == nil
}

func serves(client *http.Client, n *k8scluster.Node) bool {
	response, err := client.Get("https://" + n.Address + ":6443/api/v1/namespaces/default")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode == http.StatusOK
}

// longestFailure returns the longest time between two successes of probe that have a failure between them.
func longestFailure(ctx context.Context, probe func() bool) (longest time.Duration) {
	pace := time.NewTicker(250 * time.Millisecond)
	defer pace.Stop()
	failing := false
	for last := time.Now(); ctx.Err() == nil; <-pace.C {
		ok := probe()
		if failing || !ok {
			longest = max(longest, time.Since(last))
		}
		if failing = !ok; ok {
			last = time.Now()
		}
	}
	return longest.Round(100 * time.Millisecond)
}

// kubeadmChangesEtcd is the control for the outages of the other scenarios. A patch changes etcd's manifest,
// so that kubeadm upgrade replaces it as it would for a new image.
func (o *operator) kubeadmChangesEtcd(t *testing.T) {
	const script = `mkdir -p /run/patches; echo 'metadata: {annotations: {changed: "yes"}}' >/run/patches/etcd.yaml
		%s upgrade node phase control-plane --certificate-renewal=false --patches /run/patches`
	load := startLoad(t, o.Cluster)
	o.outages(t, "kubeadm upgrade of etcd members", func() {
		for _, n := range o.Nodes {
			o.awaitAPIServers(t)
			n.Run(t, fmt.Sprintf(script, k8scluster.Kubeadm(o.Version)))
		}
	})
	load.verify(t)
}

// roll runs a command line of theseus that restarts every member.
func (o *operator) roll(t *testing.T, line string) {
	t.Helper()
	o.rollExpecting(t, 0, "", line)
}

func (o *operator) rollExpecting(t *testing.T, code int, text, line string) {
	t.Helper()
	const waits = `grep -cE 'Failed (deleting|creating) a mirror pod.*Timeout.*/etcd-' /var/log/kubelet.log || true`
	before := map[string]string{}
	for _, n := range o.Nodes {
		before[n.Name] = n.Run(t, waits)
	}
	o.outages(t, line, func() {
		o.expect(t, code, text, line)
		for _, n := range o.Nodes { // the command has waited for each
			o.Kubectl(t, "--server", "https://"+n.Address+":6443", "get", "--raw", "/readyz")
		}
	})
	for _, n := range o.Nodes {
		if n.Run(t, waits) != before[n.Name] {
			t.Errorf("the kubelet of %s has waited for its API server", n.Name)
		}
		n.Run(t, "grep -q -e --data-dir /etc/kubernetes/manifests/etcd.yaml")
	}
}
