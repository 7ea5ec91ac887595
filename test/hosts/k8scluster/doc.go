// Package k8scluster boots a real Kubernetes cluster for a test. Its nodes are unprivileged containers on a
// private network with no route out. Each runs its own containerd, a kubelet and sshd, and kubeadm sets them up.
//
// The nodes and the pods share one subnet, which this machine reaches. There is no kube-proxy, so the address of
// a Service does not work; headless Services, DNS and port forwards do. Nothing can be pulled: the tests import
// every image.
//
// `make long AREA="kubernetes-kubeadm kubernetes-helm"` builds the programs with build.sh, and runs the tests below this directory. They need:
//
//	THESEUS_KUBERNETES          the directory that build.sh filled; without it they are skipped
//	THESEUS_KUBERNETES_CLUSTER  optional: a cluster that a test with -keep has left running, for [Reuse]
//	THESEUS_DIST                optional: the output of `make dist`, whose image is then used
//
// A node ends by itself after four hours.
package k8scluster
