package main

// This file runs groups, one command at a time, and sums them up.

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

// runGroups returns the error of the first command that failed. A group that exceeds its budget is only reported,
// because its time depends on the machine and its caches.
func runGroups(interrupted context.Context, list string, k kind, names []string) error {
	all, err := readGroups(list)
	if err != nil {
		return err
	}
	selected, err := selectGroups(all, k, names)
	if err != nil {
		return err
	}
	file, err := os.CreateTemp("", "theseus-results-")
	if err != nil {
		return err
	}
	defer func() { _, _ = file.Close(), os.Remove(file.Name()) }()

	commit, _ := exec.Command("git", "describe", "--always", "--dirty", "--exclude=*").Output() // a copy may lack git
	began := time.Now()
	var table string
	var first error
	for _, g := range selected {
		if interrupted.Err() != nil {
			break
		}
		start := time.Now()
		failure := g.run(interrupted, file.Name())
		table += g.line(failure, time.Since(start))
		first = cmp.Or(first, failure)
	}
	tests, err := results.Load(file)
	fmt.Printf("\nSummary of commit %s, after %v\n", strings.TrimSpace(string(commit)), time.Since(began).Round(time.Second))
	fmt.Print(table, results.Summary(tests))
	return cmp.Or(err, results.Save(tests), first, interrupted.Err())
}

// run runs all commands, also after one fails, and returns the first error. They add their results to a file.
func (g group) run(interrupted context.Context, resultsFile string) (first error) {
	for _, command := range g.commands {
		if interrupted.Err() != nil {
			return interrupted.Err()
		}
		fmt.Printf("\n[%s] %s\n", g.name, strings.Join(strings.Fields(command), " "))
		cmd := exec.Command("bash", "-o", "pipefail", "-ec", command)
		cmd.Env = append(os.Environ(), results.FileVariable+"="+resultsFile)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		first = cmp.Or(first, cmd.Run())
	}
	return first
}

// line is the group's line in the summary.
func (g group) line(failure error, elapsed time.Duration) string {
	verdict, note := "passed", ""
	if failure != nil {
		verdict = "FAILED"
	}
	if g.budget > 0 && elapsed > g.budget {
		note = fmt.Sprintf(" (over its budget of %v)", g.budget)
	}
	return fmt.Sprintf("%s %9v  %s%s\n", verdict, elapsed.Round(time.Second), g.name, note)
}
