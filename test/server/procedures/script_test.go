package procedures

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/etcd/version"
)

var memberNames = []string{"m1", "m2", "m3"}

type procedure struct {
	name      string
	steps     []step
	beyond    bool
	exception string
	control   version.Version // zero without one
}

type step struct {
	text, verb    string
	members, args []string
	theseusOnly   bool
}

// hasWayOn reports whether Theseus takes steps that etcd does not need.
func (p procedure) hasWayOn() bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return s.theseusOnly })
}

func load(t *testing.T) (all []procedure) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no procedures:", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, parse(t, strings.TrimSuffix(filepath.Base(file), ".txt"), string(text)))
	}
	return all
}

func parse(t *testing.T, name, text string) procedure {
	p := procedure{name: name}
	for line := range strings.Lines(text) {
		line, theseusOnly := strings.CutPrefix(strings.TrimSpace(line), "theseus ")
		switch verb, rest, _ := strings.Cut(line, " "); verb {
		case "", "#":
		case "beyond":
			p.beyond = true
		case "exception":
			p.exception = rest
		case "control":
			var err error
			if p.control, err = version.Parse(rest); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		default:
			s := step{text: name + ": " + line, verb: verb, args: strings.Fields(rest), theseusOnly: theseusOnly}
			for len(s.args) > 0 && slices.Contains(memberNames, s.args[0]) {
				s.members = append(s.members, s.args[0])
				s.args = s.args[1:]
			}
			if verbs[verb] == nil || s.members == nil {
				t.Fatalf("%s: a step needs a known verb and a member", s.text)
			}
			p.steps = append(p.steps, s)
		}
	}
	if p.hasWayOn() && p.exception == "" {
		t.Fatalf("%s: only an exception may have steps for Theseus alone", name)
	}
	return p
}
