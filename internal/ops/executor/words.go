package executor

import (
	"cmp"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/lazy"
)

var Comments = lazy.Regexp(`(?m)^[ \t]*#.*$`)

// StartedBy returns which word of a command is the member's program, or -1.
func StartedBy(words []*syntax.Word, chain bool) int {
	if len(words) == 0 || !chain && Constant(words[0]) != "exec" {
		return -1
	}
	var argv []string
	for _, w := range words {
		argv = append(argv, cmp.Or(Constant(w), Unknown))
	}
	at := ProgramAt(argv)
	if !isMember(argv[at]) {
		at += memberAt(argv[at:])
	}
	if !isMember(argv[at]) {
		return -1
	}
	return at
}

// MemberName matches the file names of members' programs, and none of etcd's tools.
var MemberName = lazy.Regexp(`^(etcd|theseus)([-_.\d][\w.+-]*)?$`)

// Constant is a word's text if no part of it is computed, else "".
func Constant(w *syntax.Word) string {
	var b strings.Builder
	var add func(parts []syntax.WordPart) bool
	add = func(parts []syntax.WordPart) bool {
		for _, p := range parts {
			switch p := p.(type) {
			case *syntax.Lit:
				b.WriteString(p.Value)
			case *syntax.SglQuoted:
				b.WriteString(p.Value)
			case *syntax.DblQuoted:
				if !add(p.Parts) {
					return false
				}
			default:
				return false
			}
		}
		return true
	}
	if !add(w.Parts) {
		return ""
	}
	return b.String()
}
