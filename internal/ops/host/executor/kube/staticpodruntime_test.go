//go:build linux

package kube

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	runtimev1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/podimage"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

const containerdConfig = `version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = %q
  restrict_oom_score_adj = true
  disable_apparmor = true
  containerd.snapshotter = "native"
`

// bootNode runs containerd on a socket that only the kubelet's settings name. ctr is outside PATH, as under RHEL's
// sudo, and crictl is missing, as on a new kubeadm node.
const bootNode = `for dir in /run /var/lib /opt /usr/local/bin; do mount -t tmpfs node $dir; done
mkdir /run/bin /var/lib/kubelet
ln -s /usr/bin/* /run/bin
mv /run/bin/ctr /usr/local/bin
rm -f /run/bin/crictl
echo "containerRuntimeEndpoint: unix://$1/cri.sock" >/var/lib/kubelet/config.yaml
exec containerd --config "$1/config.toml" --address "$1/cri.sock" --log-level error`

// realNode returns the executor of a pod on a real containerd, which has namespaces of its own.
func realNode(t *testing.T, image string) (*staticPod, runtimev1.RuntimeServiceClient) {
	t.Helper()
	short.SkipExternal(t)
	if _, err := exec.LookPath("containerd"); err != nil || os.Getuid() != 0 {
		cluster.Missing(t, "this test needs root and containerd")
	}
	dir := t.TempDir()
	hosttest.WriteFile(t, filepath.Join(dir, "config.toml"), fmt.Sprintf(containerdConfig, image))
	node := exec.CommandContext(t.Context(), "sh", "-ec", "mount -t proc proc /proc\n"+bootNode, "sh", dir)
	node.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET,
		Unshareflags: syscall.CLONE_NEWNS}
	node.Stderr = t.Output()
	must(t, node.Start())
	t.Cleanup(func() { _ = node.Wait() })
	conn, err := grpc.NewClient("unix://"+dir+"/cri.sock", grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	kubelet := runtimev1.NewRuntimeServiceClient(conn)
	hosttest.WaitFor(t, "containerd", func() bool {
		conn.ResetConnectBackoff()
		_, err := kubelet.Version(t.Context(), &runtimev1.VersionRequest{})
		return err == nil
	})
	manifest := filepath.Join(t.TempDir(), "etcd.yaml")
	hosttest.WriteFile(t, manifest,
		"kind: Pod\nmetadata:\n  name: etcd\nspec:\n  containers:\n  - name: etcd\n    command: [etcd]\n    image: "+image+"\n")
	x := open(t, executor.Spec{Kind: "staticpod", Manifest: manifest}).(*staticPod)
	x.SetPrefix([]string{"nsenter", "-m", "-p", "-n", "-t", fmt.Sprint(node.Process.Pid),
		"env", "PATH=/run/bin", "CONTAINERD_SNAPSHOTTER=native"})
	return x, kubelet
}

// runPod starts the member's pod as a kubelet would, and returns the ID of its container.
func runPod(t *testing.T, kubelet runtimev1.RuntimeServiceClient, image string) string {
	t.Helper()
	labels := map[string]string{"io.kubernetes.pod.name": "etcd-cp1", "io.kubernetes.container.name": "etcd"}
	network := &runtimev1.NamespaceOption{Network: runtimev1.NamespaceMode_NODE}
	config := &runtimev1.PodSandboxConfig{
		Metadata: &runtimev1.PodSandboxMetadata{Name: "etcd-cp1"}, Labels: labels, LogDirectory: "/run/logs",
		Linux: &runtimev1.LinuxPodSandboxConfig{
			SecurityContext: &runtimev1.LinuxSandboxSecurityContext{NamespaceOptions: network},
		},
	}
	pod, err := kubelet.RunPodSandbox(t.Context(), &runtimev1.RunPodSandboxRequest{Config: config})
	must(t, err)
	created, err := kubelet.CreateContainer(t.Context(), &runtimev1.CreateContainerRequest{
		PodSandboxId: pod.PodSandboxId, SandboxConfig: config,
		Config: &runtimev1.ContainerConfig{
			Metadata: &runtimev1.ContainerMetadata{Name: "etcd"}, Image: &runtimev1.ImageSpec{Image: image},
			Labels: labels, LogPath: "0.log",
		},
	})
	must(t, err)
	_, err = kubelet.StartContainer(t.Context(), &runtimev1.StartContainerRequest{ContainerId: created.ContainerId})
	must(t, err)
	return created.ContainerId
}

func TestNodeWithoutCrictl(t *testing.T) {
	tier.Need(t, tier.Long)
	ctx := t.Context()
	image := podimage.Name("0123456789ab")
	x, kubelet := realNode(t, image)
	must(t, x.CheckLoad(ctx))
	if err := x.LoadProgram(ctx, hosttest.Sleeper(t), image); !errors.Is(err, podimage.ErrNoShell) {
		t.Fatalf("load: %v", err)
	}
	if all, err := x.Recall(ctx); err != nil || len(all) != 1 || all[0].Copy.Image != image {
		t.Errorf("the kept images are %+v, %v", all, err)
	}
	_, err := x.pull(ctx, "localhost/absent:1", "")
	hosttest.Refused(t, err, executor.ProgramMissing, "ImagePullBackOff")

	// The runtime loses the image, and the saved copy brings it back.
	must(t, x.runtime().Script(ctx, nil, t.Output(), `run_ctr -n k8s.io images rm --sync "$1"`, image))
	hosttest.WaitFor(t, "the loss of the image", func() bool {
		_, err := x.findImage(ctx, image)
		return err != nil
	})
	candidate, err := x.Candidate(ctx, executor.Program{})
	must(t, err)
	if version, err := candidate.Version(ctx); !strings.Contains(version, "3.9.9") {
		t.Errorf("the image printed %q, %v", version, err)
	}

	id := runPod(t, kubelet, image)
	if st := hosttest.Inspect(t, x); st.ID != id || st.PID == 0 || st.Program.Image != image {
		t.Errorf("the running member is %+v", st)
	}
	hosttest.WaitFor(t, "the log", func() bool {
		lines, _ := x.Logs(ctx, 1)
		return slices.Equal(lines, []string{"ready"})
	})
	_, err = kubelet.StopContainer(ctx, &runtimev1.StopContainerRequest{ContainerId: id})
	must(t, err)
	_, stopped, err := x.look(ctx)
	must(t, err)
	x.removeExited(ctx, stopped)
	if _, o, err := x.look(ctx); err != nil || len(o.containers) != 0 || !o.ready {
		t.Errorf("after the removal: %+v, %v", o, err)
	}
}
