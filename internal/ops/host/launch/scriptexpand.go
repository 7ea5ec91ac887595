package launch

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
)

// This file expands a script's words.

func (r *scriptReader) config() *expand.Config {
	return &expand.Config{
		Env: r,
		CmdSubst: func(w io.Writer, c *syntax.CmdSubst) error {
			_, err := io.WriteString(w, r.substitute(c))
			return err
		},
		ProcSubst: func(*syntax.ProcSubst) (string, error) { return Unknown, nil },
	}
}

// bareBackslash matches an escape outside of quotes.
var bareBackslash = lazy.Regexp(`(?s)\\(?:\n|(.))`)

// expandLiteral is [expand.Literal], which keeps the backslashes that a shell removes outside of quotes.
func (r *scriptReader) expandLiteral(w *syntax.Word) (_ string, err error) {
	defer recoverExpansion(&err)
	parts := lists.Map(w.Parts, func(part syntax.WordPart) syntax.WordPart {
		if lit, ok := part.(*syntax.Lit); ok && !strings.HasPrefix(lit.Value, "~") {
			return &syntax.SglQuoted{Value: bareBackslash().ReplaceAllString(lit.Value, "$1")}
		}
		return part
	})
	return expand.Literal(r.config(), &syntax.Word{Parts: parts})
}

func (r *scriptReader) expandFields(w *syntax.Word) (_ []string, err error) {
	defer recoverExpansion(&err)
	return expand.Fields(r.config(), w)
}

// recoverExpansion turns a panic of package expand, which has one for syntax that it does not expect, into an error.
func recoverExpansion(err *error) {
	if problem := recover(); problem != nil {
		*err = fmt.Errorf("expand a word: %v", problem)
	}
}

// literal expands the value of an assignment.
func (r *scriptReader) literal(w *syntax.Word) string {
	if w == nil {
		return ""
	}
	text, err := r.expandLiteral(w)
	if err != nil {
		return Unknown
	}
	return r.stillUnknown(w, []string{text})[0]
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
			if got, err := r.expandFields(w); err == nil {
				all = append(all, r.stillUnknown(w, got)...)
				continue
			}
		}
		all = append(all, Unknown)
	}
	return all
}

// stillUnknown corrects an expansion of w that has lost an [Unknown], as in ${X: -1} and $((X+1)), or that would
// lose it when a path with ".." is cleaned.
func (r *scriptReader) stillUnknown(w *syntax.Word, fields []string) []string {
	lost := r.usesUnknown(w)
	for i, field := range fields {
		if strings.Contains(field, Unknown) {
			lost = false
			fields[i] = strings.ReplaceAll(field, "/..", "/"+Unknown)
		}
	}
	if lost {
		return []string{Unknown}
	}
	return fields
}

// usesUnknown reports whether w depends on an unknown variable. A default, as in ${A:-$B}, may go unused.
func (r *scriptReader) usesUnknown(w *syntax.Word) (uses bool) {
	unknown := func(name *syntax.Lit) bool { return name != nil && strings.Contains(r.Get(name.Value).Str, Unknown) }
	syntax.Walk(w, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.ParamExp:
			uses = uses || unknown(n.Param)
			return false
		case *syntax.ArithmExp:
			for part := range syntax.Preorder(n) {
				name, _ := part.(*syntax.Lit)
				_, runs := part.(*syntax.CmdSubst)
				uses = uses || runs || unknown(name)
			}
			return false
		}
		return true
	})
	return uses
}

// startsInSubstitution reports whether a script starts a member inside $(...), where an edit would miss it.
func startsInSubstitution(file *syntax.File) (starts bool) {
	isSetting := func(word string) bool { return IsEtcdFlag(word) && strings.TrimLeft(word, "-") != "version" }
	syntax.Walk(file, func(n syntax.Node) bool {
		if _, ok := n.(*syntax.CmdSubst); !ok {
			return true
		}
		for inner := range syntax.Preorder(n) {
			if call, ok := inner.(*syntax.CallExpr); ok && len(call.Args) > 0 {
				argv := lists.Map(call.Args, Constant)
				starts = starts || (path.Base(argv[ProgramAt(argv)]) == "etcd" && slices.ContainsFunc(argv, isSetting))
			}
		}
		return false
	})
	return starts
}

// substitute returns the output of the commands by which scripts find their own directory, their program and their
// settings. That of any other is [Unknown].
func (r *scriptReader) substitute(c *syntax.CmdSubst) string {
	inner := *r // a subshell
	inner.shellState, inner.streams = r.shellState.clone(), streams{}
	stmts := c.Stmts
	if len(stmts) == 1 {
		if both, ok := stmts[0].Cmd.(*syntax.BinaryCmd); ok && both.Op == syntax.AndStmt {
			stmts = []*syntax.Stmt{both.X, both.Y}
		}
	}
	if len(stmts) == 2 && calls(stmts[0], "cd") {
		inner.statement(stmts[0], true)
		stmts = stmts[1:]
	}
	if len(stmts) != 1 {
		return Unknown
	}
	if only := stmts[0]; only.Cmd == nil && len(only.Redirs) == 1 && only.Redirs[0].Op == syntax.RdrIn { // $(<FILE)
		return inner.output(append([]string{"cat"}, inner.fields([]*syntax.Word{only.Redirs[0].Word})...))
	}
	call, ok := stmts[0].Cmd.(*syntax.CallExpr)
	if !ok || len(call.Assigns) > 0 {
		return Unknown
	}
	return inner.output(slices.DeleteFunc(inner.fields(call.Args), func(word string) bool { return word == "--" }))
}

func (r *scriptReader) output(argv []string) string {
	if slices.Equal(argv, []string{"pwd"}) {
		return cmp.Or(r.dir, "/")
	}
	if slices.Equal(argv, []string{"pwd", "-P"}) {
		argv = []string{"realpath", "."}
	}
	if len(argv) < 2 || slices.ContainsFunc(argv, Computed) {
		return Unknown
	}
	operand := argv[len(argv)-1]
	switch strings.Join(argv[:len(argv)-1], " ") {
	case "dirname":
		return path.Dir(strings.TrimSuffix(operand, "/"))
	case "basename":
		return path.Base(operand)
	case "cat":
		return r.contents(From(r.dir)(operand))
	case "readlink -f", "readlink -e", "realpath":
		return r.ask("readlink", "-f", "--", From(r.dir)(operand))
	case "command -v", "which", "type -p", "type -P":
		if r.files.Find != nil {
			file, _ := r.files.Find(operand, Launch{Dir: r.dir, Env: map[string]string{"PATH": r.vars["PATH"].Str}})
			return file
		}
	}
	return Unknown
}

// contents returns the text of a plain file of the host, unless the script has written it.
func (r *scriptReader) contents(file string) string {
	r.printed++
	if r.printed > maxScriptFiles || r.written[path.Clean(file)] != nil {
		return Unknown
	}
	// Devices, pipes and the files in /proc have no size.
	size, err := strconv.Atoi(r.ask("stat", "-L", "-c", "%s", "--", file))
	if err != nil || size == 0 || size > maxValueBytes {
		return Unknown
	}
	text, err := r.read(file)
	if err != nil {
		return Unknown
	}
	return string(text)
}

// ask returns the line that one of the reader's own queries prints on the host, or [Unknown].
func (r *scriptReader) ask(argv ...string) string {
	if r.files.Run == nil || slices.ContainsFunc(argv, Computed) {
		return Unknown
	}
	out, err := r.files.Run(argv...)
	if err != nil {
		return Unknown
	}
	return strings.TrimSuffix(out, "\n")
}
