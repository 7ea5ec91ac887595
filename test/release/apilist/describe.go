package main

import (
	"fmt"
	"go/types"
	"strings"
)

// describe returns the lines for one package-level name. Each line is the name,
// a space, and one fact about it.
func describe(o types.Object) []string {
	name := qualifier(o.Pkg()) + "." + o.Name()
	switch o := o.(type) {
	case *types.Const:
		if t, ok := types.Unalias(o.Type()).(*types.Named); ok && strings.HasPrefix(t.Obj().Pkg().Path(), module) {
			return []string{name + " const " + format(t) + " = " + o.Val().ExactString()}
		}
		return []string{name + " const " + format(o.Type())}
	case *types.Var:
		return []string{name + " var " + format(o.Type())}
	case *types.TypeName:
		return describeType(name, types.Unalias(o.Type()))
	}
	return []string{name + " " + format(o.Type())}
}

func describeType(name string, t types.Type) []string {
	var lines []string
	head := name + " type"
	if named, ok := t.(*types.Named); ok {
		head += typeParams(named.TypeParams())
		if target := format(named); target != name {
			lines = append(lines, name+" alias "+target)
		}
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		lines = append(lines, head+" struct")
		if types.Comparable(u) {
			lines = append(lines, name+" comparable")
		}
		lines = append(lines, fields(name, t, u, map[*types.Struct]bool{})...)
	case *types.Interface:
		// One line names all methods, because adding one breaks implementations.
		var methods []string
		for m := range u.Methods() {
			methods = append(methods, m.Name())
		}
		lines = append(lines, head+" interface{"+strings.Join(methods, ", ")+"}")
	default:
		lines = append(lines, head+" "+format(u))
	}
	onValue := types.NewMethodSet(t)
	for m := range onValue.Methods() {
		if m.Obj().Exported() {
			lines = append(lines, name+"."+m.Obj().Name()+" method "+format(m.Type()))
		}
	}
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if m.Obj().Exported() && onValue.Lookup(nil, m.Obj().Name()) == nil {
			lines = append(lines, name+"."+m.Obj().Name()+" *method "+format(m.Type()))
		}
	}
	return lines
}

// fields lists the exported fields of s that can be selected on outer. A field of
// an embedded struct is marked as promoted: a composite literal cannot set it.
func fields(name string, outer types.Type, s *types.Struct, seen map[*types.Struct]bool) []string {
	if seen[s] {
		return nil
	}
	seen[s] = true
	var lines []string
	for f := range s.Fields() {
		if found, path, _ := types.LookupFieldOrMethod(outer, true, nil, f.Name()); f.Exported() && found == f {
			kind := " field "
			if len(path) > 1 {
				kind = " promoted "
			}
			lines = append(lines, name+"."+f.Name()+kind+format(f.Type()))
		}
		inner := f.Type()
		if p, ok := inner.(*types.Pointer); ok {
			inner = p.Elem()
		}
		if inner, ok := inner.Underlying().(*types.Struct); ok && f.Embedded() {
			lines = append(lines, fields(name, outer, inner, seen)...)
		}
	}
	return lines
}

// format is types.TypeString without parameter names and with aliases resolved.
func format(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Pointer:
		return "*" + format(t.Elem())
	case *types.Slice:
		return "[]" + format(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), format(t.Elem()))
	case *types.Map:
		return "map[" + format(t.Key()) + "]" + format(t.Elem())
	case *types.Signature:
		text := "func" + typeParams(t.TypeParams()) + tuple(t.Params(), t.Variadic())
		if t.Results().Len() > 0 {
			text += " " + tuple(t.Results(), false)
		}
		return text
	case *types.Named:
		if t.Obj().Pkg() != nil && t.TypeArgs().Len() == 0 {
			return qualifier(t.Obj().Pkg()) + "." + t.Obj().Name()
		}
	case *types.Interface:
		if t.Empty() {
			return "any"
		}
	}
	return types.TypeString(types.Unalias(t), qualifier)
}

func tuple(t *types.Tuple, variadic bool) string {
	var all []string
	for v := range t.Variables() {
		all = append(all, format(v.Type()))
	}
	if variadic {
		all[len(all)-1] = "..." + strings.TrimPrefix(all[len(all)-1], "[]")
	}
	return "(" + strings.Join(all, ", ") + ")"
}

func typeParams(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	var all []string
	for p := range list.TypeParams() {
		all = append(all, fmt.Sprint(p, " ", format(p.Constraint())))
	}
	return "[" + strings.Join(all, ", ") + "]"
}

// qualifier names a package by its import path, without this module's prefix.
func qualifier(p *types.Package) string { return strings.TrimPrefix(p.Path(), module) }
