package kube

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/ops/executor"
	"theseus/internal/ops/podimage"
	"theseus/test/hosttest"
)

func TestContainerdIsAskedForItsRoot(t *testing.T) {
	for script, want := range map[string]string{
		`echo '{"config": {"containerdRootDir": "/data/images"}}'`: "/data/images",
		"exit 1": "/var/lib/containerd",
	} {
		x := &staticPod{Host: executor.NewHost(executor.Spec{}), crictl: []string{"sh", "-c", script}}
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
