package tidy

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"theseus/test/harness/cluster"
)

// The workflows read the toolchain line of go.mod. The module in packaging writes and publishes the release files.
func TestReleaseModulesNameOneToolchain(t *testing.T) {
	toolchain := func(module string) string {
		text, err := os.ReadFile(filepath.Join(cluster.Root(), module, "go.mod"))
		if err != nil {
			t.Fatal(err)
		}
		return string(regexp.MustCompile(`(?m)^toolchain .*`).Find(text))
	}
	if root, packaging := toolchain("."), toolchain("packaging"); root == "" || root != packaging {
		t.Errorf("go.mod has %q and packaging/go.mod has %q; want the same toolchain line in both", root, packaging)
	}
}
