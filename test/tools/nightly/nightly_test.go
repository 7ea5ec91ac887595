// Package nightly checks that `make nightly` runs every test of the repository, and `make gate` the release tier.
//
// It compares the commands that `make -n nightly` prints with the tests in the source. A command runs a
// test if it selects its package, build tags and name, and sets every variable without which the test
// would skip. A missing tool cannot hide a test: it may skip for one only through cluster.Missing or
// cluster.Peer, which fail instead when the variables that nightly sets are there.
package nightly

import (
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

func unreachable(tests []test, commands []command) []test {
	return slices.DeleteFunc(slices.Clone(tests), func(t test) bool {
		return slices.ContainsFunc(commands, func(c command) bool { return c.runs(t) })
	})
}

func TestNightlyRunsEveryTest(t *testing.T) {
	source := loadSource(t, cluster.Root())
	for _, position := range source.silentSkips {
		t.Errorf("%s: this can skip in `make nightly`; use cluster.Missing", position)
	}
	tests := source.tests()
	for _, test := range unreachable(tests, makeCommands(t, "nightly")) {
		t.Errorf("%s: no command of `make nightly` runs %s with the variables %v", test.file, test.name, test.needs)
	}

	t.Run("without some suites", func(t *testing.T) {
		lost := unreachable(tests, makeCommands(t, "nightly", "SUITES=integration full-faults"))
		for name, want := range map[string]bool{
			"TestRollback": true, "TestSoak": true, "TestUnderAPIServer": true, "TestOneMember": false, "TestFullDisk": false,
		} {
			isNamed := func(t test) bool { return t.name == name && strings.Contains(t.file, "/test/") }
			if got := slices.ContainsFunc(lost, isNamed); got != want {
				t.Errorf("%s is unreachable: %v, want %v", name, got, want)
			}
		}
	})
}

func TestCommandSelection(t *testing.T) {
	root := cluster.Root()
	tagged := test{name: "TestA", file: root + "/test/tools/nightly/testdata/tagged_test.go", needs: []string{"X"}}
	for line, want := range map[string]bool{
		"X=1 runner test -tags a,rare ./test/...":                        true,
		"cd test && X=1 runner test -tags rare -run 'A|B' ./nightly/...": true,
		"X=1 runner test -tags rare theseus/test/tools/nightly/testdata": true,
		"X= runner test -tags rare ./test/...":                           false,
		"X=1 runner test ./test/...":                                     false,
		"X=1 runner test -tags rare ./test":                              false,
		"X=1 runner test -tags rare -run B ./test/...":                   false,
		"X=1 runner test -tags rare -run A/one ./test/...":               false,
		"X=1 runner test -tags rare -short ./test/...":                   false,

		"X=1 runner test -tags rare -skip A/one ./test/...":                                                   false,
		"X=1 runner test -tags rare -skip A/one ./test/...; X=1 runner test -tags rare -run A/one ./test/...": true,
		"X=1 runner test -tags rare -skip 'A|B' ./test/...; X=1 runner test -tags rare -run B ./test/...":     false,
		"X=1 runner test -tags rare -skip A ./test/...; X=1 runner test -tags rare -run A ./other":            false,
	} {
		if got := parseCommands(t, line)[0].runs(tagged); got != want {
			t.Errorf("%s: runs the test: %v, want %v", line, got, want)
		}
	}
}

func TestSkipAnalysis(t *testing.T) {
	for _, c := range []struct {
		body, needs string
		silent      bool
	}{
		{body: `if os.Getenv("A") == "" { t.Skip() }`, needs: "A"},
		{body: `a := os.Getenv(name); if a == "" { t.Skip() }; os.Getenv("OPTIONAL")`, needs: "NAMED"},
		{body: `if !wanted() { t.SkipNow() }`, needs: "WANTED"},
		{body: `if os.Getenv("CI") != "" { t.Fatal() }; t.Skip()`, needs: "CI"},
		{body: `if testing.Short() { t.Skip() }`},
		{body: `if err != nil { t.Skipf("%v", err) }`, silent: true},
		{body: `if os.Getenv("CI") != "" { t.Skip() }`, silent: true},
		{body: `t.Skip("later")`, silent: true},
	} {
		s := &source{files: token.NewFileSet(), declared: map[symbol][]*declaration{}}
		file, err := parser.ParseFile(s.files, "a_test.go", `package a
			const name = "NAMED"
			func wanted() bool { return os.Getenv("WANTED") != "" }
			func TestA(t *testing.T) { helper(t) }
			func helper(t *testing.T) { `+c.body+` }`, 0)
		if err != nil {
			t.Fatal(err)
		}
		s.add("", file)
		s.analyze()
		needs := strings.Join(s.tests()[0].needs, " ")
		if silent := len(s.silentSkips) > 0; needs != c.needs || silent != c.silent {
			t.Errorf("%s: needs %q, silent %v; want %q, %v", c.body, needs, silent, c.needs, c.silent)
		}
	}
}

func sortedKeys(set map[string]bool) []string { return slices.Sorted(maps.Keys(set)) }
