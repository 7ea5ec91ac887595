package launch

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/base/lazy"
)

// Variables follows the variables of a script whose environment is not known, for a caller that walks the script
// itself. It assigns and expands as [ReadScript] does, with two differences: the caller's mark takes the place of
// [Unknown], and an unknown variable with a default, as in ${NAME:-text}, is taken to be unset.
type Variables struct {
	reader scriptReader
	marks  Marks
}

// Marks stand for the parts of a word that only running the script would tell.
type Marks struct {
	New func(part syntax.Node) string // returns a text without white space
	In  func(text string) bool        // reports whether text contains a mark
}

// NewVariables returns the variables of a script that inherits at least those in env.
func NewVariables(env map[string]string, marks Marks) *Variables {
	v := &Variables{scriptReader{commandReader: &commandReader{}, shellState: shellState{vars: scriptVars{}}}, marks}
	for name, value := range env {
		v.reader.set(name, value, false)
	}
	v.Forget("IFS")
	return v
}

// Value returns the value of a variable, which may contain marks, and whether it is known.
func (v *Variables) Value(name string) (string, bool) {
	value := v.reader.vars[name]
	if !value.Set || strings.Contains(value.Str, Unknown) {
		return "", false
	}
	return value.Str, true
}

// Forget makes a variable unknown.
func (v *Variables) Forget(name string) { delete(v.reader.vars, name) }

// Assign follows an assignment that is sure to run. It ignores IFS, which scripts mostly set for one command.
func (v *Variables) Assign(a *syntax.Assign) {
	if a.Name == nil || a.Naked || a.Name.Value == "IFS" {
		return
	}
	if _, known := v.Value(a.Name.Value); a.Append && !known {
		return // it stays unknown
	}
	masked := *a
	if a.Value != nil {
		masked.Value = v.mask(a.Value, false)
	}
	v.reader.assign(&masked, false, true)
}

// Literal expands a word that the shell does not split, such as the value of an assignment.
func (v *Variables) Literal(w *syntax.Word) string {
	text, err := v.reader.expandLiteral(v.mask(w, false))
	if err != nil {
		return v.marks.New(w)
	}
	return text
}

// Fields expands an argument of a command. It leaves braces, "~" and patterns as they are.
func (v *Variables) Fields(w *syntax.Word) []string {
	fields, err := v.reader.expandFields(v.mask(w, false))
	if err != nil {
		return []string{v.marks.New(w)}
	}
	return fields
}

// quotedBackslash matches an escape between double quotes.
var quotedBackslash = lazy.Regexp("\\\\(?:\\n|([\"\\\\$`]))")

// mask returns a word that has only quoted text and references to known variables.
func (v *Variables) mask(w *syntax.Word, quoted bool) *syntax.Word {
	masked := &syntax.Word{}
	for _, part := range w.Parts {
		switch p := part.(type) {
		case *syntax.Lit:
			escape := bareBackslash()
			if quoted {
				escape = quotedBackslash()
			}
			part = &syntax.SglQuoted{Value: escape.ReplaceAllString(p.Value, "$1")}
		case *syntax.SglQuoted:
		case *syntax.DblQuoted:
			part = &syntax.DblQuoted{Parts: v.mask(&syntax.Word{Parts: p.Parts}, true).Parts}
		case *syntax.ParamExp:
			part = v.maskReference(p, quoted)
		default:
			part = v.mark(p)
		}
		masked.Parts = append(masked.Parts, part)
	}
	return masked
}

func (v *Variables) mark(part syntax.Node) syntax.WordPart {
	return &syntax.SglQuoted{Value: v.marks.New(part)}
}

// maxRewritten bounds a value that an operator such as ${NAME//a/b} is applied to, in bytes.
const maxRewritten = 1 << 10

var (
	defaultOperators = []syntax.ParExpOperator{
		syntax.DefaultUnset, syntax.DefaultUnsetOrNull, syntax.AssignUnset, syntax.AssignUnsetOrNull,
	}
	alternateOperators = []syntax.ParExpOperator{syntax.AlternateUnset, syntax.AlternateUnsetOrNull}
)

func (v *Variables) maskReference(p *syntax.ParamExp, quoted bool) syntax.WordPart {
	if p.Param == nil || p.Excl || p.Index != nil || p.Slice != nil {
		return v.mark(p)
	}
	value, known := v.Value(p.Param.Value)
	hasOperand := p.Exp != nil && p.Exp.Word != nil
	switch {
	case hasOperand && slices.Contains(defaultOperators, p.Exp.Op) && !known:
		unset := &syntax.Lit{Value: "no variable has this name"}
		return &syntax.ParamExp{Param: unset, Exp: &syntax.Expansion{Op: syntax.DefaultUnset, Word: v.mask(p.Exp.Word, quoted)}}
	case !known:
		return v.mark(p)
	case hasOperand && slices.Contains(slices.Concat(defaultOperators, alternateOperators), p.Exp.Op):
		return &syntax.ParamExp{Param: p.Param, Exp: &syntax.Expansion{Op: p.Exp.Op, Word: v.mask(p.Exp.Word, quoted)}}
	case p.Exp == nil && p.Repl == nil && !p.Length:
		return p
	case v.marks.In(value) || len(value) > maxRewritten || !hasOnlyText(p):
		return v.mark(p)
	}
	return p
}

// hasOnlyText reports whether the operands of a reference are constant.
func hasOnlyText(p *syntax.ParamExp) bool {
	for n := range syntax.Preorder(p) {
		switch n := n.(type) {
		case *syntax.Word, *syntax.SglQuoted, *syntax.DblQuoted:
		case *syntax.Lit:
			if strings.HasPrefix(n.Value, "~") {
				return false
			}
		default:
			if n != syntax.Node(p) {
				return false
			}
		}
	}
	return true
}
