package nightly

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// test is a Test or Fuzz function.
type test struct {
	name, file string
	module     string   // see moduleOf
	needs      []string // the environment variables without which it would skip, or do less
}

// source is the tests and their helpers. It has no type information, because the dependencies of the
// nested modules are too large to load. So a name stands for everything of that name in its directory.
type source struct {
	files       *token.FileSet
	all         []*declaration
	declared    map[symbol][]*declaration
	silentSkips []token.Position // calls of Skip that no variable prevents
}

type symbol struct{ dir, name string }

// declaration is a function, a method, or a variable or constant of a package.
type declaration struct {
	symbol
	node    ast.Node
	imports map[string]string // the directories of this repository's packages, by name
	uses    []symbol
	needs   []string
}

func loadSource(t *testing.T, root string) *source {
	t.Helper()
	s := &source{files: token.NewFileSet(), declared: map[symbol][]*declaration{}}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		name := entry.Name()
		if entry.IsDir() && (name == "testdata" || name[0] == '.' || path == filepath.Join(root, "build")) {
			return filepath.SkipDir
		}
		isHelper := strings.HasSuffix(name, ".go") && strings.HasPrefix(path, filepath.Join(root, "test"))
		if !isHelper && !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(s.files, path, nil, parser.SkipObjectResolution)
		if err == nil {
			s.add(root, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	s.analyze()
	return s
}

func (s *source) add(root string, file *ast.File) {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		if path, ok := strings.CutPrefix(stringValue(spec.Path), "theseus/"); ok {
			name := filepath.Base(path)
			if spec.Name != nil {
				name = spec.Name.Name
			}
			imports[name] = filepath.Join(root, path)
		}
	}
	dir := filepath.Dir(s.files.Position(file.Pos()).Filename)
	declare := func(name *ast.Ident, node ast.Node) {
		d := &declaration{symbol: symbol{dir, name.Name}, node: node, imports: imports}
		s.all, s.declared[d.symbol] = append(s.all, d), append(s.declared[d.symbol], d)
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			declare(node.Name, node)
			return false
		case *ast.ValueSpec:
			for _, name := range node.Names {
				declare(name, node)
			}
			return false
		}
		return true
	})
}

func (s *source) analyze() {
	for _, d := range s.all {
		ast.Inspect(d.node, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.SelectorExpr:
				if pkg, ok := node.X.(*ast.Ident); ok && d.imports[pkg.Name] != "" {
					d.uses = append(d.uses, symbol{d.imports[pkg.Name], node.Sel.Name})
					return false
				}
			case *ast.Ident:
				d.uses = append(d.uses, symbol{d.dir, node.Name})
			}
			return true
		})
		s.analyzeSkips(d)
	}
}

var testName = regexp.MustCompile(`^(Test|Fuzz)($|[^a-z])`)

func (s *source) tests() []test {
	var tests []test
	for _, d := range s.all {
		file := s.files.Position(d.node.Pos()).Filename
		function, ok := d.node.(*ast.FuncDecl)
		if !ok || function.Recv != nil || !strings.HasSuffix(file, "_test.go") {
			continue
		}
		if testName.MatchString(d.name) && d.name != "TestMain" {
			needs := map[string]bool{}
			s.collectNeeds(d.symbol, map[symbol]bool{}, needs)
			tests = append(tests, test{name: d.name, file: file, module: moduleOf(d.dir), needs: sortedKeys(needs)})
		}
	}
	return tests
}

func (s *source) collectNeeds(from symbol, seen map[symbol]bool, needs map[string]bool) {
	if seen[from] {
		return
	}
	seen[from] = true
	for _, d := range s.declared[from] {
		for _, name := range d.needs {
			needs[name] = true
		}
		for _, used := range d.uses {
			s.collectNeeds(used, seen, needs)
		}
	}
}

// stringValue returns the first string literal in node.
func stringValue(node ast.Node) string {
	for node := range ast.Preorder(node) {
		if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			value, _ := strconv.Unquote(literal.Value) // the parser has checked it
			return value
		}
	}
	return ""
}
