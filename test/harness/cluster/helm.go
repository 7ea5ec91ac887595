package cluster

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Helm returns the path of the program in HELM, or else of the one that `make helm` builds.
func Helm(t testing.TB) string {
	t.Helper()
	path, err := exec.LookPath(cmp.Or(os.Getenv("HELM"), filepath.Join(Root(), "build", "helm")))
	if err != nil {
		Missing(t, "this test needs Helm: run `make helm`")
	}
	return path
}
