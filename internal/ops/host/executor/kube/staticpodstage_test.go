package kube

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

// stagingRuntime stands in for crictl and ctr, with images that hold only etcd and etcdctl.
const stagingRuntime = `case $1 in
inspecti) case $2 in nonroot:1) uid='{"value": "1000"}' ;; *) uid=null ;; esac
	echo '{"status": {"id": "sha256:1", "uid": '"$uid"'}, "info": {"imageSpec": {"config": {"Cmd": ["etcd"]}}}}' ;;
pull) echo "no registry" >&2; exit 1 ;;
try) case $3 in
	etcd) echo "etcd Version: 3.7.3" ;;
	etcdctl) echo "unknown flag: --version"; exit 1 ;;
	*) echo "ctr: failed to create shim task: exec: \"$3\": stat $3: no such file or directory"; exit 1 ;;
	esac ;;
esac`

func TestStaticPodStage(t *testing.T) {
	short.SkipSlow(t)
	const env = "    env:"
	for _, c := range []struct{ name, from, to, image, beside, want string }{
		{name: "plain"},
		{name: "probe of older kubeadm", from: env, to: "    livenessProbe: {exec: {command: [/bin/sh, -ec, etcdctl get foo]}}\n" + env,
			want: "has no shell (/bin/sh), which the member's livenessProbe needs: use httpGet"},
		{name: "etcdctl probe", from: env, to: "    livenessProbe: {exec: {command: [etcdctl, endpoint, health]}}\n" + env},
		{name: "wget probe", from: env, to: "    readinessProbe: {exec: {command: [wget, localhost]}}\n" + env, want: "has no wget"},
		{name: "mounted script", from: env, to: "    lifecycle: {postStart: {exec: {command: [/data/hook.sh]}}}\n" + env, want: "postStart hook"},
		{name: "shell command", from: "    - etcd\n", to: "    - /bin/sh\n    - -c\n    - exec etcd\n", want: "has no shell (/bin/sh), which the member's command needs"},
		{name: "flags alone", from: "    command:\n    - etcd\n", to: "    args:\n", want: "has no entrypoint"},
		{name: "certificate in the image", from: "--name=one", to: "--cert-file=/pki/a.crt", want: "has no /pki/a.crt"},
		{name: "always pulled", from: env, to: "    imagePullPolicy: Always\n" + env, want: "imagePullPolicy: IfNotPresent"},
		{name: "Latin-1 comment", from: env, to: "# caf\xe9\n" + env, want: "the kubelet cannot read"},
		{name: "latest", image: "theseus", want: "imagePullPolicy: IfNotPresent"},
		{name: "another user", image: "nonroot:1", want: "securityContext.runAsUser"},
		{name: "user is set", image: "nonroot:1", from: env, to: "    securityContext: {runAsUser: 0}\n" + env},
		{name: "emptyDir", from: "hostPath: {path: /data, type: DirectoryOrCreate}", to: "emptyDir: {}", want: "stopping the pod would delete it"},
		{name: "WAL on no volume", from: "--name=one", to: "--wal-dir=/wal", want: "stopping the pod would delete it"},
		{name: "backup copy", beside: "etcd.yaml.bak", want: "etcd.yaml.bak defines pod etcd too"},
		{name: "hidden copy", beside: ".etcd.yaml"},
	} {
		dir := filepath.Join(t.TempDir(), "manifests")
		must(t, os.Mkdir(dir, 0o700))
		text := strings.ReplaceAll(podText, "DATA", "/data")
		hosttest.WriteFile(t, filepath.Join(dir, "etcd.yaml"), strings.Replace(text, c.from, c.to, 1))
		if c.beside != "" {
			hosttest.WriteFile(t, filepath.Join(dir, c.beside), text)
		}
		runtime := []string{"sh", "-c", stagingRuntime, "sh"}
		x := open(t, executor.Spec{Kind: "staticpod", Manifest: filepath.Join(dir, "etcd.yaml"), Crictl: runtime, TryImage: append(runtime[:4:4], "try", "{image}")})
		if c.image == "" {
			c.image = "theseus:1"
		}
		if _, err := x.Stage(t.Context(), executor.Program{Image: c.image}); (err == nil) != (c.want == "") || !strings.Contains(hosttest.ErrorText(err), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
}

// TestStaticPodNeighbors does not take other pods whose names start with "etcd-" for the member's.
func TestStaticPodNeighbors(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "manifests")
	must(t, os.Mkdir(dir, 0o700))
	hosttest.WriteFile(t, filepath.Join(dir, "etcd.yaml"), strings.ReplaceAll(podText, "DATA", "/data"))
	hosttest.WriteFile(t, filepath.Join(dir, "events.yaml"), strings.Replace(podText, "  name: etcd\n  namespace", "  name: etcd-events\n  namespace", 1))
	labels := func(pod string) string {
		return `"labels": {"io.kubernetes.pod.name": "` + pod + `", "io.kubernetes.pod.namespace": "kube-system", "io.kubernetes.container.name": "etcd"}`
	}
	answer := `{"containers": [{"id": "1", "state": "CONTAINER_RUNNING", ` + labels("etcd-events-node1") + `}], "items": [{"state": "SANDBOX_READY", ` + labels("etcd-events-node1") +
		`}, {"state": "SANDBOX_READY", "annotations": {"kubernetes.io/config.source": "api"}, ` + labels("etcd-backup-x7") + `}]}`
	x := open(t, executor.Spec{Kind: "staticpod", Manifest: filepath.Join(dir, "etcd.yaml"), Crictl: []string{"sh", "-c", `echo "$0"`, answer}})
	if st := hosttest.Inspect(t, x); st.Running {
		t.Fatalf("State: %+v", st)
	}
	hosttest.Do(t, "stop", x.Stop)
}

func TestPullFailure(t *testing.T) {
	said := `E1228 log.go:32] "PullImage from image service failed" ` + strings.Repeat(`failed to pull \"a:1\": `, 20) +
		`image="a:1" level=fatal msg="pulling image: failed to resolve reference \"a:1\": a:1: not found"`
	if got, _ := pullFailure(&hostshell.ExitError{Code: 1, Said: said}); got != "a:1: not found" {
		t.Errorf("got %q", got)
	}
}
