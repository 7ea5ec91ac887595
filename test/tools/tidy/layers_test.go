package tidy

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// importGraph returns what each folder imports from this module, apart from its tests.
func importGraph(all []source) map[string][]string {
	imports := map[string][]string{}
	for _, s := range all {
		for _, im := range s.file.Imports {
			if target, ours := strings.CutPrefix(strings.Trim(im.Path.Value, `"`), module+"/"); ours && !s.test {
				imports[s.folder] = append(imports[s.folder], target)
			}
		}
	}
	return imports
}

// layerOf returns the index of a folder's layer, or -1.
func layerOf(folder string) int {
	return slices.IndexFunc(layers, func(name string) bool { return within(folder, name) })
}

// forbidden returns the rule that an import breaks, or "".
func forbidden(folder, target string) string {
	switch {
	case layerOf(target) > layerOf(folder):
		return "it is in a higher layer; move the shared code down"
	case slices.Contains(stores, folder) && slices.Contains(stores, target):
		return "only package machine connects the stores"
	case within(folder, "internal/ops") && withinAny(target, serverOnly) && !slices.Contains(sharedWithTools, target):
		return "the tools do not run a member"
	}
	return ""
}

func forbiddenImports(imports map[string][]string) (found []string) {
	for _, folder := range slices.Sorted(maps.Keys(imports)) {
		for _, target := range slices.Compact(slices.Sorted(slices.Values(imports[folder]))) {
			if why := forbidden(folder, target); why != "" {
				found = append(found, fmt.Sprintf("%s must not import %s: %s", folder, target, why))
			}
		}
	}
	return found
}

func TestLayers(t *testing.T) {
	_, all := load(t)
	for _, problem := range forbiddenImports(importGraph(all)) {
		t.Errorf("%s (see policy.go)", problem)
	}
	for _, s := range all {
		if layerOf(s.folder) < 0 {
			t.Errorf("%s is in no layer (see policy.go)", s.path)
		}
	}
}

func TestForbidden(t *testing.T) {
	for _, c := range []struct {
		from, to string
		allowed  bool
	}{
		{"internal/ops/run/runner", "internal/ops/judge/safety", true},
		{"internal/ops/run/runner", "internal/ops/run/journal", true},
		{"internal/ops/host/pki", "internal/ops/inventory", false},
		{"embed", "internal/ops/cli/help", false},
		{"internal/statemachine/machine", "internal/statemachine/lease", true},
		{"internal/statemachine/mvcc", "internal/statemachine/lease", false},
		{"internal/ops/data/offline", "internal/storage/wal", true},
		{"internal/ops/data/offline", "internal/consensus/node", false},
	} {
		if why := forbidden(c.from, c.to); (why == "") != c.allowed {
			t.Errorf("%s imports %s: %q, want allowed = %t", c.from, c.to, why, c.allowed)
		}
	}
}

// TestPolicyIsCurrent fails when a rule names a folder that has moved, and so no longer applies.
func TestPolicyIsCurrent(t *testing.T) {
	for _, name := range slices.Concat(layers, stores, serverOnly, sharedWithTools, pure) {
		if _, err := os.Stat("../../../" + name); err != nil {
			t.Errorf("policy.go: %v", err)
		}
	}
}
