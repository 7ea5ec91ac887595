package main

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// mutant is one bug that can be brought back.
type mutant struct {
	name  string // of the patch, without its ending
	file  string
	bug   string   // which one: its number in the catalogue, or an issue
	what  string   // what the change does
	kills []string // commands of which one must fail
}

// load reads the patches of a folder by name.
func load(dir string) ([]mutant, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.patch"))
	if err != nil {
		return nil, err
	}
	all := make([]mutant, 0, len(files))
	for _, f := range files {
		m, err := read(f)
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

func read(file string) (mutant, error) {
	m := mutant{file: file, name: strings.TrimSuffix(filepath.Base(file), ".patch")}
	text, err := os.ReadFile(file)
	if err != nil {
		return m, err
	}
	lines := bufio.NewScanner(strings.NewReader(string(text)))
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "diff ") && !strings.HasPrefix(lines.Text(), "--- ") {
		key, value, ok := strings.Cut(lines.Text(), ": ")
		switch {
		case !ok && strings.TrimSpace(lines.Text()) == "":
		case key == "Bug":
			m.bug = value
		case key == "What":
			m.what = value
		case key == "Kill":
			m.kills = append(m.kills, value)
		default:
			return m, fmt.Errorf("%s: unknown line %q; Bug, What and Kill are known", file, lines.Text())
		}
	}
	if m.bug == "" || m.what == "" || len(m.kills) == 0 {
		return m, fmt.Errorf("%s: Bug, What and at least one Kill must stand before the diff", file)
	}
	return m, nil
}
