package executor

import (
	"context"
	"errors"
)

// Component is a part of a Kubernetes control plane, by the name of its pod.
type Component string

// The components that remember what they have read from the cluster.
const (
	APIServer         Component = "kube-apiserver"
	ControllerManager Component = "kube-controller-manager"
	Scheduler         Component = "kube-scheduler"
)

// ControlPod is the static pod of a component, on a member's host.
type ControlPod struct {
	Component Component
	Manifest  string // its path in the kubelet's directory
	Parked    bool   // StopPod has moved the manifest out of that directory
	Running   bool
	// EtcdServers are the URLs in an API server's --etcd-servers and --etcd-servers-overrides.
	EtcdServers []string
}

// ErrNoManifest is the error for a pod whose manifest is neither in place nor parked.
var ErrNoManifest = errors.New("its manifest is missing")

// ControlPlane is an executor whose member may share its kubelet with a Kubernetes control plane. A pod
// is named by its [ControlPod.Manifest].
type ControlPlane interface {
	// ControlPods returns the pods whose manifests are beside the member's, or parked. It changes nothing.
	ControlPods(ctx context.Context) ([]ControlPod, error)
	// CheckPod returns nil if the pod can be stopped and would come back.
	CheckPod(ctx context.Context, manifest string) error
	// StopPod parks the manifest, and waits until the pod has ended. It is idempotent.
	StopPod(ctx context.Context, manifest string) error
	// StartPod puts the manifest back, and waits until the container runs. It is idempotent. A
	// [*StartError] means that the manifest is back, so the kubelet keeps trying.
	StartPod(ctx context.Context, manifest string) error
}
