package launch

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
)

// Limits of reading a script. A longer value is Unknown, and more files or calls of functions are an error.
const (
	maxValueBytes    = 64 << 10
	maxScriptFiles   = 32
	maxFunctionCalls = 4096
)

// ScriptFiles gives access to the files that a script refers to, by their absolute paths.
type ScriptFiles struct {
	Read func(file string) ([]byte, error)  // a missing file is fs.ErrNotExist
	List func(dir string) ([]string, error) // the names of the files; may be nil
	// Find returns the path of a program that is started as l, and whether it is a script. It may be nil.
	Find func(name string, l Launch) (file string, isScript bool)
	// Run runs a query that changes nothing, such as readlink. It never gets a script's command. It may be nil.
	Run func(argv ...string) (string, error)
	// TrustFlags takes a wrapper script that does not show all settings to pass on the flags that it is given.
	TrustFlags bool
	// ToEngine takes a command that [RunsContainer] for the member. The result then has the engine's arguments.
	ToEngine bool
}

// Cached returns files that ask the host each question once. They are not safe for concurrent use.
func (f ScriptFiles) Cached() ScriptFiles {
	type answer struct {
		text     string
		isScript bool
		err      error
	}
	answers := map[string]answer{}
	once := func(ask func() answer, question ...string) answer {
		key := strings.Join(question, "\x00")
		if _, ok := answers[key]; !ok {
			answers[key] = ask()
		}
		return answers[key]
	}
	cached := f
	cached.Read = func(file string) ([]byte, error) {
		a := once(func() answer { text, err := f.Read(file); return answer{text: string(text), err: err} }, "read", file)
		return []byte(a.text), a.err
	}
	cached.Find = func(name string, l Launch) (string, bool) {
		a := once(func() (a answer) { a.text, a.isScript = f.Find(name, l); return a }, "find", name, l.Dir, l.Env["PATH"])
		return a.text, a.isScript
	}
	cached.Run = func(argv ...string) (string, error) {
		a := once(func() (a answer) { a.text, a.err = f.Run(argv...); return a }, append([]string{"run"}, argv...)...)
		return a.text, a.err
	}
	return cached
}

// errScript is the error for a script that does not show how it starts the member.
var errScript = Opaque(errors.New(
	"cannot tell how the script starts the member: start the program in one place, with exec and its flags"))

// ReadScript tells how a shell or execline script that is started as from would start the member.
// It runs nothing: an operator's script may do anything. It follows assignments, cd, sourced files
// and the usual wrappers, such as env and chpst. What depends on a condition that it cannot decide is [Unknown].
func ReadScript(text string, from Launch, files ScriptFiles) (Launch, error) {
	return (&commandReader{files: files}).follow("", text, nil, from)
}

// follow reads a script. shell runs it, and is empty if its first line decides. args are its name and its
// positional parameters.
func (c *commandReader) follow(shell, text string, args []string, from Launch) (Launch, error) {
	r := &scriptReader{
		commandReader: c, interpreter: cmp.Or(shell, interpreterOf(text)), user: from.User,
		shellState: shellState{dir: from.Dir, vars: scriptVars{}}, deletes: slices.Clone(from.Deletes),
		functions: map[string]*syntax.Stmt{}, found: map[*syntax.CallExpr]Launch{}, frame: &frame{},
	}
	for name, value := range from.Env {
		r.set(name, value, true)
	}
	delete(r.vars, "PWD")
	r.setParameters(args[min(1, len(args)):], true)
	r.vars["0"] = textVariable(append(slices.Clone(args), Unknown)[0])
	r.vars["BASH_SOURCE"] = r.vars["0"]
	if first, _, _ := strings.Cut(text, "\n"); strings.HasPrefix(first, "#!") && strings.Contains(first, "execline") {
		r.execline = true
		text = "exec " + strings.ReplaceAll(Comments().ReplaceAllString(text, ""), "\n", " ")
	}
	before := c.startCount()
	r.script(text, true)
	if len(r.found) == 0 && c.startCount() == before { // a function may be called by a computed name
		for _, name := range slices.Sorted(maps.Keys(r.functions)) {
			r.either(way{run: func() { r.callFunction([]string{name, Unknown}, true) }}, way{})
		}
	}
	if r.err == nil && len(r.found) != 1 {
		r.err = errScript
	}
	if r.err != nil {
		return Launch{}, r.err
	}
	return slices.Collect(maps.Values(r.found))[0], nil
}

// interpreterOf returns the shell that a script's first line names, or [Unknown].
func interpreterOf(text string) string {
	first, _, _ := strings.Cut(text, "\n")
	if line, ok := strings.CutPrefix(first, "#!"); ok {
		return cmp.Or(lists.First(strings.Fields(line), IsShell), Unknown)
	}
	return Unknown
}

// scriptReader follows a script. Its methods take sure, which is false for a statement that may
// run more than once.
type scriptReader struct {
	*commandReader
	shellState
	interpreter string
	functions   map[string]*syntax.Stmt // without those that are being followed
	frame       *frame
	user        string
	execline    bool
	deletes     []string
	exportAll   bool // set -a
	branches    int  // how many branches and functions enclose the statement
	loops       int  // how many for loops do
	streams     streams
	probed      string // the file on whose existence the statement depends
	found       map[*syntax.CallExpr]Launch
	err         error
}

func (r *scriptReader) script(text string, sure bool) {
	if r.scripts++; r.scripts > maxScriptFiles {
		r.err = Opaque(fmt.Errorf("the script sources more than %d files", maxScriptFiles))
		r.noteUnread(true)
		return
	}
	file, err := ParseShell(text)
	if err != nil {
		r.err = Opaque(fmt.Errorf("not a shell or execline script: %w", err))
		r.noteUnread(true)
		return
	}
	if startsInSubstitution(file) {
		r.err = errScript
	}
	r.noteDefaults(file)
	r.statements(file.Stmts, sure)
}

func (r *scriptReader) statements(all []*syntax.Stmt, sure bool) {
	for _, s := range all {
		r.statement(s, sure)
	}
}

func (r *scriptReader) statement(s *syntax.Stmt, sure bool) {
	before := len(r.found)
	run := func() { r.redirected(s.Redirs, func() { r.compound(s.Cmd, sure) }) }
	if s.Background {
		r.subshell(run)
	} else {
		run()
	}
	if s.Background && r.loops > 0 && len(r.found) > before {
		r.err = errScript // one line starts several members
	}
}

func (r *scriptReader) compound(command syntax.Command, sure bool) {
	switch c := command.(type) {
	case nil:
	case *syntax.CallExpr:
		r.call(c, sure)
	case *syntax.DeclClause:
		r.declare(c, sure)
	case *syntax.FuncDecl:
		if c.Name != nil {
			r.functions[c.Name.Value] = c.Body
		}
	case *syntax.LetClause, *syntax.ArithmCmd:
		r.forgetNamesIn(c)
	case *syntax.ForClause:
		if r.unrolled(c, sure) {
			return
		}
		if each, ok := c.Loop.(*syntax.WordIter); ok {
			r.forget(each.Name.Value)
		} else {
			r.forgetNamesIn(c.Loop)
		}
		r.loops++
		r.perhaps(false, c.Do...)
		r.loops--
	case *syntax.WhileClause:
		defer r.keepProbed()()
		r.perhaps(false, c.Cond...)
		ends := r.truthOf(c.Cond, nil).negated(!c.Until)
		r.either(way{func() { r.statements(c.Do, false) }, ends == yes}, way{})
	case *syntax.Block:
		r.statements(c.Stmts, sure)
	case *syntax.Subshell:
		r.subshell(func() { r.statements(c.Stmts, sure) })
	case *syntax.IfClause:
		r.ifClause(c, sure)
	case *syntax.CaseClause:
		r.caseClause(c, sure)
	case *syntax.BinaryCmd:
		r.binary(c, sure)
	default:
		syntax.Walk(c, func(n syntax.Node) bool {
			inner, ok := n.(*syntax.Stmt)
			if ok {
				r.perhaps(false, inner)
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

func (r *scriptReader) call(c *syntax.CallExpr, sure bool) {
	r.surveySubstitutions(c)
	if len(c.Args) == 0 {
		for _, a := range c.Assigns {
			r.assign(a, false, sure)
		}
		return
	}
	argv := r.fields(c.Args)
	if len(argv) == 0 {
		return
	}
	if r.functions[argv[0]] != nil {
		for _, a := range c.Assigns {
			r.assign(a, true, sure)
		}
		r.callFunction(argv, sure)
		for _, a := range c.Assigns { // shells differ in whether they keep it
			r.forget(a.Name.Value)
		}
		return
	}
	r.noteOutput(argv)
	switch {
	case r.branches == 0 && path.Base(argv[0]) == "rm":
		r.remove(argv[1:])
	case r.survey != nil:
		r.surveyCommand(argv, r.launchOf(c))
		r.builtin(argv, sure)
	case !r.member(c, argv):
		r.builtin(argv, sure)
	}
}

// callFunction follows a function with the variables that it has at the call.
func (r *scriptReader) callFunction(argv []string, sure bool) {
	if r.functionCalls++; r.functionCalls > maxFunctionCalls {
		r.err = errScript
		return
	}
	body := r.functions[argv[0]]
	outer := r.vars["@"].List
	delete(r.functions, argv[0])
	r.setParameters(argv[1:], true)
	r.branches++
	r.callers = append(r.callers, argv[0])
	r.inFrame(scriptVars{}, func() { r.statement(body, sure) })
	r.callers = r.callers[:len(r.callers)-1]
	r.branches--
	r.setParameters(outer, true)
	r.functions[argv[0]] = body
}

// remove notes the directories that a call of rm deletes or empties.
func (r *scriptReader) remove(args []string) {
	recursive := false
	for _, arg := range args {
		switch {
		case isFlag(arg):
			recursive = recursive || (arg != "--force" && strings.ContainsAny(arg, "rR"))
		case recursive && arg != "":
			r.deletes = append(r.deletes, path.Clean(From(r.dir)(strings.TrimSuffix(arg, "/*"))))
		}
	}
}

// builtin follows a command that changes the shell's own state.
func (r *scriptReader) builtin(argv []string, sure bool) {
	words := append(argv, "", "")
	switch words[0] {
	case "cd", "pushd", "popd":
		to := argv[len(argv)-1]
		delete(r.vars, "PWD")
		if r.dir = path.Clean(From(r.dir)(to)); !sure || len(argv) == 1 || isFlag(to) {
			r.dir = Unknown
		}
	case "read", "getopts", "mapfile", "readarray":
		r.forget(argv[1:]...)
	case "printf":
		if words[1] == "-v" {
			r.forget(words[2])
		}
	case "shift":
		args := r.vars["@"].List
		n, err := strconv.ParseUint(cmp.Or(words[1], "1"), 10, 8)
		r.setParameters(args[min(int(n), len(args)):], sure && err == nil && !slices.Contains(args, Unknown))
	case "set":
		r.setOptions(argv[1:], sure)
	case "unset":
		for _, name := range words[1:] {
			if strings.Contains(name, "[") { // an element of an array
				r.forget(name)
			} else if delete(r.vars, name); !sure {
				r.set(name, Unknown, true)
			}
		}
	case "return":
		r.frame.returns = append(r.frame.returns, r.shellState.clone())
	case "eval":
		if r.err = errScript; r.survey != nil {
			r.noteUnread(strings.HasPrefix(words[1], Unknown))
			r.script(strings.Join(argv[1:], " "), sure)
		}
	case ".", "source":
		r.source(words[1], sure)
	}
}

func (r *scriptReader) source(name string, sure bool) {
	file := From(r.dir)(name)
	if r.survey != nil && isInitLibrary(file) {
		return
	}
	text, err := r.read(file)
	if err == nil {
		outer := r.vars["BASH_SOURCE"]
		r.vars["BASH_SOURCE"] = textVariable(name)
		r.inFrame(nil, func() { r.script(string(text), sure) })
		r.vars["BASH_SOURCE"] = outer
	} else if !errors.Is(err, fs.ErrNotExist) {
		r.err = err
		r.noteUnread(true)
	}
}

// setOptions follows the command set.
func (r *scriptReader) setOptions(args []string, sure bool) {
	for ; len(args) > 0; args = args[1:] {
		option := args[0]
		switch {
		case option == "--":
			r.setParameters(args[1:], sure)
			return
		case !isFlag(option) && !strings.HasPrefix(option, "+"):
			r.setParameters(args, sure)
			return
		case strings.HasSuffix(option, "o") && len(args) > 1:
			args = args[1:]
		}
		if strings.Contains(option, "a") || args[0] == "allexport" {
			r.exportAll = isFlag(option)
		}
	}
}

// sought reports whether argv begins with the program that the reader looks for.
func (r *scriptReader) sought(argv []string) bool {
	return IsMember(argv[0]) || (r.files.ToEngine && RunsContainer(argv))
}

// member records c, whose words are argv, if it starts the member.
func (r *scriptReader) member(c *syntax.CallExpr, argv []string) bool {
	named := r.sought(argv[ProgramAt(argv):])
	if (!named && argv[0] != "exec") || slices.Contains(argv, "--version") {
		return false
	}
	l, err := r.command(argv, r.launchOf(c))
	started := append([]string{l.Call.Path()}, l.Args...)
	switch {
	case err != nil && (named || !errors.Is(err, ErrOpaque)):
		r.err = err
	case err == nil && (r.sought(started) || slices.ContainsFunc(l.Args, IsEtcdFlag)):
		l.Forked = l.Forked || argv[0] != "exec"
		l.suspendDefaults()
		if earlier, ok := r.found[c]; ok && (earlier.Call != l.Call || !slices.Equal(earlier.Args, l.Args)) {
			r.err = errScript
		}
		r.found[c] = l
	}
	return true
}

// launchOf returns the variables, the directory and the user with which c would start a program.
func (r *scriptReader) launchOf(c *syntax.CallExpr) Launch {
	l := Launch{Env: map[string]string{}, Dir: r.dir, User: r.user, Deletes: r.deletes}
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
	return l
}

// Comments matches the lines of a script that hold only a comment.
var Comments = lazy.Regexp(`(?m)^[ \t]*#.*$`)

// StartedBy returns which word of a command is the member's program, or -1.
func StartedBy(words []*syntax.Word, chain bool) int {
	if len(words) == 0 || !chain && Constant(words[0]) != "exec" {
		return -1
	}
	argv := lists.Map(words, func(w *syntax.Word) string { return cmp.Or(Constant(w), Unknown) })
	at := ProgramAt(argv)
	if !IsMember(argv[at]) {
		at += memberAt(argv[at:])
	}
	if !IsMember(argv[at]) {
		return -1
	}
	return at
}

// Constant is a word's text if no part of it is computed, else "".
func Constant(w *syntax.Word) (text string) {
	for node := range syntax.Preorder(w) {
		switch n := node.(type) {
		case *syntax.Word, *syntax.DblQuoted:
		case *syntax.Lit:
			text += n.Value
		case *syntax.SglQuoted:
			text += n.Value
		default:
			return ""
		}
	}
	return text
}
