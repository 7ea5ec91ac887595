package kube

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

const idleImage, nextImage = "registry.example/etcd:3.4", "registry.example/etcd:3.5"

// idlePod returns a running pod whose container only waits. It has no grace period.
func idlePod(t *testing.T) (*kubelet, *staticPod) {
	t.Helper()
	short.SkipSlow(t)
	dir := t.TempDir()
	program := filepath.Join(dir, "idle")
	must(t, os.WriteFile(program, []byte("#!/bin/sh\nexec sleep 600\n"), 0o755))
	text := strings.NewReplacer("DATA", "/data", "spec:\n", "spec:\n  terminationGracePeriodSeconds: 0\n").Replace(podText)
	k, x := startKubelet(t, dir, executor.Spec{}, text, map[string]string{idleImage: program, nextImage: program})
	hosttest.WaitFor(t, "the first start", func() bool { return hosttest.Inspect(t, x).Running })
	return k, x
}

func TestStaticPodRestartIsNoCrash(t *testing.T) {
	_, x := idlePod(t)
	before := hosttest.Inspect(t, x)
	hosttest.Do(t, "stop", x.Stop)
	hosttest.Do(t, "start", x.Start)
	if now := hosttest.Inspect(t, x); !now.Running || now.ID == before.ID {
		t.Errorf("after the restart: %+v", now)
	}
}

func TestStaticPodNamesAMissingImage(t *testing.T) {
	k, x := idlePod(t)
	hosttest.Do(t, "stop", x.Stop)
	must(t, os.Remove(filepath.Join(k.state, "images", imageFile(idleImage))))
	hosttest.Refused(t, x.CheckStart(t.Context(), executor.Program{}), executor.ProgramMissing, "deletes unused images")
	hosttest.Refused(t, x.Start(t.Context()), executor.ProgramMissing, "ImagePullBackOff")

	// The image may also go after Start has seen it, which leaves a pod without a container.
	f, err := x.read(t.Context())
	must(t, err)
	hosttest.Refused(t, x.notStarted(t.Context(), f, observed{ready: true}), executor.ProgramMissing, "ImagePullBackOff")
}

// The host has no kubelet unit, so the executor cannot tell beforehand that the kubelet is stopped.
func TestStaticPodStopPutsTheManifestBack(t *testing.T) {
	k, x := idlePod(t)
	k.stopped.Store(true)
	check := func(err error) {
		t.Helper()
		if !errors.Is(err, executor.ErrStillRunning) || !strings.Contains(err.Error(), "back in place") {
			t.Errorf("Stop: %v", err)
		}
		if _, err := os.Stat(x.manifest); err != nil {
			t.Fatal(err)
		}
	}
	interrupted, cancel := context.WithCancel(t.Context())
	defer cancel()
	f, err := x.read(t.Context())
	must(t, err)
	must(t, x.move(t.Context(), x.manifest, x.side))
	cancel()
	check(x.awaitStop(interrupted, f))

	calls := filepath.Join(k.state, "calls")
	must(t, os.Remove(calls))
	x.patience = time.Second
	check(x.Stop(t.Context()))
	// The fifth poll comes after the patience has run out. A slower machine polls less often.
	log, err := os.ReadFile(calls)
	if polls := strings.Count(string(log), "pods\n"); err != nil || polls > 5 {
		t.Errorf("%d polls of the runtime, %v", polls, err)
	}
}

func TestStaticPodRefusesARewrittenManifest(t *testing.T) {
	for _, c := range []struct{ dir, from, to, want string }{
		{dir: "rke2/agent/pod-manifests", want: "set etcd-image"},
		{"manifests", "registry.example/etcd", "docker.io/rancher/hardened-etcd", "set etcd-image"},
		{"manifests", "kube-system", "openshift-etcd", "OpenShift's etcd operator rewrites"},
	} {
		manifest := filepath.Join(t.TempDir(), c.dir, "etcd.yaml")
		must(t, os.MkdirAll(filepath.Dir(manifest), 0o700))
		hosttest.WriteFile(t, manifest, strings.Replace(podText, c.from, c.to, 1))
		x := open(t, executor.Spec{Kind: "staticpod", Manifest: manifest, Crictl: []string{"false"}})
		_, err := x.Stage(t.Context(), executor.Program{Image: "theseus:1"})
		if !strings.Contains(hosttest.ErrorText(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
