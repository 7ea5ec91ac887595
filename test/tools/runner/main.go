// Command runner runs tests for the Makefile, and ends with a summary that says which were skipped and why.
//
//	runner test ARGUMENT...        go test with these arguments, and with its exit code
//	runner repeat N ARGUMENT...    the same N times on busy cores; ends with how often each test failed
//	runner steps PROGRAM STEP...   PROGRAM STEP for each step, also after one fails; one summary of them all
//	runner resume [-jobs N] [-alone STEP] DIR PROGRAM STEP...
//	                               the same, without the steps that have passed on this commit; DIR keeps results and logs
//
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
	"slices"

	"theseus/test/tools/results"
)

var errUsage = errors.New("usage: runner test ARGUMENT... | repeat N ARGUMENT... | steps PROGRAM STEP... | " +
	"resume [-jobs N] [-alone STEP] DIR PROGRAM STEP [STEP...]")

func main() {
	// Ctrl-C also reaches the child process. Wait for it, and report what ran.
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	var err error
	switch args := os.Args[1:]; {
	case len(args) > 0 && args[0] == "test":
		_, err = goTest(args[1:])
	case len(args) > 1 && args[0] == "repeat":
		err = repeat(interrupted, args[1], args[2:])
	case len(args) > 2 && args[0] == "steps":
		err = runSteps(interrupted, args[1], args[2:])
	case len(args) > 0 && args[0] == "resume":
		err = resume(interrupted, args[1:])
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

func goTest(args []string) ([]results.Test, error) {
	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), append([]string{"test", "-json"}, args...)...)
	cmd.Env = append(os.Environ(), results.FileVariable+"=") // tests of this program must not add to the file
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	tests, readErr := printEvents(os.Stdout, events, slices.Contains(args, "-v"))
	if readErr != nil {
		readErr = errors.Join(readErr, events.Close()) // or go test would wait for a reader
	}
	runErr := cmd.Wait()
	fmt.Print("\n", results.Summary(tests))
	return tests, cmp.Or(readErr, results.Save(tests), runErr)
}
