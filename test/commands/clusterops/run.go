package clusterops

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"theseus/internal/ops/run/journal"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
)

// Result is the outcome of one command.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// command prepares `theseus ARGS -f INVENTORY`.
func (c *Cluster) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.t.Context(), cluster.Theseus(c.t).Path, append(slices.Clone(args), "-f", filepath.Base(c.File))...)
	cmd.Dir = c.Dir
	return cmd
}

// Theseus runs `theseus ARGS -f INVENTORY`.
func (c *Cluster) Theseus(args ...string) Result {
	c.t.Helper()
	var stdout, stderr strings.Builder
	cmd := c.command(args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); !errors.As(err, new(*exec.ExitError)) {
		c.must(err)
	}
	r := Result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
	c.t.Logf("$ theseus %s (exit %d)\n%s%s", strings.Join(args, " "), r.Code, r.Stdout, r.Stderr)
	return r
}

// Run runs `theseus cluster ARGS -f INVENTORY`.
func (c *Cluster) Run(args ...string) Result {
	c.t.Helper()
	return c.Theseus(append([]string{"cluster"}, args...)...)
}

// MustRun is Run, and fails the test unless the command exits with 0.
func (c *Cluster) MustRun(args ...string) Result {
	c.t.Helper()
	return c.Exits(0, args...)
}

// Exits is Run, and fails the test unless the command exits with code. The long tier checks no wording.
func (c *Cluster) Exits(code int, args ...string) Result {
	c.t.Helper()
	return c.Expect(code, "", args...)
}

// Expect is Run, and fails the test unless the command exits with code and prints text.
func (c *Cluster) Expect(code int, text string, args ...string) Result {
	c.t.Helper()
	r := c.Run(args...)
	const quotedBytes = 400 // the summary of a run shows only the first line of a failure
	if out := r.Stdout + r.Stderr; r.Code != code || !strings.Contains(out, text) {
		c.t.Fatalf("cluster %s: exit code %d, want %d and the text %q; it ends with %q",
			strings.Join(args, " "), r.Code, code, text, out[max(0, len(out)-quotedBytes):])
	}
	return r
}

// event is a line of -o json.
type event struct{ Event, Step string }

// RunKilled runs a command with --yes until it has finished, and kills it twice in every step:
// when the step has just begun, and after its action but before its result is in the journal.
func (c *Cluster) RunKilled(args ...string) {
	c.t.Helper()
	kills := 0
	seen := map[event]bool{}
	for {
		at, killed := c.runUntil(args, func(e event) bool { return (e.Event == "step" || e.Event == "done") && !seen[e] })
		if !killed {
			if kills == 0 {
				c.t.Fatalf("cluster %s ran no step", strings.Join(args, " "))
			}
			c.t.Logf("cluster %s finished after %d kills", strings.Join(args, " "), kills)
			return
		}
		c.t.Logf("killed at the event %q of step %q", at.Event, at.Step)
		seen[at] = true
		kills++
		if at.Event == "done" || c.justFinished(at.Step) {
			c.dropResult(at.Step)
		} else if unfinished, err := journal.Unfinished(vfs.OS, c.journalDir()); err != nil || !unfinished {
			c.t.Fatalf("the run is not resumable after a kill in %s: %v", at.Step, err)
		}
	}
}

// KillAfter runs a command with --yes, and kills it after the first step whose ID ends in suffix.
func (c *Cluster) KillAfter(suffix string, args ...string) {
	c.t.Helper()
	if _, killed := c.runUntil(args, func(e event) bool { return e.Event == "done" && strings.HasSuffix(e.Step, suffix) }); !killed {
		c.t.Fatalf("cluster %s has no step %s", strings.Join(args, " "), suffix)
	}
}

func (c *Cluster) journalDir() string {
	return filepath.Join(c.Dir, "upgrade-test", journal.ClusterDir)
}

// justFinished reports whether the journal ends with a step's result. A short step can get that far
// between its first event and the kill.
func (c *Cluster) justFinished(step string) bool {
	c.t.Helper()
	records, err := journal.Read[json.RawMessage](vfs.OS, c.journalDir())
	c.must(err)
	last := records[len(records)-1]
	return last.Kind == journal.Done && last.Step == step
}

// dropResult cuts the journal off before a step's last result. The command was killed before it
// acted on anything later, so this is the journal of a kill just before that record.
func (c *Cluster) dropResult(step string) {
	c.t.Helper()
	file := filepath.Join(c.journalDir(), "journal.jsonl")
	data, err := os.ReadFile(file)
	c.must(err)
	at := bytes.LastIndex(data, []byte(`"kind":"done","step":"`+step+`"`))
	if at < 0 {
		c.t.Fatalf("the journal has no result of %s:\n%s", step, bytes.TrimRight(data, "\x00"))
	}
	c.must(os.Truncate(file, int64(bytes.LastIndexByte(data[:at], '\n')+1)))
}

// runUntil runs a command, and kills it at the first event for which kill is true. Otherwise the
// command must succeed.
//
// The output goes to a pipe that holds a single write, and an event is inspected before it is
// taken out. So the command cannot print its next event, or begin its next step, before the kill.
func (c *Cluster) runUntil(args []string, kill func(event) bool) (at event, killed bool) {
	c.t.Helper()
	var out, peek [2]int
	c.must(unix.Pipe2(out[:], unix.O_CLOEXEC|unix.O_DIRECT))
	c.must(unix.Pipe2(peek[:], unix.O_CLOEXEC))
	defer func() { c.must(errors.Join(unix.Close(out[0]), unix.Close(peek[0]), unix.Close(peek[1]))) }()
	size, err := unix.FcntlInt(uintptr(out[1]), unix.F_SETPIPE_SZ, os.Getpagesize())
	c.must(err)
	stdout, stderr := os.NewFile(uintptr(out[1]), "events"), &strings.Builder{}
	cmd := c.command(slices.Concat([]string{"cluster"}, args, []string{"--yes", "-o", "json"})...)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	c.must(errors.Join(cmd.Start(), stdout.Close()))
	var all, line []byte
	for packet := make([]byte, size); ; {
		n, err := unix.Tee(out[0], peek[1], size, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if c.must(err); n == 0 {
			break
		}
		_, err = unix.Read(peek[0], packet)
		c.must(err)
		if all, line = append(all, packet[:n]...), append(line, packet[:n]...); bytes.HasSuffix(line, []byte("\n")) {
			at = event{}
			c.must(json.Unmarshal(line, &at))
			if at.Event == "failed" { // a kill in the steps that undo it would hide the reason
				c.t.Logf("cluster %s: %s", strings.Join(args, " "), line)
			}
			if line = nil; kill(at) {
				c.must(cmd.Process.Signal(syscall.SIGKILL))
				_ = cmd.Wait() // it reports the kill
				return at, true
			}
		}
		_, err = unix.Read(out[0], packet)
		c.must(err)
	}
	if err := cmd.Wait(); err != nil {
		c.t.Fatalf("cluster %s: %v\n%s%s", strings.Join(args, " "), err, all, stderr)
	}
	return at, false
}
