package launch

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/base/lists"
)

// This file follows a script's branches. What a branch assigns holds within it. Afterwards, whatever differs between
// the branches that may have run is [Unknown].

// shellState is what a subshell cannot change for its parent.
type shellState struct {
	vars scriptVars
	dir  string
}

func (s shellState) clone() shellState { return shellState{maps.Clone(s.vars), s.dir} }

// merge leaves in s what it has in common with other.
func (s *shellState) merge(other shellState) {
	if s.dir != other.dir {
		s.dir = Unknown
	}
	for _, vars := range []scriptVars{other.vars, s.vars} {
		for name := range vars {
			s.vars[name] = commonValue(s.vars[name], other.vars[name])
		}
	}
}

// commonValue keeps the words with which both values begin, since scripts append flags on conditions.
func commonValue(a, b expand.Variable) expand.Variable {
	if a.Set == b.Set && a.Str == b.Str && a.Exported == b.Exported && slices.Equal(a.List, b.List) {
		return a
	}
	if a.Kind == expand.Indexed && b.Kind == expand.Indexed {
		n := 0
		for n < min(len(a.List), len(b.List)) && a.List[n] == b.List[n] {
			n++
		}
		return arrayVariable(append(a.List[:n:n], Unknown))
	}
	first, second := a.Str+" ", b.Str+" "
	end := 0
	for i := 0; i < min(len(first), len(second)) && first[i] == second[i]; i++ {
		if strings.ContainsRune(" \t\n", rune(first[i])) && a.Str != "" {
			end = i + 1
		}
	}
	v := textVariable(strings.TrimSuffix(first[:end], Unknown+" ") + Unknown)
	v.Exported = a.Exported || b.Exported
	return v
}

// way is one branch. A dead one is known not to run. It is still searched for starts, because the script may get
// other arguments.
type way struct {
	run  func() // nil does nothing
	dead bool
}

// either follows branches of which exactly one runs.
func (r *scriptReader) either(ways ...way) {
	before, written := r.shellState, r.written
	var after *shellState
	var writtenAfter writtenFiles
	r.branches++
	for _, w := range ways {
		r.shellState, r.written = before.clone(), maps.Clone(written)
		returns := len(r.frame.returns)
		if w.run != nil {
			w.run()
		}
		switch {
		case w.dead:
			r.frame.returns = r.frame.returns[:returns]
		case after == nil:
			after, writtenAfter = new(r.shellState), r.written
		default:
			after.merge(r.shellState)
			writtenAfter = writtenAfter.merged(r.written)
		}
	}
	r.branches--
	if r.shellState, r.written = before, written; after != nil {
		r.shellState, r.written = *after, writtenAfter
	}
}

// perhaps follows statements that may not run.
func (r *scriptReader) perhaps(sure bool, all ...*syntax.Stmt) {
	r.either(way{run: func() { r.statements(all, sure) }}, way{})
}

func (r *scriptReader) subshell(run func()) {
	outer, outerFrame := r.shellState, r.frame
	r.shellState, r.frame = outer.clone(), &frame{}
	run()
	r.shellState, r.frame = outer, outerFrame
}

// frame is a function or a sourced file that is being followed.
type frame struct {
	returns []shellState // at each return
	outer   scriptVars   // the values that its local variables hide; nil outside of a function
}

func (r *scriptReader) inFrame(outer scriptVars, run func()) {
	caller := r.frame
	r.frame = &frame{outer: outer}
	run()
	for _, s := range r.frame.returns {
		r.merge(s)
	}
	for name, v := range outer {
		if r.vars[name] = v; !v.Set {
			delete(r.vars, name)
		}
	}
	r.frame = caller
}

func (r *scriptReader) ifClause(c *syntax.IfClause, sure bool) {
	if c == nil {
		return
	}
	defer r.keepProbed()()
	r.statements(c.Cond, sure)
	holds := yes // an else
	if len(c.Cond) > 0 {
		holds = r.truthOf(c.Cond, c.Then)
	}
	r.either(way{func() { r.statements(c.Then, sure) }, holds == no}, way{func() { r.ifClause(c.Else, sure) }, holds == yes})
}

// keepProbed returns a function that ends the effect of a later test for a file.
func (r *scriptReader) keepProbed() func() {
	outer := r.probed
	return func() { r.probed = outer }
}

func (r *scriptReader) caseClause(c *syntax.CaseClause, sure bool) {
	word := r.literal(c.Word)
	var ways []way
	matched := false
	for _, item := range c.Items {
		if item.Op != syntax.Break { // it goes on with the next item
			for _, item := range c.Items {
				r.perhaps(sure, item.Stmts...)
			}
			return
		}
		holds := no
		for _, pattern := range item.Patterns {
			holds = max(holds, matches(word, pattern))
		}
		ways = append(ways, way{func() { r.statements(item.Stmts, sure) }, matched || holds == no})
		matched = matched || holds == yes
	}
	r.either(append(ways, way{dead: matched})...)
}

// binary follows a pipeline, or a list with && or ||.
func (r *scriptReader) binary(c *syntax.BinaryCmd, sure bool) {
	if c.Op != syntax.AndStmt && c.Op != syntax.OrStmt {
		r.piped(func() { r.subshell(func() { r.statement(c.X, sure) }) }, func() { r.perhaps(sure, c.Y) })
		return
	}
	// In "a && b && c", c runs only after b, and so has what b assigns.
	if left, ok := c.X.Cmd.(*syntax.BinaryCmd); ok && left.Op == c.Op && !c.X.Negated && len(c.X.Redirs) == 0 {
		rest := &syntax.Stmt{Cmd: &syntax.BinaryCmd{Op: c.Op, X: left.Y, Y: c.Y}}
		r.binary(&syntax.BinaryCmd{Op: c.Op, X: left.X, Y: rest}, sure)
		return
	}
	r.statement(c.X, sure)
	if c.Op == syntax.AndStmt && calls(c.X, "cd") {
		r.statement(c.Y, sure)
		return
	}
	defer r.keepProbed()()
	goesOn := r.truthOf([]*syntax.Stmt{c.X}, []*syntax.Stmt{c.Y}).negated(c.Op == syntax.OrStmt)
	r.either(way{func() { r.statement(c.Y, sure) }, goesOn == no}, way{dead: goesOn == yes})
}

// truth is the result of a condition.
type truth int

const (
	no truth = iota - 1
	undecided
	yes
)

func truthIf(holds bool) truth { return yes.negated(!holds) }

func (t truth) negated(negate bool) truth {
	if negate {
		return -t
	}
	return t
}

// matches compares a word with a pattern that is plain text or "*".
func matches(word string, pattern *syntax.Word) truth {
	switch text := Constant(pattern); {
	case pattern.Lit() == "*":
		return yes
	case text == "", strings.ContainsAny(text, `*?[\~`), strings.Contains(word, Unknown):
		return undecided
	default:
		return truthIf(word == text)
	}
}

// truthOf decides a condition that compares known texts, or that tests for a file which guarded then sources.
func (r *scriptReader) truthOf(condition, guarded []*syntax.Stmt) truth {
	if len(condition) != 1 {
		return undecided
	}
	var words []string
	switch c := condition[0].Cmd.(type) {
	case *syntax.CallExpr:
		if len(c.Args) > 0 && c.Args[0].Lit() == "test" {
			words = r.fields(c.Args[1:])
		} else if len(c.Args) > 1 && c.Args[0].Lit() == "[" {
			words = r.fields(c.Args[1 : len(c.Args)-1])
		}
	case *syntax.TestClause:
		words = r.testWords(c.X)
	}
	negate := condition[0].Negated
	if len(words) > 2 && words[0] == "!" {
		words, negate = words[1:], !negate
	}
	if slices.ContainsFunc(words, Computed) {
		return undecided
	}
	return r.test(words, guarded).negated(negate)
}

// testWords returns a simple expression of [[ ]] as the arguments of test.
func (r *scriptReader) testWords(x syntax.TestExpr) []string {
	switch x := x.(type) {
	case *syntax.Word:
		return []string{"-n", r.literal(x)}
	case *syntax.UnaryTest:
		if operand, ok := x.X.(*syntax.Word); ok && x.Op != syntax.TsNot {
			return []string{x.Op.String(), r.literal(operand)}
		}
	case *syntax.BinaryTest:
		left, _ := x.X.(*syntax.Word)
		right, _ := x.Y.(*syntax.Word)
		if left != nil && right != nil && !strings.ContainsAny(r.literal(right), "*?[(") {
			return []string{r.literal(left), x.Op.String(), r.literal(right)}
		}
	}
	return nil
}

func (r *scriptReader) test(words []string, guarded []*syntax.Stmt) truth {
	switch len(words) {
	case 1:
		return truthIf(words[0] != "")
	case 2:
		sources := func(s *syntax.Stmt) bool {
			return calls(s, ".", "source") && slices.Contains(lists.Map(r.fields(s.Cmd.(*syntax.CallExpr).Args), r.pathOf), r.probed)
		}
		switch words[0] {
		case "-n", "-z":
			return truthIf(words[1] != "").negated(words[0] == "-z")
		case "-e", "-f", "-r", "-s":
			if r.probed = r.pathOf(words[1]); slices.ContainsFunc(guarded, sources) {
				_, err := r.read(r.probed) // sourcing it reports any other error
				return truthIf(!errors.Is(err, fs.ErrNotExist))
			}
		}
	case 3:
		if op := words[1]; op == "=" || op == "==" || op == "!=" {
			return truthIf(words[0] == words[2]).negated(op == "!=")
		}
		a, errA := strconv.Atoi(words[0])
		b, errB := strconv.Atoi(words[2])
		results := map[string]bool{"-eq": a == b, "-ne": a != b, "-lt": a < b, "-le": a <= b, "-gt": a > b, "-ge": a >= b}
		if holds, ok := results[words[1]]; ok && errA == nil && errB == nil {
			return truthIf(holds)
		}
	}
	return undecided
}
