package kube

import (
	"bytes"
	"context"
	"fmt"
	"path"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
)

// A placeholder takes the place of a parked manifest if the node's API server has only this member.
//
// That API server hangs while the member is stopped. Without a manifest, the kubelet's main loop would try again
// and again to delete the mirror pod, for 34 seconds each time, and would not see the manifest come back. A
// placeholder has the pod's name, so the mirror pod is left alone.
//
// The kubelet rejects the placeholder because of its OS label, and so makes no call for it. A kubelet before 1.23
// accepts it, but finds no image. It has two containers so that no release of Theseus takes it for a member.
const (
	placeholderHead = "# Theseus has stopped this member."
	placeholderText = placeholderHead + `
# To start it by hand, move %q over this file.
apiVersion: v1
kind: Pod
metadata:
  name: %q
  namespace: %q
  labels: {` + osLabel + `: ` + placeholderOS + `}
spec:
  hostNetwork: true
  containers:
  - {name: stopped, image: theseus.invalid/none, imagePullPolicy: Never}
  - {name: placeholder, image: theseus.invalid/none, imagePullPolicy: Never}
`
	// kubeadm reset finds the data to delete by this volume.
	dataVolume        = "etcd-data"
	placeholderVolume = "  volumes: [{name: " + dataVolume + ", hostPath: {path: %q}}]\n"

	osLabel       = "kubernetes.io/os"
	placeholderOS = "stopped-by-theseus"
)

func isPlaceholder(text []byte) bool { return bytes.HasPrefix(text, []byte(placeholderHead)) }

// servesAPIServerAlone reports whether the node has an API server with no other member to turn to.
func (f manifestFile) servesAPIServerAlone() bool {
	_, found := f.dependentAPIServer()
	return found
}

func (f manifestFile) dependentAPIServer() (neighbor, bool) {
	return lists.Find(f.neighbors, func(n neighbor) bool {
		m, err := parseComponent([]byte(n.text))
		return executor.Component(n.pod) == executor.APIServer && err == nil && len(etcdServers(m)) == 1
	})
}

// park takes the manifest out of the kubelet's directory.
func (x *staticPod) park(ctx context.Context, f manifestFile) error {
	if err := x.removeDelay(ctx, f); err != nil {
		return err
	}
	if x.component || !f.servesAPIServerAlone() {
		return x.move(ctx, x.manifest, x.side)
	}
	if err := x.transfer(ctx, copyScript, x.manifest, x.side); err != nil {
		return err
	}
	text := fmt.Appendf(nil, placeholderText, x.side, f.pod, f.namespace)
	if dir := f.spec.volume(dataVolume).HostPath.Path; dir != "" {
		text = fmt.Appendf(text, placeholderVolume, dir)
	}
	return x.WriteFile(ctx, x.manifest, text)
}

// Both scripts put $1 at $3 in one step. $2 is a temporary name that the kubelet ignores.
const (
	copyScript = `mkdir -p -- "$(dirname -- "$3")" && cp -aL -- "$1" "$2" && flush "$2" && ` +
		`mv -f -- "$2" "$3" && flush "$(dirname -- "$3")"`
	moveScript = copyScript + ` && rm -f -- "$1" && flush "$(dirname -- "$1")"`
)

func (x *staticPod) move(ctx context.Context, from, to string) error {
	return x.transfer(ctx, moveScript, from, to)
}

func (x *staticPod) transfer(ctx context.Context, script, from, to string) error {
	// The caller has read a real manifest, but a second operator may have parked it since.
	const guard = `[ "$(head -n 1 -- "$1")" != "$4" ] || exit 0; `
	temporary := path.Join(path.Dir(to), "."+path.Base(to)+".theseus-upgrade")
	if _, err := x.Script(ctx, guard+script, from, temporary, to, placeholderHead); err != nil {
		return fmt.Errorf("move %s to %s: %w: run as root, or set host.sudo", from, to, err)
	}
	return nil
}
