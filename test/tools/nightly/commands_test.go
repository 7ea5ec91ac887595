package nightly

import (
	"flag"
	"go/build"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"theseus/test/harness/cluster"
)

// command is one call of `runner test`.
type command struct {
	dir       string
	variables []string // those that it sets to a value, each as NAME and as NAME=VALUE
	packages  []string // patterns, as absolute paths
	tags      []string
	run       *regexp.Regexp
	skip      string // its -skip, unless other commands run what that leaves out
	partial   bool   // it may leave out parts of a test
}

func (c command) runs(t test) bool {
	dir, file := filepath.Split(t.file)
	selects := func(pattern string) bool {
		parent, recursive := strings.CutSuffix(pattern, "...")
		return dir == pattern+"/" || (recursive && strings.HasPrefix(dir, parent))
	}
	if c.partial || c.skip != "" || !c.run.MatchString(t.name) || !slices.ContainsFunc(c.packages, selects) {
		return false
	}
	if slices.ContainsFunc(t.needs, func(name string) bool { return !slices.Contains(c.variables, name) }) {
		return false
	}
	context := build.Default
	context.BuildTags = c.tags
	compiled, err := context.MatchFile(dir, file)
	return compiled && err == nil && t.module == moduleOf(c.dir)
}

// moduleOf returns the directory of the nested module that contains dir, or "" for the main module.
func moduleOf(dir string) string {
	for root := cluster.Root(); len(dir) > len(root); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	return ""
}

// makeCommands returns the commands that make would run.
func makeCommands(t *testing.T, args ...string) []command {
	t.Helper()
	return parseCommands(t, runMake(t, append([]string{"-n"}, args...)...))
}

func runMake(t *testing.T, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath("make"); err != nil {
		cluster.Missing(t, "needs make")
	}
	cmd := exec.Command("make", args...)
	cmd.Dir, cmd.Stderr = cluster.Root(), t.Output()
	cmd.Env = append(os.Environ(), "CI=", "MAKEFLAGS=", "MAKELEVEL=", "ONLY=") // ignore the make that runs this test
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("make %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// parseCommands finds the calls of `runner test` in the recipe lines that make prints.
func parseCommands(t *testing.T, script string) []command {
	t.Helper()
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "make -n")
	if err != nil {
		t.Fatal(err)
	}
	var commands []command
	for _, line := range file.Stmts {
		dir := cluster.Root()
		for node := range syntax.Preorder(line) {
			call, ok := node.(*syntax.CallExpr)
			switch {
			case !ok || len(call.Args) < 2:
			case call.Args[0].Lit() == "cd":
				dir = filepath.Join(dir, call.Args[1].Lit())
			case filepath.Base(call.Args[0].Lit()) == "runner" && call.Args[1].Lit() == "test":
				commands = append(commands, parseCommand(t, dir, call))
			}
		}
	}
	for i, c := range commands {
		if othersRunSkipped(c, commands) {
			commands[i].skip = ""
		}
	}
	return commands
}

// othersRunSkipped reports whether each alternative of c's -skip is in the -run of a command that is otherwise like c.
func othersRunSkipped(c command, commands []command) bool {
	var run []string
	for _, other := range commands {
		samePackages := slices.Equal(other.packages, c.packages) && slices.Equal(other.tags, c.tags)
		if samePackages && slices.Equal(other.variables, c.variables) && other.skip == "" {
			run = append(run, strings.Split(other.run.String(), "|")...)
		}
	}
	return !slices.ContainsFunc(strings.Split(c.skip, "|"), func(skipped string) bool { return !slices.Contains(run, skipped) })
}

func parseCommand(t *testing.T, dir string, call *syntax.CallExpr) command {
	t.Helper()
	c := command{dir: dir}
	for _, assign := range call.Assigns {
		if assign.Value != nil {
			c.variables = append(c.variables, assign.Name.Value, assign.Name.Value+"="+assign.Value.Lit())
		}
	}
	if slices.Contains(c.variables, weeklyTier) {
		c.variables = append(c.variables, releaseTier)
	}
	substitute := func(w io.Writer, s *syntax.CmdSubst) error { // the list of packages
		var script strings.Builder
		if err := syntax.NewPrinter().Print(&script, &syntax.File{Stmts: s.Stmts}); err != nil {
			return err
		}
		cmd := exec.Command("sh", "-c", script.String())
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, w, t.Output()
		return cmd.Run()
	}
	args, err := expand.Fields(&expand.Config{CmdSubst: substitute}, call.Args[2:]...)
	if err != nil {
		t.Fatal(err)
	}

	flags := flag.NewFlagSet("go test", flag.ContinueOnError)
	run, tags := flags.String("run", "", ""), flags.String("tags", "", "")
	short, race := flags.Bool("short", false, ""), flags.Bool("race", false, "")
	flags.StringVar(&c.skip, "skip", "", "")
	flags.Bool("v", false, "")
	for _, name := range []string{"count", "mod", "p", "parallel", "timeout", "vet"} {
		flags.String(name, "", "")
	}
	if err := flags.Parse(args); err != nil {
		t.Fatalf("%q: %v; tell parseCommand whether the flag selects tests", args, err)
	}
	c.run, c.partial = regexp.MustCompile(*run), *short || strings.Contains(*run, "/")
	c.tags = strings.Split(*tags, ",")
	if *race {
		c.tags = append(c.tags, "race")
	}
	for _, pattern := range flags.Args() {
		if path, ok := strings.CutPrefix(pattern, "theseus/"); ok {
			c.packages = append(c.packages, filepath.Join(cluster.Root(), path))
		} else {
			c.packages = append(c.packages, filepath.Join(dir, pattern))
		}
	}
	if flags.NArg() == 0 {
		c.packages = []string{dir}
	}
	return c
}
