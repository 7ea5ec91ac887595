package cluster

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"theseus/test/harness/tier"
)

// Helm returns the path of the program in HELM, or else of the one that `make helm` builds.
func Helm(t testing.TB) string {
	t.Helper()
	tier.Need(t, tier.Long)
	path, err := exec.LookPath(cmp.Or(os.Getenv("HELM"), filepath.Join(Root(), "build", "helm")))
	if err != nil {
		Missing(t, "this test needs Helm: run `make helm`")
	}
	return path
}
