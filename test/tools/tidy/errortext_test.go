package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The check is syntactic. It knows an error's text by these names, and follows it through the local
// variables of one function.
var (
	textCalls  = []string{"Error", "Message", "ErrorDesc", "OneLine", "oneLine"}
	textFields = []string{"Err", "HashErr", "HostErr", "LoginErr", "Reason", "CancelReason"}
	// matchers are the functions of package strings and the methods of a regular expression that
	// test a text. Cut and its kin count only where their last result is used.
	matchers = []string{"Contains", "HasPrefix", "HasSuffix", "Index", "LastIndex", "EqualFold",
		"MatchString", "FindString", "FindStringIndex", "FindStringSubmatch"}
	cutters = []string{"Cut", "CutPrefix", "CutSuffix"}
	code    = regexp.MustCompile(`^"[A-Z][a-z]\w+"$`)
)

// textFinder finds the decisions on an error's text in one declaration.
type textFinder struct {
	constants map[string]bool // of the package
	locals    map[string]bool // variables that hold an error's text
}

// callee returns the name of the function or method that x calls, and the call.
func callee(x ast.Node) (string, *ast.CallExpr) {
	call, ok := x.(*ast.CallExpr)
	if !ok {
		return "", nil
	}
	switch f := call.Fun.(type) {
	case *ast.Ident:
		return f.Name, call
	case *ast.SelectorExpr:
		return f.Sel.Name, call
	}
	return "", call
}

func isTextField(x ast.Expr) bool {
	field, ok := x.(*ast.SelectorExpr)
	return ok && slices.Contains(textFields, field.Sel.Name)
}

func (f textFinder) isText(x ast.Expr) bool {
	if id, ok := x.(*ast.Ident); ok {
		return f.locals[id.Name]
	}
	name, call := callee(x)
	if name == "ToLower" || strings.HasPrefix(name, "Trim") {
		return slices.ContainsFunc(call.Args, f.isText)
	}
	return slices.Contains(textCalls, name) || isTextField(x)
}

// isWording reports whether x is a fixed text other than the empty one. A capitalized word, such
// as the Reason "ErrImagePull" of Kubernetes, is a code and no wording.
func (f textFinder) isWording(x ast.Expr) bool {
	switch x := x.(type) {
	case *ast.BasicLit:
		return x.Kind == token.STRING && x.Value != `""` && !code.MatchString(x.Value)
	case *ast.Ident:
		return f.constants[x.Name]
	}
	name, _ := callee(x)
	return name == "Error"
}

func (f textFinder) decides(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		compares := n.Op == token.EQL || n.Op == token.NEQ
		return compares && ((f.isText(n.X) && f.isWording(n.Y)) || (f.isText(n.Y) && f.isWording(n.X)))
	case *ast.SwitchStmt:
		return n.Tag != nil && f.isText(n.Tag)
	case *ast.AssignStmt:
		name, call := callee(n.Rhs[0])
		found, _ := n.Lhs[len(n.Lhs)-1].(*ast.Ident)
		used := found == nil || found.Name != "_"
		return slices.Contains(cutters, name) && used && slices.ContainsFunc(call.Args, f.isText)
	}
	name, call := callee(n)
	if name == "New" { // errors.New(m.Err) makes an error that only its text can identify
		return len(call.Args) == 1 && isTextField(call.Args[0])
	}
	return slices.Contains(matchers, name) && slices.ContainsFunc(call.Args, f.isText)
}

func textDecisions(root ast.Node, constants map[string]bool) (found []ast.Node) {
	f := textFinder{constants: constants, locals: map[string]bool{}}
	for n := range ast.Preorder(root) {
		if f.decides(n) {
			found = append(found, n)
		}
		if assign, ok := n.(*ast.AssignStmt); ok && len(assign.Lhs) == len(assign.Rhs) {
			for i, left := range assign.Lhs {
				if id, ok := left.(*ast.Ident); ok {
					f.locals[id.Name] = f.isText(assign.Rhs[i])
				}
			}
		}
	}
	return found
}

// untypedConstants returns the names of each folder's constants that have no declared type.
func untypedConstants(all []source) map[string]map[string]bool {
	constants := map[string]map[string]bool{}
	for _, s := range all {
		if constants[s.folder] == nil {
			constants[s.folder] = map[string]bool{}
		}
		for _, d := range s.file.Decls {
			group, ok := d.(*ast.GenDecl)
			if !ok || group.Tok != token.CONST {
				continue
			}
			for _, spec := range group.Specs {
				if value, ok := spec.(*ast.ValueSpec); ok && value.Type == nil && value.Values != nil {
					constants[s.folder][value.Names[0].Name] = true
				}
			}
		}
	}
	return constants
}

func TestNoDecisionOnErrorText(t *testing.T) {
	fset, all := load(t)
	constants := untypedConstants(all)
	for _, s := range all {
		if s.test || within(s.folder, "test") || errorTextFiles[s.path] != "" {
			continue
		}
		for _, d := range s.file.Decls {
			for _, n := range textDecisions(d, constants[s.folder]) {
				t.Errorf("%s: this decides on the text of an error; use errors.Is, etcderr.Is or a facts.Cause "+
					"(see errorTextFiles in policy.go)", fset.Position(n.Pos()))
			}
		}
	}
	for path := range errorTextFiles {
		if !slices.ContainsFunc(all, func(s source) bool { return s.path == path }) {
			t.Errorf("%s does not exist: remove it from errorTextFiles in policy.go", path)
		}
	}
}

func TestTextDecisions(t *testing.T) {
	for statement, want := range map[string]bool{
		`_ = strings.Contains(err.Error(), "x")`:                     true,
		`_ = strings.Contains(body, ErrX.Error())`:                   true,
		`_ = strings.HasPrefix(strings.ToLower(m.Reason), "x")`:      true,
		`text := remote.OneLine(err); _ = re.MatchString(text)`:      true,
		`_, ok := strings.CutPrefix(m.Err, "x")`:                     true,
		`_ = m.Err == "x"`:                                           true,
		`_ = m.Err != notStarted`:                                    true,
		`_ = s.Message() == ErrX.Error()`:                            true,
		`switch err.Error() {}`:                                      true,
		`_ = Denied(errors.New(m.Err))`:                              true,
		`_ = m.Err == ""`:                                            false,
		`_ = s.Reason == "ErrImagePull"`:                             false,
		`_ = r.Err != nil`:                                           false,
		`_ = err.Error() != lastLogged`:                              false,
		`_ = strings.TrimPrefix(err.Error(), "x")`:                   false,
		`first, _, _ := strings.Cut(err.Error(), "; ")`:              false,
		`text := err.Error(); text = name; _ = re.MatchString(text)`: false,
	} {
		body, err := parser.ParseExpr("func() { " + statement + " }")
		if err != nil {
			t.Fatal(err)
		}
		if got := textDecisions(body, map[string]bool{"notStarted": true}) != nil; got != want {
			t.Errorf("%s: got %t, want %t", statement, got, want)
		}
	}
}
