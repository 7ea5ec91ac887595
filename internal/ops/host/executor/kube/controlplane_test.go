package kube

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

const apiServerText = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: kube-apiserver
    image: registry.example/kube-apiserver:1
    command: [kube-apiserver, --secure-port=6443, "--etcd-servers=https://127.0.0.1:2379"]
`

// runningAPIServer returns the executor of a member, and the manifest of the API server beside it. The
// stand-in runs one pod, so the member has no manifest.
func runningAPIServer(t *testing.T) (*kubelet, *staticPod, string) {
	t.Helper()
	short.SkipSlow(t)
	dir := t.TempDir()
	program := filepath.Join(dir, "idle")
	must(t, os.WriteFile(program, []byte("#!/bin/sh\nexec sleep 600\n"), 0o755))
	images := map[string]string{"registry.example/kube-apiserver:1": program}
	k, x := startKubelet(t, dir, executor.Spec{}, apiServerText, images)
	hosttest.WaitFor(t, "the first start", func() bool { return hosttest.Inspect(t, x).Running })
	return k, x.beside("member.yaml"), x.manifest
}

func TestControlPodStopsAndStarts(t *testing.T) {
	_, x, manifest := runningAPIServer(t)
	expect := func(running bool) {
		t.Helper()
		got, err := x.ControlPods(t.Context())
		must(t, err)
		want := []executor.ControlPod{{
			Component: executor.APIServer, Manifest: manifest, Parked: !running, Running: running,
			EtcdServers: []string{"https://127.0.0.1:2379"},
		}}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatal(diff)
		}
	}
	expect(true)
	must(t, x.CheckPod(t.Context(), manifest))
	for range 2 {
		hosttest.Do(t, "stop", func(ctx context.Context) error { return x.StopPod(ctx, manifest) })
		expect(false)
	}
	for range 2 {
		hosttest.Do(t, "start", func(ctx context.Context) error { return x.StartPod(ctx, manifest) })
		expect(true)
		if _, err := os.Stat(filepath.Dir(x.side)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("a parked manifest is left: %v", err)
		}
		// A start that is killed can leave the manifest in both places.
		must(t, os.MkdirAll(filepath.Dir(x.side), 0o700))
		hosttest.WriteFile(t, x.beside(manifest).side, apiServerText)
		expect(true)
	}
	if text, err := os.ReadFile(manifest); err != nil || string(text) != apiServerText {
		t.Errorf("the manifest has changed: %s, %v", text, err)
	}
}

func TestControlPodThatWouldNotComeBack(t *testing.T) {
	k, x, manifest := runningAPIServer(t)
	must(t, os.Remove(filepath.Join(k.state, "images", imageFile("registry.example/kube-apiserver:1"))))
	hosttest.Refused(t, x.CheckPod(t.Context(), manifest), executor.ProgramMissing, "ImagePullBackOff")

	hosttest.Do(t, "stop", func(ctx context.Context) error { return x.StopPod(ctx, manifest) })
	hosttest.Refused(t, x.StartPod(t.Context(), manifest), executor.ProgramMissing, "ImagePullBackOff")
	if _, err := os.Stat(manifest); err != nil {
		t.Errorf("the manifest is not back: %v", err)
	}

	hosttest.WriteFile(t, manifest+".bak", apiServerText)
	if err := x.CheckPod(t.Context(), manifest); !strings.Contains(hosttest.ErrorText(err), "both define pod") {
		t.Errorf("with two manifests: %v", err)
	}
	if err := x.StopPod(t.Context(), manifest+".gone"); !errors.Is(err, executor.ErrNoManifest) {
		t.Errorf("without a manifest: %v", err)
	}
}

func TestEtcdServers(t *testing.T) {
	for containers, want := range map[string][]string{
		`{command: [kube-apiserver], args: [--etcd-servers, "http://a:1,http://b:1"]}`: {"http://a:1", "http://b:1"},
		`{command: [sh, -c, "exec kube-apiserver --etcd-servers='http://a:1' >log"]}`:  {"http://a:1"},
		`{args: [--, kube-apiserver, "--etcd-servers-overrides=/events#a:1;b:1"]}`:     {"a:1", "b:1"},
		`{args: [--etcd-servers=a]}, {name: kube-apiserver, args: [--etcd-servers=b]}`: {"b"},
		`{args: [--etcd-servers]}`: nil,
	} {
		m, err := parseComponent([]byte("metadata: {name: kube-apiserver}\nspec: {containers: [" + containers + "]}"))
		must(t, err)
		if got := etcdServers(m); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", containers, got, want)
		}
	}
}

func FuzzParseComponent(f *testing.F) {
	f.Add([]byte(apiServerText))
	f.Add([]byte("spec: {containers: []}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := parseComponent(text)
		if err != nil {
			return
		}
		for _, server := range etcdServers(m) {
			if strings.ContainsAny(server, ",;# ") {
				t.Errorf("%q is not one URL", server)
			}
		}
	})
}
