package executor

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// Unknown stands for text that only running a script would tell, such as a command's output.
const Unknown = "$(?)"

// Limits of reading a script. A longer value is Unknown, and more files are an error.
const (
	maxValueBytes  = 64 << 10
	maxScriptFiles = 32
)

// Launch is how a program is started.
type Launch struct {
	Args   []string // without the program
	Env    map[string]string
	Dir    string // the working directory
	User   string // user[:group]; empty if it is not changed
	Call   Call
	Forked bool // a script starts it without exec, so a signal to that script does not reach it
}

// ScriptFiles gives access to the files that a script refers to, by their absolute paths.
type ScriptFiles struct {
	Read func(file string) ([]byte, error)  // a missing file is os.ErrNotExist
	List func(dir string) ([]string, error) // the names of the files; may be nil
	// Find returns the path of a program that is started as l, and whether it is a script. It may be nil.
	Find func(name string, l Launch) (file string, isScript bool)
	// TrustFlags takes a wrapper script that does not show all settings to pass on the flags that it is given.
	TrustFlags bool
	// ToEngine takes a command that [RunsContainer] for the member. The result then has the engine's arguments.
	ToEngine bool
}

// errScript is the error for a script that does not show how it starts the member.
var errScript = Opaque(errors.New(
	"cannot tell how the script starts the member: start the program in one place, with exec and its flags"))

// ReadScript tells how a shell or execline script that is started as from would start the member.
// It runs nothing: an operator's script may do anything. It follows assignments, cd, sourced files
// and the usual wrappers, such as env and chpst. What depends on a condition is [Unknown].
func ReadScript(text string, from Launch, files ScriptFiles) (Launch, error) {
	return (&commandReader{files: files}).follow(text, nil, from)
}

// follow reads a script. args are its name and its positional parameters.
func (c *commandReader) follow(text string, args []string, from Launch) (Launch, error) {
	r := &scriptReader{commandReader: c, vars: scriptVars{}, dir: from.Dir, user: from.User}
	r.setParameters(args[min(1, len(args)):], true)
	for name, value := range from.Env {
		r.set(name, value, true)
	}
	r.set("0", append(slices.Clone(args), Unknown)[0], false)
	if first, _, _ := strings.Cut(text, "\n"); strings.HasPrefix(first, "#!") && strings.Contains(first, "execline") {
		r.execline = true
		text = "exec " + strings.ReplaceAll(Comments().ReplaceAllString(text, ""), "\n", " ")
	}
	r.script(text, true)
	if r.err == nil && len(r.found) != 1 {
		r.err = errScript
	}
	if r.err != nil {
		return Launch{}, r.err
	}
	return r.found[0], nil
}

// scriptVars are a script's variables.
type scriptVars map[string]expand.Variable

func (v scriptVars) Get(name string) expand.Variable { return v[name] }

func (v scriptVars) Set(name string, to expand.Variable) error {
	to.Exported = to.Exported || v[name].Exported
	v[name] = to
	return nil
}

func (v scriptVars) Each(yield func(string, expand.Variable) bool) { maps.All(v)(yield) }

// scriptReader follows a script. Its methods take sure, which is false for a statement that may
// not be run.
type scriptReader struct {
	*commandReader
	vars      scriptVars
	dir, user string
	execline  bool
	exportAll bool // set -a
	found     []Launch
	err       error
}

func (r *scriptReader) script(text string, sure bool) {
	if r.scripts++; r.scripts > maxScriptFiles {
		r.err = Opaque(fmt.Errorf("the script sources more than %d files", maxScriptFiles))
		return
	}
	file, err := syntax.NewParser().Parse(strings.NewReader(text), "")
	if err != nil {
		r.err = Opaque(fmt.Errorf("not a shell or execline script: %w", err))
		return
	}
	for _, s := range file.Stmts {
		r.statement(s, sure)
	}
}

func (r *scriptReader) statement(s *syntax.Stmt, sure bool) {
	switch c := s.Cmd.(type) {
	case nil:
	case *syntax.CallExpr:
		r.call(c, sure)
	case *syntax.DeclClause:
		for _, a := range c.Args {
			r.assign(a, c.Variant.Value == "export", sure)
		}
	case *syntax.FuncDecl:
		outer := r.vars["@"].List
		r.setParameters(nil, false)
		r.statement(c.Body, false)
		r.setParameters(outer, true)
	case *syntax.BinaryCmd:
		r.statement(c.X, sure)
		r.statement(c.Y, sure && c.Op == syntax.AndStmt && (calls(c.X, "cd") || sourcesIfThere(c.X, c.Y)))
	default:
		if i, ok := c.(*syntax.IfClause); ok && i.Else == nil && len(i.Cond) == 1 && len(i.Then) == 1 && sourcesIfThere(i.Cond[0], i.Then[0]) {
			r.statement(i.Then[0], sure)
			return
		}
		syntax.Walk(c, func(n syntax.Node) bool {
			inner, ok := n.(*syntax.Stmt)
			if ok {
				r.statement(inner, false)
			}
			return !ok
		})
	}
}

// calls reports whether s is a call of one of the commands.
func calls(s *syntax.Stmt, commands ...string) bool {
	c, ok := s.Cmd.(*syntax.CallExpr)
	return ok && !s.Negated && len(c.Args) > 0 && slices.Contains(commands, Constant(c.Args[0]))
}

// sourcesIfThere recognizes "[ -r FILE ] && . FILE".
func sourcesIfThere(test, then *syntax.Stmt) bool {
	c, ok := test.Cmd.(*syntax.CallExpr)
	return ok && calls(test, "[", "test") && len(c.Args) > 2 && len(c.Args) < 5 &&
		slices.Contains([]string{"-e", "-f", "-r", "-s"}, Constant(c.Args[1])) && calls(then, ".", "source")
}

func (r *scriptReader) set(name, value string, export bool) {
	if len(value) > maxValueBytes {
		value = Unknown
	}
	_ = r.vars.Set(name, expand.Variable{Set: true, Kind: expand.String, Str: value, Exported: export || r.exportAll})
}

// setParameters sets "$@", and $1 to $9.
func (r *scriptReader) setParameters(args []string, sure bool) {
	if !sure || len(strings.Join(args, " ")) > maxValueBytes {
		args = []string{Unknown}
	}
	r.vars["@"] = expand.Variable{Set: true, Kind: expand.Indexed, List: append([]string{}, args...)}
	r.vars["*"] = r.vars["@"]
	for i := range 9 {
		name := strconv.Itoa(i + 1)
		if delete(r.vars, name); slices.Contains(args, Unknown) {
			r.set(name, Unknown, false)
		} else if i < len(args) {
			r.set(name, args[i], false)
		}
	}
}

func (r *scriptReader) assign(a *syntax.Assign, export, sure bool) {
	if a.Name == nil {
		return
	}
	value := r.vars[a.Name.Value].Str
	switch {
	case !sure || a.Array != nil || a.Index != nil:
		value = Unknown
	case !a.Naked:
		text, err := expand.Literal(r.config(), a.Value)
		if err != nil {
			text = Unknown
		}
		if !a.Append {
			value = ""
		}
		value += text
	}
	r.set(a.Name.Value, value, export)
}

func (r *scriptReader) config() *expand.Config {
	return &expand.Config{
		Env:       r.vars,
		CmdSubst:  func(w io.Writer, _ *syntax.CmdSubst) error { _, err := io.WriteString(w, Unknown); return err },
		ProcSubst: func(*syntax.ProcSubst) (string, error) { return Unknown, nil },
	}
}

// fields expands words as the shell would.
func (r *scriptReader) fields(words []*syntax.Word) (all []string) {
	for _, w := range words {
		known := true
		syntax.Walk(w, func(n syntax.Node) bool {
			switch n := n.(type) {
			case *syntax.ParamExp: // execline has its own ways to define a variable
				known = known && !r.execline
			case *syntax.Lit: // braces can expand without bound
				known = known && (!strings.Contains(n.Value, "{") || n.Value == "{")
			}
			return known
		})
		if known {
			if got, err := expand.Fields(r.config(), w); err == nil {
				all = append(all, got...)
				continue
			}
		}
		all = append(all, Unknown)
	}
	return all
}

func (r *scriptReader) call(c *syntax.CallExpr, sure bool) {
	if len(c.Args) == 0 {
		for _, a := range c.Assigns {
			r.assign(a, false, sure)
		}
		return
	}
	argv := r.fields(c.Args)
	if len(argv) == 0 || r.member(c, argv) {
		return
	}
	words := append(argv, "")
	switch words[0] {
	case "cd":
		if r.dir = From(r.dir)(words[1]); !sure {
			r.dir = Unknown
		}
	case "shift":
		args := r.vars["@"].List
		n, err := strconv.ParseUint(cmp.Or(words[1], "1"), 10, 8)
		r.setParameters(args[min(int(n), len(args)):], sure && err == nil && !slices.Contains(args, Unknown))
	case "set":
		if words[1] == "--" {
			r.setParameters(argv[2:], sure)
		}
		if strings.Contains(words[1], "a") && (words[1][0] == '-' || words[1][0] == '+') {
			r.exportAll = words[1][0] == '-'
		}
	case "unset":
		for _, name := range words[1:] {
			if delete(r.vars, name); !sure {
				r.set(name, Unknown, true)
			}
		}
	case "eval":
		r.err = errScript
	case ".", "source":
		text, err := r.read(From(r.dir)(words[1]))
		if err == nil {
			r.script(string(text), sure)
		} else if !errors.Is(err, os.ErrNotExist) {
			r.err = err
		}
	}
}

// sought reports whether argv begins with the program that the reader looks for.
func (r *scriptReader) sought(argv []string) bool {
	return isMember(argv[0]) || (r.files.ToEngine && RunsContainer(argv))
}

// member records c, whose words are argv, if it starts the member.
func (r *scriptReader) member(c *syntax.CallExpr, argv []string) bool {
	named := r.sought(argv[ProgramAt(argv):])
	if (!named && argv[0] != "exec") || slices.Contains(argv, "--version") {
		return false
	}
	l := Launch{Env: map[string]string{}, Dir: r.dir, User: r.user}
	outer := maps.Clone(r.vars)
	for _, a := range c.Assigns {
		r.assign(a, true, true)
	}
	for name, v := range r.vars {
		if v.Exported {
			l.Env[name] = v.Str
		}
	}
	r.vars = outer
	l, err := r.command(argv, l)
	started := append([]string{l.Call.Program}, l.Args...)
	switch {
	case err != nil && (named || !errors.Is(err, ErrOpaque)):
		r.err = err
	case err == nil && (r.sought(started) || slices.ContainsFunc(l.Args, isEtcdFlag)):
		l.Forked = l.Forked || argv[0] != "exec"
		r.found = append(r.found, l)
	}
	return true
}
