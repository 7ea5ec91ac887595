package opsim

import (
	"flag"
	"maps"
	"regexp"
	"slices"
	"sync"
	"testing"

	"theseus/internal/ops/judge/safety"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// coverage counts, for each verdict, the runs of directed tests in which it was given.
var coverage = struct {
	sync.Mutex
	runs map[Verdict]int
}{runs: map[Verdict]int{}}

// subjectName matches the members and the images in the name of a precondition.
var subjectName = regexp.MustCompile(`\b(m|s|host|etcd-)\d\b|^(new|learner)\b|\b\w+:\S+`)

// wordName matches the members whose names are also words.
var wordName = regexp.MustCompile(`\b(without|on|of) (new|learner)\b`)

func cover(r Result) {
	general := map[Verdict]bool{}
	for v := range r.World.Verdicts {
		v.What = wordName.ReplaceAllString(subjectName.ReplaceAllString(v.What, "X"), "$1 X")
		general[v] = true
	}
	coverage.Lock()
	defer coverage.Unlock()
	for v := range general {
		coverage.runs[v]++
	}
}

// TestEveryRulePermitsAndRefuses fails for a rule of the table, or a precondition that a step has asked, that
// gave only one answer in the directed tests. To cover a new one, add a row to TestRulesRefuse.
func TestEveryRulePermitsAndRefuses(t *testing.T) {
	short.SkipSlow(t)
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.run" {
			cluster.Missing(t, "it needs all tests, and -%s was given", f.Name)
		}
	})
	t.Parallel() // waits for the other tests
	coverage.Lock()
	defer coverage.Unlock()
	names := map[string]bool{}
	for _, rule := range safety.Rules() {
		names[string(rule)] = true
	}
	for v := range coverage.runs {
		names[v.What] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		permits, refuses, report := coverage.runs[Verdict{name, true}], coverage.runs[Verdict{name, false}], t.Logf
		if permits == 0 || refuses == 0 {
			report = t.Errorf
		}
		report("permitted in %4d runs, refused in %4d: %s", permits, refuses, name)
	}
}
