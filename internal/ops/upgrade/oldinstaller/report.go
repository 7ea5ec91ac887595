package oldinstaller

import (
	"fmt"
	"strings"
	"unicode"

	"theseus/internal/base/lists"
)

// Lines returns a line for each text that the traps have, after the names of the members that share it.
func Lines(all []Trap, text func(Trap) string) (lines []string) {
	for _, t := range all {
		same := lists.Filter(all, func(other Trap) bool { return text(other) == text(t) })
		names := lists.Map(same, func(other Trap) string { return other.Member })
		lines = lists.AppendNew(lines, strings.Join(names, ", ")+": "+text(t))
	}
	return lines
}

// Text describes the traps and their fixes for people. It is empty without any.
func Text(all []Trap) (text string) {
	follows := func(t Trap) bool { return t.Kind == Follows }
	if lines := Lines(lists.Filter(all, follows), func(t Trap) string { return t.Fix }); lines != nil {
		text = fmt.Sprintf("\n  %s\n", strings.Join(lines, "\n  "))
	}
	if lines := LeftToDo(all); lines != nil {
		text += fmt.Sprintf("\nleft to do on the hosts:\n  %s\n", strings.Join(lines, "\n  "))
	}
	return text
}

// LeftToDo returns the lines that describe the traps which the run does not remove, each with its fix.
func LeftToDo(all []Trap) (lines []string) {
	left := lists.Filter(all, func(t Trap) bool { return t.Kind != Follows })
	describe := func(t Trap) string { return strings.TrimSuffix(t.Why+"\n  fix: "+t.Fix+"\n    "+t.Command, "\n    ") }
	for _, text := range Lines(left, describe) {
		lines = append(lines, strings.Split(text, "\n")...)
	}
	return lines
}

// printable keeps the names and contents of a host's files from acting on a terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}
