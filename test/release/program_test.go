package release

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/embed"
	"theseus/test/harness/cluster"
)

// TestProgram builds and runs ./program in a module of its own, where it cannot import an internal package.
func TestProgram(t *testing.T) {
	dir, root := t.TempDir(), cluster.Root()
	if err := os.CopyFS(dir, os.DirFS("program")); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "go.mod"), "module example.com/program\n\ngo 1.27.3\n")
	// Unlike a replace directive, a workspace reuses the packages that are already compiled.
	t.Setenv("GOWORK", filepath.Join(dir, "go.work"))
	run(t, dir, "go", "work", "init", ".", root)
	run(t, dir, "go", "build", "-o", "program", ".")
	if got := run(t, t.TempDir(), filepath.Join(dir, "program")); got != embed.Version+"\n" {
		t.Errorf("the program prints %q", got)
	}
}

// TestProgramUsesEveryName keeps ./program complete when embed or config gains a name.
func TestProgramUsesEveryName(t *testing.T) {
	used := map[string]bool{"StartManaged": true} // its argument has an internal type
	for _, file := range parsePackage(t, "program") {
		for node := range ast.Preorder(file) {
			if id, ok := node.(*ast.Ident); ok {
				used[id.Name] = true
			}
		}
	}
	for _, name := range []string{"embed", "config"} {
		for _, file := range parsePackage(t, filepath.Join(cluster.Root(), name)) {
			for _, id := range exportedNames(file) {
				if !used[id.Name] {
					t.Errorf("test/release/program does not use %s of package %s", id.Name, name)
				}
			}
		}
	}
}

func parsePackage(t *testing.T, dir string) (files []*ast.File) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no Go files in %s: %v", dir, err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}

// exportedNames returns the file's exported declarations, and the fields and methods of its exported types.
func exportedNames(file *ast.File) (names []*ast.Ident) {
	ast.FileExports(file)
	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.FuncDecl:
			if n.Recv == nil || namesExportedType(n.Recv.List[0].Type) {
				names = append(names, n.Name)
			}
			return false
		case *ast.TypeSpec:
			names = append(names, n.Name)
		case *ast.ValueSpec:
			names = append(names, n.Names...)
		case *ast.Field:
			names = append(names, n.Names...)
		}
		return true
	})
	return names
}

func namesExportedType(receiver ast.Expr) bool {
	for node := range ast.Preorder(receiver) {
		if id, ok := node.(*ast.Ident); ok {
			return id.IsExported()
		}
	}
	return false
}
