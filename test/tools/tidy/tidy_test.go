package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "theseus"

// source is one parsed Go file of the module.
type source struct {
	path   string // from the root, with slashes
	folder string
	file   *ast.File
	lines  int
	test   bool
}

// load parses every Go file of the module; nested modules are not ours to judge.
func load(t *testing.T) (*token.FileSet, []source) {
	t.Helper()
	root := "../../.."
	fset := token.NewFileSet()
	var all []source
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, path)
		rel = filepath.ToSlash(rel)
		if d.IsDir() {
			return skipFolder(rel, d.Name(), path)
		}
		if !strings.HasSuffix(rel, ".go") {
			return nil
		}
		f, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		all = append(all, source{
			path: rel, folder: filepath.ToSlash(filepath.Dir(rel)), file: f,
			lines: fset.File(f.Pos()).LineCount(), test: strings.HasSuffix(rel, "_test.go"),
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 5 {
		t.Fatalf("found only %d Go files under %s; the directory walk is broken", len(all), root)
	}
	return fset, all
}

func skipFolder(rel, name, path string) error {
	if rel != "." && (strings.HasPrefix(name, ".") || name == "testdata" || name == "build" || rel == "data") {
		return filepath.SkipDir
	}
	if _, err := os.Stat(filepath.Join(path, "go.mod")); err == nil && rel != "." {
		return filepath.SkipDir
	}
	return nil
}

func within(folder, name string) bool {
	return folder == name || strings.HasPrefix(folder, name+"/")
}

func withinAny(folder string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return within(folder, name) })
}

func TestImports(t *testing.T) {
	_, all := load(t)
	for _, s := range all {
		if s.test {
			continue // test code may import anything
		}
		for _, im := range s.file.Imports {
			target := strings.Trim(im.Path.Value, `"`)
			if withinAny(s.folder, pure) && slices.Contains(impure, target) {
				t.Errorf("%s: a pure package must not import %s", s.path, target)
			}
			if strings.HasPrefix(target, "go.etcd.io/etcd/server") || strings.HasPrefix(target, "github.com/coreos/etcd") {
				t.Errorf("%s: etcd's server must not be imported; tests run it as a separate binary", s.path)
			}
		}
	}
}

// TestNoDeprecatedNames keeps out code that exists only so that old programs run.
func TestNoDeprecatedNames(t *testing.T) {
	fset, all := load(t)
	for _, s := range all {
		for _, group := range s.file.Comments {
			if strings.Contains("\n"+group.Text(), "\nDeprecated:") && !ast.IsGenerated(s.file) {
				t.Errorf("%s: delete the name, and give the upgrade step in the changelog if the manual shows it", fset.Position(group.Pos()))
			}
		}
	}
}

func TestPackages(t *testing.T) {
	_, all := load(t)
	documented := map[string]int{}
	for _, s := range all {
		if s.test {
			continue
		}
		name := s.file.Name.Name
		if slices.Contains(bannedNames, name) {
			t.Errorf("%s: the package name %q does not describe its contents", s.path, name)
		}
		if _, seen := documented[s.folder]; !seen {
			documented[s.folder] = 0
		}
		if s.file.Doc != nil {
			documented[s.folder]++
		}
	}
	for folder, n := range documented {
		if n != 1 {
			t.Errorf("%s: %d package comments, want exactly one", folder, n)
		}
	}
}

func TestSizes(t *testing.T) {
	fset, all := load(t)
	for _, s := range all {
		if ast.IsGenerated(s.file) {
			continue
		}
		if s.lines > maxFileLines && longFiles[s.path] == "" {
			t.Errorf("%s: %d lines; the limit is %d", s.path, s.lines, maxFileLines)
		}
		for _, d := range s.file.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok || fn.Body == nil || s.test || within(s.folder, "test") {
				continue
			}
			n := fset.Position(fn.End()).Line - fset.Position(fn.Pos()).Line + 1
			if n > maxFunctionLines && longFunctions[s.folder+"."+fn.Name.Name] == "" {
				t.Errorf("%s: %s has %d lines; the limit is %d", s.path, fn.Name.Name, n, maxFunctionLines)
			}
		}
	}
}

// typeSizes counts the fields of every struct type that is not generated.
func typeSizes(all []source) map[string]int {
	sizes := map[string]int{}
	for _, s := range all {
		if s.test || within(s.folder, "test") || ast.IsGenerated(s.file) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			spec, ok := n.(*ast.TypeSpec)
			if !ok {
				return true
			}
			if st, ok := spec.Type.(*ast.StructType); ok {
				name := s.folder + "." + spec.Name.Name
				for _, f := range st.Fields.List {
					sizes[name] += max(1, len(f.Names))
				}
			}
			return true
		})
	}
	return sizes
}

func TestTypeSizes(t *testing.T) {
	_, all := load(t)
	sizes := typeSizes(all)
	for name, n := range sizes {
		if n > maxFields && !slices.Contains(flatTypes, name) {
			t.Errorf("%s has %d fields; the limit is %d", name, n, maxFields)
		}
	}
	for _, name := range flatTypes {
		if sizes[name] <= maxFields {
			t.Errorf("%s is within the field limit: remove it from flatTypes in policy.go", name)
		}
	}
}

// startsGoroutine reports whether n is a go statement or a call of a method named
// Go. The check is syntactic, so it covers sync.WaitGroup and its wrappers alike.
func startsGoroutine(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		return true
	case *ast.CallExpr:
		method, ok := n.Fun.(*ast.SelectorExpr)
		return ok && method.Sel.Name == "Go"
	}
	return false
}

func TestStartsGoroutine(t *testing.T) {
	for statement, want := range map[string]bool{
		"go f()": true, "wg.Go(f)": true, "s.tasks.Go(func() {})": true, "wg.Wait()": false, "_ = v.Go": false,
	} {
		body, err := parser.ParseExpr("func() { " + statement + " }")
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(slices.Collect(ast.Preorder(body)), startsGoroutine); got != want {
			t.Errorf("%s: got %t, want %t", statement, got, want)
		}
	}
}

func TestGoroutinesAndClock(t *testing.T) {
	fset, all := load(t)
	for _, s := range all {
		if s.test || !withinAny(s.folder, pure) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if startsGoroutine(n) {
				t.Errorf("%s: a pure package must not start goroutines", fset.Position(n.Pos()))
			}
			if n, ok := n.(*ast.SelectorExpr); ok {
				if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && n.Sel.Name == "Now" {
					t.Errorf("%s: a pure package must not call time.Now; pass the time as an argument", fset.Position(n.Pos()))
				}
			}
			return true
		})
	}
}

func TestExceptionsStillNeeded(t *testing.T) {
	fset, all := load(t)
	long := map[string]bool{}
	for _, s := range all {
		if s.lines > maxFileLines {
			long[s.path] = true
		}
		for _, d := range s.file.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
				if fset.Position(fn.End()).Line-fset.Position(fn.Pos()).Line+1 > maxFunctionLines {
					long[s.folder+"."+fn.Name.Name] = true
				}
			}
		}
	}
	for name := range longFunctions {
		if !long[name] {
			t.Errorf("%s is within the line limit: remove its exception from policy.go", name)
		}
	}
	for name := range longFiles {
		if !long[name] {
			t.Errorf("%s is within the line limit: remove its exception from policy.go", name)
		}
	}
}
