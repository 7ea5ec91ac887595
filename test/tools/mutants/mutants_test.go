package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestPatchesApply keeps every mutant usable: a patch that the tree has left behind would
// be found only by whoever runs them all.
func TestPatchesApply(t *testing.T) {
	root, err := topFolder()
	if err != nil {
		t.Fatal(err)
	}
	all, err := load(filepath.Join(root, "test", "tools", "mutants"))
	if err != nil {
		t.Fatal(err)
	}
	if len(all) == 0 {
		t.Fatal("there is no mutant")
	}
	for _, m := range all {
		t.Run(m.name, func(t *testing.T) {
			if out, err := git(root, m.file, "apply", "--check"); err != nil {
				t.Errorf("the tree has changed under it: %s", out)
			}
		})
	}
}

func TestRead(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"Bug: 1\nWhat: w\nKill: go test ./a\n\ndiff --git a/x b/x\n", ""},
		{"Bug: 1\nWhat: w\n\ndiff --git a/x b/x\n", "at least one Kill"},
		{"Bug: 1\nWhy: w\n\ndiff --git a/x b/x\n", `unknown line "Why: w"`},
		{"diff --git a/x b/x\n", "must stand before"},
	} {
		file := filepath.Join(t.TempDir(), "m.patch")
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := read(file)
		if got := errText(err); (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
			t.Errorf("%q: error %q, want %q", c.text, got, c.want)
		}
	}
}

// TestKilledAndSurvived runs the whole of it on a small module: one mutant that a test
// notices, one that none does, one whose test fails anyway.
func TestKilledAndSurvived(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{
		"go.mod":    "module m\n\ngo 1.27\n",
		"a.go":      "package m\n\nfunc f() int { return 1 }\n",
		"a_test.go": "package m\n\nimport \"testing\"\n\nfunc TestF(t *testing.T) {\n\tif f() != 1 {\n\t\tt.Fatal()\n\t}\n}\n\nfunc TestNothing(*testing.T) {}\n\nfunc TestRed(t *testing.T) { t.Fatal() }\n",
		"m.patch":   "--- a/a.go\n+++ b/a.go\n@@ -1,3 +1,3 @@\n package m\n \n-func f() int { return 1 }\n+func f() int { return 2 }\n",
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for test, want := range map[string]string{"TestF": "killed", "TestNothing": "SURVIVED", "TestRed": "BROKEN"} {
		r := try(dir, mutant{name: "m", file: filepath.Join(dir, "m.patch"), kills: []string{"go test -run '^" + test + "$' ."}}, map[string]bool{})
		if got := r.String(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", test, got, want)
		}
		if b, err := os.ReadFile(filepath.Join(dir, "a.go")); err != nil || string(b) != files["a.go"] {
			t.Errorf("%s: the change is still there: %s, %v", test, b, err)
		}
	}

	invalid := filepath.Join(dir, "invalid.patch")
	if err := os.WriteFile(invalid, []byte(strings.Replace(files["m.patch"], "return 2", "return x", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	r := try(dir, mutant{name: "m", file: invalid, kills: []string{"go test -run '^TestF$' ."}}, map[string]bool{})
	if got := r.String(); !strings.Contains(got, "does not compile") {
		t.Errorf("a patch that does not compile: %s", got)
	}
}

func TestOnlyAFailedTestKills(t *testing.T) {
	for out, want := range map[string]bool{
		"--- FAIL: TestF (0.00s)\nFAIL\tm\t0.1s\n":           true,
		"panic: index out of range\n\nFAIL\tm\t0.1s\n":       true,
		"panic: test timed out after 1m0s\nFAIL\tm\t60s\n":   false,
		"fatal error: runtime: out of memory\nFAIL\tm\t9s\n": false,
		"signal: killed\nFAIL\tm\t9s\n":                      false,
		"go: write: no space left on device\n":               false,
		"":                                                   false,
	} {
		if got := showsFailure([]byte(out)); got != want {
			t.Errorf("%q: got %v", out, got)
		}
	}
}

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
