package chart

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"theseus/test/cluster"
	"theseus/test/k8scluster"
)

const (
	helmPackage = "helm.sh/helm/v3/cmd/helm@v3.19.5" // as in ../build.sh
	// passedFile has the digest of the templates and tests that last passed together.
	passedFile = "testdata/passed"
)

var rewrites = os.Getenv("THESEUS_REWRITE") != ""

func TestMain(m *testing.M) {
	if m.Run() == 0 && rewrites && flag.Lookup("test.run").Value.String() == "" {
		if err := os.WriteFile(passedFile, []byte(digest()), 0o644); err != nil {
			panic(err)
		}
	}
}

// helm returns the program. Building it takes minutes, so CI does that only after a change.
func helm(t *testing.T) string {
	t.Helper()
	programs := os.Getenv("THESEUS_KUBERNETES")
	if programs == "" {
		for _, name := range []string{builtHelm(), "helm"} {
			if path, err := exec.LookPath(name); err == nil {
				return path
			}
		}
		if !rewrites && read(t, passedFile) == digest() {
			t.Skip("needs Helm, and has passed with these templates")
		}
		if out, err := buildHelm(); err != nil {
			t.Fatalf("build Helm: %v\n%s", err, out)
		}
		return builtHelm()
	}
	return filepath.Join(programs, k8scluster.Version, "bin", "helm")
}

func builtHelm() string { return filepath.Join(cluster.Root(), "build", "helm") }

var buildHelm = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("go", "install", "-gcflags=k8s.io/...=-N -l -dwarf=false", "-ldflags=-s -w", helmPackage)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOBIN="+filepath.Dir(builtHelm()))
	return cmd.CombinedOutput()
})

func digest() string {
	sum, chart := sha256.New(), filepath.Join(cluster.Root(), chartPath)
	for _, pattern := range []string{chart + "/templates/*", chart + "/values*", "render*", "testdata/values.yaml"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			text, err := os.ReadFile(file)
			fmt.Fprintln(sum, filepath.Base(file), string(text), err)
		}
	}
	return fmt.Sprintf("%x\n", sum.Sum(nil))
}
