package main

// This file reads the list of groups. test/groups.txt describes the format.

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// kind says which make target runs a group.
type kind string

const (
	ci      kind = "ci"
	release kind = "release"
	long    kind = "long"
	bench   kind = "bench"
)

// group is a list of shell commands.
type group struct {
	kind     kind
	name     string
	budget   time.Duration // 0 for none
	commands []string
}

func readGroups(file string) (all []group, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", "")) {
		switch command := strings.TrimSpace(line); {
		case command == "" || command[0] == '#':
		case line[0] == '\t' && len(all) > 0:
			last := &all[len(all)-1]
			last.commands = append(last.commands, command)
		default:
			g, ok := parseHeading(command)
			if !ok {
				return nil, fmt.Errorf("%s: %q is neither [KIND NAME BUDGET] nor a command after a tab", file, command)
			}
			all = append(all, g)
		}
	}
	return all, nil
}

func parseHeading(line string) (g group, ok bool) {
	words := strings.Fields(strings.Trim(line, "[]"))
	if len(words) != 3 {
		return g, false
	}
	budget, err := time.ParseDuration(words[2])
	g = group{kind: kind(words[0]), name: words[1], budget: budget}
	return g, err == nil && slices.Contains([]kind{ci, release, long, bench}, g.kind)
}

// selectGroups returns the named groups of a kind. Without names, CI and the release check have all of theirs.
func selectGroups(all []group, k kind, names []string) ([]group, error) {
	all = slices.DeleteFunc(slices.Clone(all), func(g group) bool { return g.kind != k })
	var known []string
	for _, g := range all {
		known = append(known, g.name)
	}
	if len(names) == 0 && (k == ci || k == release) {
		return all, nil
	}
	if len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(known, name) }) {
		return nil, fmt.Errorf("name one or more of these: %s", strings.Join(known, " "))
	}
	return slices.DeleteFunc(all, func(g group) bool { return !slices.Contains(names, g.name) }), nil
}
