package controlplane

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"theseus/test/k8scluster"
)

// outages runs a change that restarts every member. It logs for how long each client port was closed, and
// which API servers were restarted.
func (o *operator) outages(t *testing.T, what string, change func()) {
	t.Helper()
	const apiServer = "crictl ps -q --name '^kube-apiserver$'"
	o.awaitAPIServers(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var watching sync.WaitGroup
	before, longest := make([]string, len(o.Nodes)), make([]time.Duration, len(o.Nodes))
	for i, n := range o.Nodes {
		before[i] = n.Run(t, apiServer)
		watching.Go(func() { longest[i] = longestClosed(ctx, n.Address+":2379").Round(time.Second) })
	}
	change()
	o.awaitAPIServers(t)
	cancel()
	watching.Wait()
	var restarted []string
	for i, n := range o.Nodes {
		if n.Run(t, apiServer) != before[i] {
			restarted = append(restarted, n.Name)
		}
	}
	t.Logf("%s: the members were down for %v; restarted API servers: %v", what, longest, restarted)
	if slices.Contains(longest, 0) {
		t.Errorf("%s has not restarted every member", what)
	}
}

// longestClosed returns the longest time for which an address refused connections before ctx ended.
func longestClosed(ctx context.Context, address string) (longest time.Duration) {
	pace := time.NewTicker(250 * time.Millisecond)
	defer pace.Stop()
	for open := time.Now(); ctx.Err() == nil; <-pace.C {
		conn, err := net.DialTimeout("tcp", address, time.Second)
		if err != nil {
			longest = max(longest, time.Since(open))
			continue
		}
		conn.Close()
		open = time.Now()
	}
	return longest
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
	o.outages(t, line, func() { o.run(t, line) })
	for _, n := range o.Nodes {
		n.Run(t, "grep -q -e --data-dir /etc/kubernetes/manifests/etcd.yaml")
	}
}
