package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// ledger keeps what the steps did on one commit. Each step has STEP.json with its record, and STEP.log with the
// output of all its runs.
type ledger struct {
	dir    string
	commit string
}

// record sums up the runs of a step.
type record struct {
	Passed   bool
	Elapsed  time.Duration // of the last run
	Failures int
}

// resume runs the steps that have not yet passed on the commit in the current directory. Git must ignore dir.
func resume(interrupted context.Context, args []string) error {
	s, args, err := parseSchedule(args)
	if err != nil {
		return err
	}
	if len(args) < 3 {
		return errUsage
	}
	dir, program, steps := args[0], args[1], args[2:]
	commit, err := cleanCommit()
	if err != nil {
		return err
	}
	l := ledger{dir: filepath.Join(dir, commit), commit: commit}
	if err := os.MkdirAll(l.dir, 0o755); err != nil {
		return err
	}
	start := time.Now()
	err = summarize(interrupted, s, program, steps, func(step string, cmd *exec.Cmd) (outcome, error) {
		return l.run(interrupted, step, cmd)
	})
	fmt.Printf("This run took %v. The results and logs of commit %.8s are in %s\n", time.Since(start).Round(time.Second), commit, l.dir)
	return err
}

// run runs a step unless it has passed. A run counts only if the tree is the ledger's commit before and after it.
func (l ledger) run(interrupted context.Context, step string, cmd *exec.Cmd) (outcome, error) {
	r, err := l.load(step)
	if err != nil {
		return outcome{verdict: notRun}, err
	}
	if r.Passed {
		return outcome{verdict: passed, elapsed: r.Elapsed, note: "in an earlier run" + r.failureNote()}, nil
	}
	if err := l.checkTree(); err != nil {
		return outcome{verdict: notRun}, err
	}

	o, runErr := l.runLogged(step, cmd)
	if err := l.checkTree(); err != nil {
		return outcome{verdict: failed, elapsed: o.elapsed, note: "the tree changed"}, err
	}
	if runErr != nil && interrupted.Err() != nil {
		o.note = "interrupted"
		return o, runErr
	}
	if r.Failures > 0 {
		o.note = "in this run" + r.failureNote()
	}
	r.Passed = runErr == nil
	r.Elapsed = o.elapsed
	if !r.Passed {
		r.Failures++
	}
	return o, cmp.Or(l.save(step, r), runErr)
}

func (l ledger) runLogged(step string, cmd *exec.Cmd) (outcome, error) {
	log, err := os.OpenFile(filepath.Join(l.dir, step+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return outcome{verdict: notRun}, err
	}
	output := io.MultiWriter(log, os.Stdout)
	cmd.Stdout, cmd.Stderr = output, output
	cmd.WaitDelay = time.Minute // a process that outlives the step and keeps its output open fails the step
	o, err := runTimed(cmd)
	return o, cmp.Or(err, log.Close())
}

func (l ledger) load(step string) (record, error) {
	var r record
	path := filepath.Join(l.dir, step+".json")
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("read %s: %w; remove it to run the step again", path, err)
	}
	return r, nil
}

func (l ledger) save(step string, r record) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(l.dir, step+".json"), data, 0o644)
}

func (l ledger) checkTree() error {
	commit, err := cleanCommit()
	if err == nil && commit != l.commit {
		return fmt.Errorf("the commit changed from %.8s to %.8s; start again", l.commit, commit)
	}
	return err
}

// failureNote keeps a failure visible after a later run has passed.
func (r record) failureNote() string {
	if r.Failures == 0 {
		return ""
	}
	return fmt.Sprintf("; failures before that: %d", r.Failures)
}

// cleanCommit returns the commit that is checked out. It fails if a file differs from it, or is new and not ignored.
func cleanCommit() (string, error) {
	changes, err := git("status", "--porcelain", "--untracked-files=normal")
	if err != nil {
		return "", err
	}
	if changes != "" {
		return "", fmt.Errorf("results count only for a commit; commit or stash these changes:\n%s", changes)
	}
	return git("rev-parse", "HEAD")
}

func git(args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", args[0], err)
	}
	return strings.TrimSuffix(string(out), "\n"), nil
}
