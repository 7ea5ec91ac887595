package kube

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestPlaceholderBesideAnAPIServer(t *testing.T) {
	k, x := idlePod(t)
	apiServer := filepath.Join(k.manifests, ignoredManifest)
	hosttest.WriteFile(t, apiServer, apiServerText)
	before, err := x.read(t.Context())
	must(t, err)

	hosttest.Do(t, "stop", x.Stop)
	hosttest.Do(t, "stop again", x.Stop)
	must(t, x.park(t.Context(), before)) // a second operator, who read the manifest before the stop
	must(t, x.Finish(t.Context()))
	text, err := os.ReadFile(x.manifest)
	must(t, err)
	if pod, err := parsePod(text); err != nil || pod.Metadata.Name != "etcd" || pod.Metadata.Namespace != "kube-system" {
		t.Errorf("the placeholder does not keep the pod's name: %v\n%s", err, text)
	}
	if _, err := parseManifest(text); !errors.Is(err, errManifest) {
		t.Errorf("the placeholder passes for a member: %v", err)
	}
	if st := hosttest.Inspect(t, x); st.Running || st.Program.Image != idleImage {
		t.Errorf("after the stop: %+v", st)
	}

	must(t, os.Rename(x.side, x.side+".lost"))
	if err := x.Start(t.Context()); !errors.Is(err, executor.ErrNoManifest) {
		t.Errorf("with only a placeholder: %v", err)
	}
	must(t, os.Rename(x.side+".lost", x.side))
	hosttest.Do(t, "start", x.Start)
	if text, err := os.ReadFile(x.manifest); err != nil || string(text) != string(before.text) {
		t.Errorf("the manifest has changed: %v\n%s", err, text)
	}

	hosttest.WriteFile(t, apiServer, strings.Replace(apiServerText, ":2379", ":2379,https://other:2379", 1))
	hosttest.Do(t, "stop", x.Stop)
	if _, err := os.Stat(x.manifest); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("an API server with two members needs no placeholder: %v", err)
	}
}

func TestReplaceBesideAnAPIServer(t *testing.T) {
	k, x := idlePod(t)
	hosttest.WriteFile(t, filepath.Join(k.manifests, ignoredManifest), apiServerText)
	wantInPlace := func(image string) {
		t.Helper()
		if f, err := x.read(t.Context()); err != nil || !f.in || f.image != image {
			t.Fatalf("the kubelet's directory lacks image %s: %v\n%s", image, err, f.text)
		}
	}
	for _, image := range []string{nextImage, idleImage} {
		p := executor.Program{Image: image}
		must(t, x.Replace(t.Context(), p))
		wantInPlace(image)
		must(t, x.Swap(t.Context(), p))
		hosttest.Do(t, "start", x.Start)
		if st := hosttest.Inspect(t, x); !st.Running || st.Program != p {
			t.Fatalf("after the start of %s: %+v", p, st)
		}
	}

	k.stopped.Store(true)
	x.patience = 0
	if err := x.Replace(t.Context(), executor.Program{Image: nextImage}); !errors.Is(err, executor.ErrStillRunning) {
		t.Errorf("with a kubelet that is stuck: %v", err)
	}
	wantInPlace(idleImage)
}

func TestRollbackOfAReplaceThatTheKubeletHasNotSeen(t *testing.T) {
	k, x := idlePod(t)
	hosttest.WriteFile(t, filepath.Join(k.manifests, ignoredManifest), apiServerText)
	f, err := x.read(t.Context())
	must(t, err)
	unseen := strings.ReplaceAll(string(f.text), idleImage, nextImage)
	k.stopped.Store(true)
	hosttest.WriteFile(t, x.manifest, unseen)

	done := make(chan error, 1)
	go func() { done <- x.Replace(t.Context(), executor.Program{Image: idleImage}) }()
	hosttest.WaitFor(t, "a change of the manifest", func() bool { return k.read() != unseen })
	k.stopped.Store(false)
	must(t, <-done)
	if st := hosttest.Inspect(t, x); st.Running {
		t.Errorf("after the stop: %+v", st)
	}
}
