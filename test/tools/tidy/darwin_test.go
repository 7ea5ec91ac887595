package tidy

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestSystemCallsExistOnDarwin finds the usual way to break the macOS build, without minutes of cross-compilation.
func TestSystemCallsExistOnDarwin(t *testing.T) {
	goroot, err := exec.Command("go", "env", "GOROOT").Output() // a test that is built with -trimpath does not know it
	if err != nil {
		t.Fatal(err)
	}
	darwin := build.Default
	darwin.GOROOT = strings.TrimSpace(string(goroot))
	darwin.GOOS, darwin.GOARCH, darwin.CgoEnabled = "darwin", "arm64", false
	known := map[string]map[string]bool{
		"syscall": identifiers(t, darwin, "syscall"),
		"unix":    identifiers(t, darwin, "golang.org/x/sys/unix"),
	}
	fset, all := load(t)
	for _, s := range all {
		if s.test || within(s.folder, "test") || strings.HasSuffix(s.folder, "test") {
			continue
		}
		if compiled, err := darwin.MatchFile(filepath.Split(fset.Position(s.file.Pos()).Filename)); err != nil {
			t.Fatal(err)
		} else if !compiled {
			continue
		}
		for node := range ast.Preorder(s.file) {
			missing := false
			switch node := node.(type) {
			case *ast.SelectorExpr:
				pkg, ok := node.X.(*ast.Ident)
				missing = ok && known[pkg.Name] != nil && !known[pkg.Name][node.Sel.Name]
			case *ast.Ident:
				missing = node.Name == "Pdeathsig" || node.Name == "Cloneflags"
			}
			if missing {
				t.Errorf("%s: macOS lacks this name; move the call to internal/base/platform", fset.Position(node.Pos()))
			}
		}
	}
}

// identifiers returns the names that occur in a package's files for one system.
func identifiers(t *testing.T, system build.Context, path string) map[string]bool {
	t.Helper()
	pkg, err := system.Import(path, ".", 0)
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, name := range pkg.GoFiles {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(pkg.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if id, ok := node.(*ast.Ident); ok {
				names[id.Name] = true
			}
		}
	}
	return names
}
