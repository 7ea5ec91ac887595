package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// stepScript is the program of the steps. It notes each step in build/ran.
const stepScript = `#!/bin/sh
echo "$1" >>build/ran
echo "output of $1"
case $1 in
flaky) [ -e build/fixed ] ;;
edit) echo >>source ;;
commit) git commit -q --allow-empty -m another ;;
interrupt) kill -INT $PPID; sleep 1; exit 1 ;;
esac
`

// repository is a git repository with one commit, in which steps run.
type repository struct {
	t   *testing.T
	dir string
}

func newRepository(t *testing.T) repository {
	t.Helper()
	t.Parallel()
	r := repository{t, t.TempDir()}
	r.shell(`git init -q && git config user.name test && git config user.email test@example.com && git config commit.gpgsign false
		printf %s "$1" >step.sh && chmod +x step.sh && echo /build/ >.gitignore && touch source && mkdir build
		git add . && git commit -qm first`, stepScript)
	return r
}

func (r repository) shell(script string, args ...string) string {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = r.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// resume runs the steps, and checks the exit code, which steps were started, and a part of the output.
func (r repository) resume(steps string, wantCode int, wantRan, wantOutput string) {
	r.t.Helper()
	ranFile := filepath.Join(r.dir, "build", "ran")
	if err := os.WriteFile(ranFile, nil, 0o644); err != nil {
		r.t.Fatal(err)
	}
	output := runIn(r.t, r.dir, wantCode, strings.Fields("resume build/gate ./step.sh "+steps)...)
	if !strings.Contains(output, wantOutput) {
		r.t.Errorf("%s: no %q in\n%s", steps, wantOutput, output)
	}
	if ran := strings.Join(strings.Fields(r.shell("cat build/ran")), " "); ran != wantRan {
		r.t.Errorf("%s: ran %q, want %q", steps, ran, wantRan)
	}
}

func TestResumeRunsOnlyWhatHasNotPassed(t *testing.T) {
	r := newRepository(t)
	r.resume("a flaky b", 1, "a flaky b", "passed  a\nFAILED  flaky\npassed  b\n")
	r.resume("a flaky b", 1, "flaky", "passed  a (in an earlier run)\nFAILED  flaky (in this run; failures before that: 1)\n")
	r.shell("touch build/fixed")
	r.resume("a flaky b", 0, "flaky", "passed  flaky (in this run; failures before that: 2)\n")
	r.resume("a flaky b", 0, "", "passed  flaky (in an earlier run; failures before that: 2)\n")

	log := r.shell("cat build/gate/$(git rev-parse HEAD)/flaky.log")
	if want := strings.Repeat("output of flaky\n", 3); log != want {
		t.Errorf("the log is %q, want %q", log, want)
	}
}

func TestResumeStartsOverOnAnotherCommit(t *testing.T) {
	r := newRepository(t)
	r.resume("a", 0, "a", "passed  a\n")
	r.shell("echo >>source && git commit -qam second")
	r.resume("a", 0, "a", "passed  a\n")
}

func TestResumeRefusesUncommittedChanges(t *testing.T) {
	for change, file := range map[string]string{"echo >>source": "source", "touch new.go": "new.go"} {
		t.Run(file, func(t *testing.T) {
			r := newRepository(t)
			r.resume("a", 0, "a", "passed  a\n")
			r.shell(change)
			r.resume("a b", 1, "", file)
		})
	}
}

func TestResumeDoesNotCountAStepDuringWhichTheTreeChanged(t *testing.T) {
	for step, undo := range map[string]string{"edit": "git checkout -q source", "commit": "git reset -q HEAD~"} {
		t.Run(step, func(t *testing.T) {
			r := newRepository(t)
			summary := "FAILED  " + step + " (the tree changed)\nnot run            b\n"
			r.resume("a "+step+" b", 1, "a "+step, summary)
			r.shell(undo)
			r.resume("a "+step+" b", 1, step, summary)
		})
	}
}

func TestResumeDoesNotCountAnInterruptionAsAFailure(t *testing.T) {
	r := newRepository(t)
	r.resume("a interrupt b", 1, "a interrupt", "FAILED  interrupt (interrupted)\nnot run            b\n")
	if records := r.shell("cd build/gate/* && ls *.json"); records != "a.json\n" {
		t.Errorf("the records are %q, want only that of a", records)
	}
}

func TestResumeNamesADamagedRecord(t *testing.T) {
	r := newRepository(t)
	r.resume("a", 0, "a", "passed  a\n")
	r.shell(": >build/gate/$(git rev-parse HEAD)/a.json")
	r.resume("a", 1, "", "a.json")
}
