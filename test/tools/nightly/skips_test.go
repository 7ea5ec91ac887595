package nightly

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// A test that names a tier needs it, even if the tier only widens its matrix.
const (
	releaseTier = "THESEUS_TIER=release"
	weeklyTier  = "THESEUS_TIER=weekly"
)

var tierNeeds = map[string]string{"Release": releaseTier, "Weekly": weeklyTier}

func inPackageTier(s symbol) bool { return strings.HasSuffix(s.dir, "/test/harness/tier") }

var (
	skipCall  = regexp.MustCompile(`^(t|tb|f|.*\.t)\.Skip(f|Now)?$`)
	fatalCall = regexp.MustCompile(`\.Fatalf?$`)
)

// analyzeSkips finds the variables that keep d from skipping. It knows two forms:
//
//	if os.Getenv("X") == "" { t.Skip() }
//	if os.Getenv("X") != "" { t.Fatal() }; t.Skip()
//
// Any other skip is silent, unless it depends on testing.Short.
func (s *source) analyzeSkips(d *declaration) {
	if inPackageTier(d.symbol) {
		return
	}
	for _, used := range d.uses {
		if need := tierNeeds[used.name]; need != "" && inPackageTier(used) {
			d.needs = append(d.needs, need)
		}
	}
	skips := calls(d.node, skipCall)
	if len(skips) == 0 {
		return
	}
	for node := range ast.Preorder(d.node) {
		branch, ok := node.(*ast.IfStmt)
		if !ok {
			continue
		}
		condition, variables := types.ExprString(branch.Cond), s.variablesTested(d, branch.Cond)
		whenSet := strings.HasSuffix(condition, `!= ""`)
		inside := func(call *ast.CallExpr) bool { return branch.Body.Pos() < call.Pos() && call.End() < branch.Body.End() }
		after := func(call *ast.CallExpr) bool { return branch.End() < call.Pos() }
		before := len(skips)
		switch {
		case strings.HasPrefix(condition, "testing.Short()") && !strings.Contains(condition, "||"):
			skips = slices.DeleteFunc(skips, inside)
		case len(variables) > 0 && !whenSet:
			skips = slices.DeleteFunc(skips, inside)
		case len(variables) > 0 && len(calls(branch.Body, fatalCall)) > 0:
			skips = slices.DeleteFunc(skips, after)
		}
		if len(skips) < before {
			d.needs = append(d.needs, variables...)
		}
	}
	for _, skip := range skips {
		s.silentSkips = append(s.silentSkips, s.files.Position(skip.Pos()))
	}
}

// variablesTested returns the environment variables in a condition: read there, through a local
// variable, or through a function of the package.
func (s *source) variablesTested(d *declaration, condition ast.Expr) []string {
	names := s.variablesRead(d, condition)
	for node := range ast.Preorder(condition) {
		switch node := node.(type) {
		case *ast.CallExpr:
			for _, callee := range s.declared[symbol{d.dir, types.ExprString(node.Fun)}] {
				names = append(names, s.variablesRead(callee, callee.node)...)
			}
		case *ast.Ident:
			for statement := range ast.Preorder(d.node) {
				if assign, ok := statement.(*ast.AssignStmt); ok && types.ExprString(assign.Lhs[0]) == node.Name {
					names = append(names, s.variablesRead(d, assign)...)
				}
			}
		}
	}
	return names
}

var getenvCall = regexp.MustCompile(`^os\.Getenv$`)

// variablesRead returns the arguments of os.Getenv in node, which is a part of d.
func (s *source) variablesRead(d *declaration, node ast.Node) []string {
	var names []string
	for _, call := range calls(node, getenvCall) {
		name := ast.Node(call.Args[0])
		if constants := s.declared[symbol{d.dir, types.ExprString(call.Args[0])}]; len(constants) > 0 {
			name = constants[0].node
		}
		names = append(names, stringValue(name))
	}
	return names
}

// calls returns the calls in node whose function, as written, matches the pattern.
func calls(node ast.Node, pattern *regexp.Regexp) []*ast.CallExpr {
	var found []*ast.CallExpr
	for node := range ast.Preorder(node) {
		if call, ok := node.(*ast.CallExpr); ok && pattern.MatchString(types.ExprString(call.Fun)) {
			found = append(found, call)
		}
	}
	return found
}
