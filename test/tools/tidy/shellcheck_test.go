package tidy

import (
	"fmt"
	"go/ast"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var (
	// usesShell recognizes a script by a quoted parameter or a discarded output.
	usesShell = regexp.MustCompile(`"\$[{(1-9@a-z]|>/dev/null`)
	plainSync = regexp.MustCompile(`(?m)(^|[;&|{]|-exec|then|do)\s*sync\b`)
)

// TestHostScripts runs shellcheck on the scripts of the operator commands, in files and in Go strings.
func TestHostScripts(t *testing.T) {
	if _, err := exec.LookPath("shellcheck"); err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	// Intended here: sourcing a host's file, parsing ls and words, `a && b || fail`, and a script in single quotes.
	cmd := exec.Command("shellcheck", "--shell=dash", "--severity=info", "--format=gcc",
		"--exclude=SC1090,SC2012,SC2013,SC2015,SC2016")
	cmd.Dir = t.TempDir()
	for name, text := range hostScripts(t) {
		if plainSync.MatchString(text) {
			t.Errorf("%s: use flush instead of sync", name)
		}
		if strings.Contains(text, ` . "$`) {
			text = "# shellcheck disable=SC2154 # the sourced file sets variables\n" + text
		}
		name = strings.ReplaceAll(name, "/", "_")
		if err := os.WriteFile(filepath.Join(cmd.Dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		cmd.Args = append(cmd.Args, name)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("shellcheck: %v\n%s", err, out)
	}
}

// hostScripts returns the scripts by their position.
func hostScripts(t *testing.T) map[string]string {
	scripts := map[string]string{}
	positions, all := load(t)
	for _, s := range all {
		if s.test || !within(s.folder, "internal/ops") || within(s.folder, "internal/ops/commands/ctl") {
			continue
		}
		files, _ := filepath.Glob(filepath.Join("../../..", s.folder, "*.sh"))
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			scripts[strings.TrimPrefix(file, "../../../")] = string(text)
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			text := stringOf(n)
			if usesShell.MatchString(text) {
				scripts[fmt.Sprint(s.path, ":", positions.Position(n.Pos()).Line)] = text
				return false
			}
			call, ok := n.(*ast.CallExpr)
			return !ok || !buildsText(call)
		})
	}
	return scripts
}

// buildsText reports whether the arguments of call are formats or fragments.
func buildsText(call *ast.CallExpr) bool {
	f, ok := call.Fun.(*ast.SelectorExpr)
	return ok && (fmt.Sprint(f.X) == "fmt" || fmt.Sprint(f.X) == "strings" || fmt.Sprint(f.X) == "lazy")
}

// stringOf returns a concatenation of strings, with a digit in place of each part that is no literal.
func stringOf(n ast.Node) string {
	if sum, ok := n.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return stringOf(sum.X) + stringOf(sum.Y)
	}
	if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ := strconv.Unquote(literal.Value)
		return text
	}
	return "1"
}
