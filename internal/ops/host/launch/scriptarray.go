package launch

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// This file follows Bash's arrays, in which scripts collect the member's flags. An assignment with an unknown
// element makes the array [Unknown] as a whole, except in a survey.

func (r *scriptReader) isArray(name string) bool { return r.vars[name].Kind == expand.Indexed }

// assignArray follows NAME=(...) and NAME+=(...).
func (r *scriptReader) assignArray(a *syntax.Assign) {
	name := a.Name.Value
	list := []string{}
	switch {
	case !a.Append:
	case r.isArray(name):
		list = slices.Clone(r.vars[name].List)
	case r.Get(name).Set:
		list = append(list, r.Get(name).Str)
	}
	for _, element := range a.Array.Elems {
		if element.Index != nil || element.Value == nil {
			list = append(list, Unknown)
		} else {
			list = append(list, r.fields([]*syntax.Word{element.Value})...)
		}
	}
	all := strings.Join(list, " ")
	if (strings.Contains(all, Unknown) && r.survey == nil) || len(all) > maxValueBytes {
		r.set(name, Unknown, false)
		return
	}
	r.vars[name] = arrayVariable(list)
}

// arrayVariable returns an array. Its text is only for usesUnknown.
func arrayVariable(list []string) expand.Variable {
	v := expand.Variable{Set: true, Kind: expand.Indexed, List: list}
	if slices.ContainsFunc(list, Computed) {
		v.Str = Unknown
	}
	return v
}

// declareArray follows an argument of "declare -a". Bash parses a quoted value such as "($(cat FILE))" once more.
func (r *scriptReader) declareArray(a *syntax.Assign) {
	if a.Naked && !r.Get(a.Name.Value).Set {
		a = &syntax.Assign{Name: a.Name, Array: &syntax.ArrayExpr{}}
	}
	if a.Array == nil && a.Index == nil && !a.Append {
		if inner := arrayAssignment(a.Name.Value + "=" + r.literal(a.Value)); inner != nil {
			a = inner
		}
	}
	r.assign(a, false, a.Array != nil)
}

// arrayAssignment returns the assignment of an array that is all of a text, or nil.
func arrayAssignment(text string) *syntax.Assign {
	file, err := ParseShell(text)
	if err != nil || len(file.Stmts) != 1 || strings.Contains(text, Unknown) {
		return nil
	}
	call, ok := file.Stmts[0].Cmd.(*syntax.CallExpr)
	if !ok || len(call.Args) > 0 || len(call.Assigns) != 1 || call.Assigns[0].Array == nil {
		return nil
	}
	return call.Assigns[0]
}
