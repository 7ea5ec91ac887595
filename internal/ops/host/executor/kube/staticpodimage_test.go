package kube

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/podimage"
	"theseus/test/harness/hosttest"
)

func TestContainerdIsAskedForItsRoot(t *testing.T) {
	for script, want := range map[string]string{
		`echo '{"config": {"containerdRootDir": "/data/images"}}'`: "/data/images",
		"exit 1": "/var/lib/containerd",
	} {
		x := &staticPod{Host: executor.NewHost(executor.Spec{Crictl: []string{"sh", "-c", script}})}
		if got := containerdRoot(t.Context(), x); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestUnreadableShellIsReported(t *testing.T) {
	x := &staticPod{Host: executor.NewHost(executor.Spec{})}
	root := filepath.Join(t.TempDir(), "root")
	check := func(what, want string, wantErr error) {
		t.Helper()
		if got, err := x.shellOf(t.Context(), root); string(got) != want || !errors.Is(err, wantErr) {
			t.Errorf("%s: got %q and %v, want %q and %v", what, got, err, want, wantErr)
		}
	}
	check("no process", "", podimage.ErrNoShell)
	must(t, os.MkdirAll(filepath.Join(root, "bin"), 0o755))
	check("no shell", "", nil)
	must(t, os.Symlink("bash", filepath.Join(root, "bin", "sh")))
	check("a broken link", "", podimage.ErrNoShell)
	hosttest.WriteFile(t, filepath.Join(root, "bin", "bash"), "shell")
	check("a shell", "shell", nil)
}

// The containerd of TestNodeWithoutCrictl may ignore pins. This one honors them, and cannot export.
func TestPinnedImageIsSavedToo(t *testing.T) {
	manifest := filepath.Join(t.TempDir(), "etcd.yaml")
	hosttest.WriteFile(t, manifest, "kind: Pod\nmetadata:\n  name: etcd\nspec:\n  containers:\n  - name: etcd\n    image: a\n")
	x := open(t, executor.Spec{Kind: "staticpod", Manifest: manifest,
		Crictl: []string{"sh", "-c", `echo '{"runtime": "containerd", "status": {"pinned": true}}'`},
		Ctr:    []string{"sh", "-c", `[ "$0" = version ]`},
	}).(*staticPod)
	x.SetPrefix([]string{"sh", "-c", `[ "$5" != save ] && exec "$@"`, "sh"}) // nothing is written to this machine
	if err := x.retain(t.Context(), podimage.Name("1")); err == nil {
		t.Error("a pin was enough for an image that no registry has")
	}
	must(t, x.retain(t.Context(), "registry.example/etcd:3.5.21"))
}

func TestNodePullsOnlyWhatItLacks(t *testing.T) {
	const crictl = `case $0 in inspecti) [ "$1" = here ] ;; pull) [ "$1" = published ] ;; *) exit 1 ;; esac`
	x := open(t, executor.Spec{Kind: "staticpod", Manifest: filepath.Join(t.TempDir(), "etcd.yaml"),
		Crictl: []string{"sh", "-c", crictl}}).(executor.Puller)
	for image, usable := range map[string]bool{"here": true, "published": true, "absent": false} {
		if err := x.Pull(t.Context(), image); (err == nil) != usable {
			t.Errorf("%s: got %v", image, err)
		}
	}
}

func TestLosesShell(t *testing.T) {
	manifest := filepath.Join(t.TempDir(), "etcd.yaml")
	for _, c := range []struct {
		from, to string
		want     bool
	}{{"shell-1", "bare", true}, {"shell-1", "shell-2", false}, {"bare-1", "bare-2", false}, {"shell-1", "", true}, {"bare-1", "", false}} {
		hosttest.WriteFile(t, manifest, "kind: Pod\nmetadata:\n  name: etcd\nspec:\n  containers:\n  - name: etcd\n    image: "+c.from+"\n")
		x := open(t, executor.Spec{Kind: "staticpod", Manifest: manifest, Crictl: []string{"false"},
			TryImage: []string{"sh", "-c", `case $0 in shell*) ;; *) exit 1 ;; esac`, "{image}"},
		}).(*staticPod)
		if got := x.LosesShell(t.Context(), c.to); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
