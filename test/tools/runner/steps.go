package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"theseus/test/tools/results"
)

// verdict is how a step ended.
type verdict string

const (
	passed verdict = "passed"
	failed verdict = "FAILED"
	notRun verdict = "not run"
)

// outcome is a step's line in the summary.
type outcome struct {
	verdict verdict
	elapsed time.Duration
	note    string
}

func (o outcome) line(step string) string {
	elapsed := o.elapsed.Round(time.Second).String()
	if o.verdict == notRun {
		elapsed = ""
	}
	if o.note != "" {
		step += " (" + o.note + ")"
	}
	return fmt.Sprintf("%-7s %9s  %s\n", o.verdict, elapsed, step)
}

// runSteps returns the error of the first step that failed.
func runSteps(interrupted context.Context, program string, steps []string) error {
	return summarize(interrupted, schedule{jobs: 1}, program, steps, func(_ string, cmd *exec.Cmd) (outcome, error) { return runTimed(cmd) })
}

// summarize passes the command of each step to run, and prints the outcomes and the tests' results. It returns the first error.
func summarize(interrupted context.Context, s schedule, program string, steps []string, run func(step string, cmd *exec.Cmd) (outcome, error)) error {
	file, err := os.CreateTemp("", "theseus-results-")
	if err != nil {
		return err
	}
	defer func() { _, _ = file.Close(), os.Remove(file.Name()) }()

	lines := make([]string, len(steps))
	errs := make([]error, len(steps))
	s.each(steps, func(i int, step string) {
		if interrupted.Err() != nil {
			lines[i] = outcome{verdict: notRun}.line(step)
			return
		}
		cmd := exec.Command(program, step)
		cmd.Env = append(os.Environ(), results.FileVariable+"="+file.Name())
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		o, err := run(step, cmd)
		lines[i], errs[i] = o.line(step), err
	})

	tests, err := results.Load(file)
	fmt.Print("\nSummary\n", strings.Join(lines, ""), results.Summary(tests))
	return cmp.Or(err, results.Save(tests), cmp.Or(errs...), interrupted.Err())
}

func runTimed(cmd *exec.Cmd) (outcome, error) {
	start := time.Now()
	if err := cmd.Run(); err != nil {
		return outcome{verdict: failed, elapsed: time.Since(start)}, err
	}
	return outcome{verdict: passed, elapsed: time.Since(start)}, nil
}
