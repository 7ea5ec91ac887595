// Package emergencies breaks a real etcd in the ways that bring people to these tools, and repairs it as a newcomer
// would: with one SSH login, no inventory, and the commands that the output advises.
//
//	THESEUS_TIER=long go test -v ./test/hosts/emergencies -run TestMatrix/compose-tls/expired
//
// It needs what package hosts needs. The hosts boot once for each setup, and etcd is installed afresh for each way.
package emergencies

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// Shell runs a command line on the operator's machine. It returns the output, and whether the command succeeded.
type Shell func(line string) (out string, ok bool)

// Trouble is what the tools must say and do about one breakage.
type Trouble struct {
	Cause  string // a regular expression
	Person func() // does what no command can, once the cause is named; may be nil
	// Refuse are further subcommands, which must fail and name the cause too.
	Refuse []string
}

// maxCommands is how many commands of Theseus may follow the first.
const maxCommands = 2

// Repair runs top, which must name the cause, and then the commands that it and they advise. The operator's snapshot
// is snapshot.db.
func (tr Trouble) Repair(t *testing.T, run Shell, login string) {
	t.Helper()
	run = run.Logged(t)
	cause := regexp.MustCompile("(?i)" + tr.Cause)
	out, _ := run("theseus top --once --ssh " + login)
	if !cause.MatchString(out) {
		t.Errorf("top does not name the cause %q", tr.Cause)
	}
	if explained, _ := run("theseus explain --ssh " + login); !cause.MatchString(explained) {
		t.Errorf("explain does not name the cause %q", tr.Cause)
	}
	for _, words := range tr.Refuse {
		if refusal, ok := run("theseus " + words + " --ssh " + login); ok || !cause.MatchString(refusal) {
			t.Errorf("%s does not fail with the cause %q", words, tr.Cause)
		}
	}
	if tr.Person != nil {
		tr.Person()
	}
	todo := advised(out, "fix")
	if len(todo) == 0 && tr.Person == nil {
		t.Fatal("top advises no command")
	}
	for left := maxCommands; len(todo) > 0; {
		if strings.HasPrefix(todo[0], "theseus ") {
			left--
		}
		if left < 0 {
			t.Fatalf("too many commands: %q are still to run", todo)
		}
		line := strings.Replace(todo[0], "--snapshot FILE", "--snapshot snapshot.db", 1)
		todo = todo[1:]
		out, ok := run(confirmed(line))
		givenUp := strings.Contains(line, " --exact") && strings.Contains(out, "\nincomplete: ")
		if !ok && !givenUp {
			if todo = advised(out, "next"); len(todo) == 0 {
				t.Fatal("the command failed, and advises no other")
			}
		}
	}
}

// confirmed answers the question that a command would ask.
func confirmed(line string) string {
	switch {
	case strings.HasPrefix(line, "theseus cluster "):
		return line + " --yes"
	case strings.HasPrefix(line, "theseus upgrade "): // the hosts have no route to a download
		return line + " --yes --releases ~/.releases"
	}
	return line
}

// Logged returns a shell that logs each command, with its time and its output.
func (run Shell) Logged(t *testing.T) Shell {
	return func(line string) (string, bool) {
		began := time.Now()
		out, ok := run(line)
		t.Logf("$ %s # %v\n%s", line, time.Since(began).Round(100*time.Millisecond), out)
		return out, ok
	}
}

var command = regexp.MustCompile("theseus (?:cluster|ctl|upgrade) (?:[^`';,]|,[^ ])+")

// advised returns the first command of the first line that has a label, and of each "then:" line that follows it.
func advised(out, label string) (commands []string) {
	for line := range strings.Lines(out) {
		text, ok := strings.CutPrefix(strings.TrimSpace(line), label+":")
		if !ok && label == "then" {
			break
		}
		if !ok {
			continue
		}
		label = "then"
		if strings.HasPrefix(text, " ssh ") {
			commands = append(commands, strings.TrimSpace(text))
		} else if found := command.FindString(text); found != "" {
			commands = append(commands, found)
		}
	}
	return commands
}
