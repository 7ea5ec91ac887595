package launch

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/base/lazy"
	"theseus/internal/etcd/setting"
)

// This file holds a script's variables. Whatever may set one in a way that is not followed must make it [Unknown],
// because an empty value would be a misreading.

// scriptVars are the variables that a script has inherited or assigned.
type scriptVars map[string]expand.Variable

// implicit matches the variables that a shell or a supervisor sets without an assignment. "HOME NAME" is ~NAME.
var implicit = lazy.Regexp(`^([$!?_-]|HOME( .*)?|USER|LOGNAME|SHELL|E?UID|GROUPS|PPID|OLDPWD|SHLVL|S?RANDOM|SECONDS|` +
	`EPOCH\w+|(HOST|MACH|OS)TYPE|BASH\w*|REPLY|MAPFILE|OPT(ARG|IND)|INVOCATION_ID|NOTIFY_SOCKET)$`)

var variableName = lazy.Regexp(`^[A-Za-z_]\w*$`)

func textVariable(value string) expand.Variable {
	return expand.Variable{Set: true, Kind: expand.String, Str: value}
}

// Get, Set and Each implement [expand.WriteEnviron].
func (r *scriptReader) Get(name string) expand.Variable {
	v, assigned := r.vars[name]
	switch {
	case assigned, name == "IFS", name == "PATH":
		return v
	case name == "PWD":
		return textVariable(cmp.Or(r.dir, "/"))
	case name == "HOSTNAME": // Bash sets it and dash does not, and sh may be either
		r.vars[name] = textVariable(r.ask("env", "-u", name, r.interpreter, "-c", `echo "$HOSTNAME"`))
		return r.vars[name]
	case implicit().MatchString(name), (r.vars[AnyVariable].Set || r.mayInherit(name)) && variableName().MatchString(name):
		return textVariable(Unknown)
	}
	return v
}

func (r *scriptReader) Set(name string, to expand.Variable) error {
	r.set(name, to.String(), false)
	return nil
}

func (r *scriptReader) Each(yield func(string, expand.Variable) bool) { maps.All(r.vars)(yield) }

func (r *scriptReader) set(name, value string, export bool) {
	if len(value) > maxValueBytes {
		value = Unknown
	}
	v := textVariable(value)
	v.Exported = export || r.exportAll || r.vars[name].Exported
	r.vars[name] = v
}

// forget makes those of words unknown that may name a variable.
func (r *scriptReader) forget(words ...string) {
	for _, word := range words {
		word, _, _ = strings.Cut(word, "[")
		if name, _, _ := strings.Cut(word, "="); variableName().MatchString(name) {
			r.set(name, Unknown, false)
		}
	}
}

// forgetNamesIn makes the variables of an arithmetic command unknown.
func (r *scriptReader) forgetNamesIn(command syntax.Node) {
	for n := range syntax.Preorder(command) {
		if word, ok := n.(*syntax.Word); ok {
			r.forget(Constant(word))
		}
	}
}

// setParameters sets "$@", $#, and $1 to $9.
func (r *scriptReader) setParameters(args []string, sure bool) {
	if !sure || len(strings.Join(args, " ")) > maxValueBytes {
		args = []string{Unknown}
	}
	r.vars["@"] = expand.Variable{Set: true, Kind: expand.Indexed, List: append([]string{}, args...)}
	r.vars["*"] = r.vars["@"]
	r.vars["#"] = textVariable(strconv.Itoa(len(args)))
	for i := range 9 {
		name := strconv.Itoa(i + 1)
		if delete(r.vars, name); slices.Contains(args, Unknown) {
			r.vars[name] = textVariable(Unknown)
			r.vars["#"] = r.vars[name]
		} else if i < len(args) {
			r.vars[name] = textVariable(args[i])
		}
	}
}

func (r *scriptReader) assign(a *syntax.Assign, export, sure bool) {
	name := a.Name.Value
	switch {
	case sure && a.Array != nil && a.Index == nil && !export:
		r.assignArray(a)
	case !sure || a.Array != nil || a.Index != nil || r.isArray(name):
		r.set(name, Unknown, export)
	case a.Naked:
		r.set(name, r.Get(name).Str, export)
	case a.Append:
		r.set(name, r.Get(name).Str+r.literal(a.Value), export)
	default:
		r.set(name, r.literal(a.Value), export)
	}
}

// declare follows export, declare and their relatives.
func (r *scriptReader) declare(c *syntax.DeclClause, sure bool) {
	export := c.Variant.Value == "export"
	arrays := sure && !export && len(c.Args) == 2 && c.Args[0].Name == nil && Constant(c.Args[0].Value) == "-a"
	if arrays && c.Args[1].Name != nil {
		r.declareLocal(c, c.Args[1])
		r.declareArray(c.Args[1])
		return
	}
	for _, a := range c.Args {
		if a.Name != nil {
			r.declareLocal(c, a)
			r.assign(a, export, sure)
			continue
		}
		for _, word := range r.fields([]*syntax.Word{a.Value}) {
			switch name, value, assigns := strings.Cut(word, "="); {
			case isFlag(word), strings.HasPrefix(word, "+"):
				export = export || strings.Contains(word, "x")
				sure = sure && strings.Trim(word, "-xrg") == "" // the others convert the value, or end an export
			case strings.Contains(name, Unknown):
				r.exportUnknown()
			case !sure, r.isArray(name):
				r.set(name, Unknown, export)
			case assigns:
				r.set(name, value, export)
			default:
				r.set(name, r.Get(name).Str, export)
			}
		}
	}
}

// declareLocal notes a variable that ends with its function.
func (r *scriptReader) declareLocal(c *syntax.DeclClause, a *syntax.Assign) {
	name := a.Name.Value
	_, again := r.frame.outer[name]
	if r.frame.outer == nil || again || c.Variant.Value == "export" || c.Variant.Value == "readonly" {
		return
	}
	r.frame.outer[name] = r.vars[name]
	if c.Variant.Value != "local" { // it may have the option -g
		r.frame.outer[name] = textVariable(Unknown)
	}
	if a.Naked && r.vars[name].Set { // dash keeps the value, and Bash does not
		r.forget(name)
	}
}

// exportUnknown follows a line such as "export $(xargs <FILE)", which may set or override any setting.
func (r *scriptReader) exportUnknown() {
	for name := range r.vars {
		if flag, _ := setting.FlagOf(name); IsEtcdFlag("-" + flag) {
			r.set(name, Unknown, true)
		}
	}
	r.set(AnyVariable, Unknown, true)
}

// suspendDefaults keeps etcd's defaults from being assumed for a member that has [AnyVariable].
func (l Launch) suspendDefaults() {
	if l.Env[AnyVariable] == "" {
		return
	}
	given := setting.Read(l.Args, l.Env)
	for _, flag := range []string{"name", "data-dir", "initial-advertise-peer-urls", "advertise-client-urls"} {
		if given.Value(flag) == "" {
			l.Env[setting.VariableOf(flag)] = Unknown
		}
	}
}
