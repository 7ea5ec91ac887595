package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const root = "../../.."

func projectGroups(t *testing.T) []group {
	t.Helper()
	all, err := readGroups(filepath.Join(root, "test", "groups.txt"))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestBudgetsAddUp(t *testing.T) {
	total := map[kind]time.Duration{}
	for _, g := range projectGroups(t) {
		total[g.kind] += g.budget
		if g.kind == long && g.budget > 30*time.Minute {
			t.Errorf("the area %s has %v", g.name, g.budget)
		}
	}
	if total[ci] > 20*time.Minute || total[release] > 75*time.Minute {
		t.Errorf("CI has %v, and the release check %v", total[ci], total[release])
	}
}

// A test that was renamed or moved would otherwise be missed only in the release check.
func TestNamedCasesExist(t *testing.T) {
	for _, g := range projectGroups(t) {
		for _, command := range g.commands {
			rest, cases := splitCases(strings.Fields(command))
			for _, name := range cases {
				test, _, _ := strings.Cut(name, "/")
				if dir := rest[len(rest)-1]; !declares(t, filepath.Join(root, dir), test) {
					t.Errorf("%s: %s has no %s", g.name, dir, test)
				}
			}
		}
	}
}

func declares(t *testing.T, dir, test string) bool {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	return err == nil && slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(text), "\nfunc "+test+"(")
	})
}
