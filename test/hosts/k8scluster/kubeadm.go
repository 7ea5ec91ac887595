package k8scluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// The secrets with which a node joins. They are fixed, because only this machine reaches the nodes.
const (
	token          = "thesus.0123456789abcdef"
	certificateKey = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
)

// nodeConfig is what InitConfiguration and JoinConfiguration have in common. It takes the node's address.
// The preflight checks that are ignored concern the kernel, which a node must leave alone.
const nodeConfig = `
nodeRegistration:
  taints: []
  kubeletExtraArgs: [{name: node-ip, value: %q}]
  ignorePreflightErrors: [SystemVerification, FileContent--proc-sys-net-ipv4-ip_forward]
timeouts: {controlPlaneComponentHealthCheck: 8m, etcdAPICall: 5m, kubernetesAPICall: 3m}
patches: {directory: /etc/kubernetes/patches}
`

// initConfig takes the node's address, the token, the certificate key, the Kubernetes version, etcd's image
// repository and tag, and nodeConfig. The leases are long so that busy cores cost no controller its leadership.
const initConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: %[1]q}
bootstrapTokens: [{token: %[2]q}]
certificateKey: %[3]q
%[7]s
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %[4]s
controlPlaneEndpoint: "%[1]s:6443"
encryptionAlgorithm: ECDSA-P256
imageRepository: registry.example
etcd: {local: {imageRepository: %[5]q, imageTag: %[6]q}}
dns: {imageTag: v1.12.4}
proxy: {disabled: true}
controllerManager:
  extraArgs:
  - {name: leader-elect-lease-duration, value: 60s}
  - {name: leader-elect-renew-deadline, value: 50s}
  - {name: node-monitor-grace-period, value: 5m}
  - {name: flex-volume-plugin-dir, value: /var/lib/flexvolume}
  - {name: pvclaimbinder-sync-period, value: 3s}
scheduler:
  extraArgs:
  - {name: leader-elect-lease-duration, value: 60s}
  - {name: leader-elect-renew-deadline, value: 50s}
  # A pod that misses the binding of its claim would wait five minutes for the next attempt.
  - {name: pod-max-in-unschedulable-pods-duration, value: 10s}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
volumePluginDir: /var/lib/flexvolume
oomScoreAdj: 0
makeIPTablesUtilChains: false
imageGCHighThresholdPercent: 100
evictionHard: {imagefs.available: 0%%, nodefs.available: 0%%, nodefs.inodesFree: 0%%}
clusterDNS: [%[1]q]
`

// joinConfig takes the node's address, the token, the certificate key, the first node's address, and nodeConfig.
const joinConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
controlPlane: {localAPIEndpoint: {advertiseAddress: %q}, certificateKey: %[3]q}
discovery: {bootstrapToken: {apiServerEndpoint: "%[4]s:6443", token: %[2]q, unsafeSkipCAVerification: true}}
%[5]s
`

// dnsPatch runs CoreDNS at the first node's address, which it takes, because no Service has a working one.
const dnsPatch = `spec:
  replicas: 1
  template:
    spec:
      hostNetwork: true
      nodeSelector: {kubernetes.io/hostname: cp1}
      containers:
      - name: coredns
        env: [{name: KUBERNETES_SERVICE_HOST, value: %q}, {name: KUBERNETES_SERVICE_PORT, value: "6443"}]
`

// initialize runs kubeadm init, with the given image for etcd.
func (c *Cluster) initialize(t *testing.T, n *Node, etcd string) {
	t.Helper()
	repository, tag, _ := strings.Cut(etcd, "/etcd:")
	c.write(t, "corednsdeployment.yaml", fmt.Sprintf(dnsPatch, n.Address))
	config := fmt.Sprintf(initConfig, n.Address, token, certificateKey, Version, repository, tag,
		fmt.Sprintf(nodeConfig, n.Address))
	must(t, c.kubeadm(t, n, "init --upload-certs", config))
	n.Run(t, "cp /etc/kubernetes/admin.conf /shared/kubeconfig")
}

// Join makes a node of [Cluster.AddNode] a control-plane node, with kubeadm join.
func (c *Cluster) Join(t *testing.T, n *Node) {
	t.Helper()
	must(t, c.TryJoin(t, n))
}

// TryJoin is Join, but returns kubeadm's error.
func (c *Cluster) TryJoin(t *testing.T, n *Node) error {
	t.Helper()
	return c.kubeadm(t, n, "join", fmt.Sprintf(joinConfig, n.Address, token, certificateKey, c.Nodes[0].Address,
		fmt.Sprintf(nodeConfig, n.Address)))
}

// Reset takes a node out of the cluster, with kubeadm reset.
func (c *Cluster) Reset(t *testing.T, n *Node) {
	t.Helper()
	n.Run(t, Kubeadm(c.Version)+" reset --force")
	c.Kubectl(t, "delete", "node", n.Name)
	c.Nodes = slices.DeleteFunc(c.Nodes, func(other *Node) bool { return other == n })
}

func (c *Cluster) kubeadm(t *testing.T, n *Node, command, config string) error {
	t.Helper()
	c.write(t, n.Name+".yaml", config)
	n.Run(t, "install -D -t /etc/kubernetes/patches /shared/corednsdeployment.yaml")
	_, err := n.Try(t.Context(), fmt.Sprintf("%s %s --config /shared/%s.yaml", Kubeadm(c.Version), command, n.Name))
	t.Logf("kubeadm %s has finished on %s", command, n.Name)
	return err
}

// Kubeadm returns the path, on a node, of a version's kubeadm.
func Kubeadm(version string) string { return "/opt/kubernetes/" + version + "/bin/kubeadm" }

// upgradeConfig takes the version.
const upgradeConfig = `apiVersion: kubeadm.k8s.io/v1beta4
kind: UpgradeConfiguration
apply:
  kubernetesVersion: %s
  forceUpgrade: true
  ignorePreflightErrors: [SystemVerification, CreateJob]
  patches: {directory: /etc/kubernetes/patches}
node:
  ignorePreflightErrors: [SystemVerification]
  patches: {directory: /etc/kubernetes/patches}
timeouts: {upgradeManifests: 8m, etcdAPICall: 5m, kubernetesAPICall: 3m}
`

// Upgrade moves the control plane to [NextVersion] with kubeadm upgrade, which also upgrades etcd. The kubelets
// stay as they are. Nodes that join later use the new kubeadm.
func (c *Cluster) Upgrade(t *testing.T) {
	t.Helper()
	for _, archive := range c.packKubernetes(t, NextVersion) {
		c.load(t, archive)
	}
	c.Version = NextVersion
	c.save(t)
	command := "upgrade apply"
	for _, n := range c.Nodes {
		must(t, c.kubeadm(t, n, command, fmt.Sprintf(upgradeConfig, NextVersion)))
		command = "upgrade node"
	}
}
