// Command runner runs tests for the Makefile, and ends with a summary that says which were skipped and why.
//
//	runner test ARGUMENT... [CASE...]   go test with these arguments, and with its exit code
//	runner groups FILE KIND [NAME...]   the groups of a file such as test/groups.txt, also after one fails
//
// A CASE is the exact name of a test or a subtest, such as TestMatrix/debian. It is an error if it does not run.
// The variable GO names another go command.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"strings"

	"theseus/test/tools/results"
)

var errUsage = errors.New("usage: runner test ARGUMENT... [CASE...] | groups FILE KIND [NAME...]")

func main() {
	// Ctrl-C also reaches the child process. Wait for it, and report what ran.
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	var err error
	switch args := os.Args[1:]; {
	case len(args) > 0 && args[0] == "test":
		err = goTest(args[1:])
	case len(args) > 2 && args[0] == "groups":
		err = runGroups(interrupted, args[1], kind(args[2]), args[3:])
	default:
		err = errUsage
	}
	stop()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		os.Exit(exit.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
		os.Exit(1)
	}
}

func goTest(args []string) error {
	args, cases := splitCases(args)
	defaults := []string{"test", "-json", "-vet", "off", "-timeout", "1h"}
	// Go's cache of results does not notice a change of etcd or Docker, which the short tests do without.
	if !slices.Contains(args, "-short") {
		defaults = append(defaults, "-count", "1")
	}
	if len(cases) > 0 {
		defaults = append(defaults, "-run", runPattern(cases))
	}
	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), append(defaults, args...)...)
	cmd.Env = append(os.Environ(), results.FileVariable+"=") // tests of this program must not add to the file
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	tests, readErr := printEvents(os.Stdout, events, slices.Contains(args, "-v"))
	if readErr != nil {
		readErr = errors.Join(readErr, events.Close()) // or go test would wait for a reader
	}
	runErr := cmd.Wait()
	fmt.Print("\n", results.Summary(tests))
	return cmp.Or(readErr, results.Save(tests), checkRan(cases, tests), runErr)
}

// splitCases separates the names of tests at the end of args, which follow a package.
func splitCases(args []string) (rest, cases []string) {
	i := len(args)
	for i > 0 && strings.HasPrefix(args[i-1], "Test") {
		i--
	}
	if i == 0 || strings.HasPrefix(args[i-1], "-") { // the value of a flag
		return args, nil
	}
	return args[:i], args[i:]
}

// runPattern returns the value of -run that selects exactly these cases.
func runPattern(cases []string) string {
	var alternatives []string
	for _, name := range cases {
		alternatives = append(alternatives, "^"+strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^")+"$")
	}
	return strings.Join(alternatives, "|")
}

// checkRan fails for each case that was skipped, or does not exist.
func checkRan(cases []string, tests []results.Test) (err error) {
	for _, name := range cases {
		if !slices.ContainsFunc(tests, func(t results.Test) bool { return t.Name == name && t.Outcome != results.Skipped }) {
			err = errors.Join(err, fmt.Errorf("%s did not run", name))
		}
	}
	return err
}
