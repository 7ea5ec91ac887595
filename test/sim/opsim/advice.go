package opsim

import (
	"regexp"
	"slices"
	"strings"

	"theseus/internal/ops/cli/command"
)

// takeOver is advised for a lock whose holder has stopped for good. Operators know whether that is so.
const takeOver = "--take-over"

// alone reports whether only one operator is still at work.
func (w *World) alone() bool {
	return len(without(w.operators, func(o *Operator) bool { return o.left })) == 1
}

// lockLeftOver reports whether p was refused for the lock of a run that has ended and could not release it,
// while no command is running.
func (w *World) lockLeftOver(p *Process) bool {
	holder := func(h *Process) bool {
		return strings.Contains(h.Output(), "could not unlock ") &&
			strings.Contains(p.Output(), "locked by 'theseus "+strings.Join(h.Args[:2], " "))
	}
	return !slices.ContainsFunc(w.operators, func(o *Operator) bool { return o.process != nil }) &&
		slices.ContainsFunc(w.operators, func(o *Operator) bool { return slices.ContainsFunc(o.History, holder) })
}

// pursuit is how far an operator has got with one goal.
type pursuit struct {
	goal     []string
	queue    [][]string // the command lines to run
	seen     []string   // the command lines that have stopped, each with its advice, since the last repair
	attempts int        // since the last repair
	faults   int        // injected before seen was last cleared
	repaired bool       // before the last command that stopped
	diverted bool       // to one of Script.Instead
	reached  bool       // the goal's own command has done its work
	returns  int        // to the goal, after the advice has led elsewhere
}

// advance decides what to run after p, the first of the queue. It reports whether it has repaired the
// world, as an operator does when the advice is not a command, or when the commands lead nowhere.
// Advice that was followed by hand counts as a repair.
func (t *pursuit) advance(w *World, p *Process) (repaired bool) {
	// A process may be killed between its last record and its exit.
	if (p.Code == 0 || p.ending == endDone) && p.pursues(t.goal) {
		t.reached = true
	}
	before := w.disturbedAt
	p.correctDirectories()
	p.fetchCA()
	if p.Code == 0 {
		t.queue = t.queue[1:]
		return len(t.queue) == 0 && t.conclude(w, p)
	}
	// The second operator has no upgrade to roll back.
	mayDivert := len(w.script.Instead) > 0 &&
		(p.Operator == w.operators[0] || strings.HasPrefix(w.script.Instead[0], p.Args[0]))
	if !t.diverted && p.journaled && mayDivert && w.Chance(0.4) {
		t.divert(Pick(w, w.script.Instead...))
		return false
	}
	if p.Code == Killed && w.script.AfterKill != "" {
		t.divert(w.script.AfterKill)
		return false
	}
	next := Advice(p.Output())
	if p.Code == Killed || (p.interrupted && next == "") {
		return false
	}
	if n := len(w.faults.schedule); n != t.faults { // a new fault is a new reason to stop
		t.faults, t.seen, t.attempts = n, nil, 0
	}
	if p.undisturbed && !t.repaired { // the other operator may have done the repair
		t.seen, t.attempts = nil, 0
	}
	t.repaired = p.undisturbed
	stop := strings.Join(t.queue[0], " ") + ": " + next
	repeated := slices.Contains(t.seen, stop)
	t.seen = append(t.seen, stop)
	t.attempts++
	lines := commandsIn(next)
	if w.script.Follow != nil {
		lines = w.script.Follow(p, next, lines)
	}
	if lines == nil && strings.HasSuffix(next, takeOver) && !slices.Contains(p.Args, takeOver) {
		// The holder may have finished meanwhile, so the lock is taken only at the second refusal.
		if lines = slices.Clone(t.queue); repeated && (w.alone() || w.lockLeftOver(p)) {
			lines[0], repeated = append(slices.Clone(lines[0]), takeOver), false
		}
	}
	switch stuck := repeated || t.attempts > maxAttempts; {
	case lines != nil && !stuck:
		t.queue = lines
	case !w.faults.healthy():
		w.repair()
		t.seen, t.attempts = nil, 0
		return true
	case !p.undisturbed: // the other operator has repaired what stopped it
	case w.disturbedAt.After(before) && t.attempts <= maxAttempts: // the advice was followed by hand
		return true
	case lines != nil:
		w.Failf(BadAdvice, "with everything repaired, the advice leads in a circle: %s", next)
	case p.Code != command.CodeBlocked && (repeated || !p.journaled):
		w.Failf(BadAdvice, "with everything repaired, %s fails and advises no command: %s", p, next)
	case p.Code == command.CodeBlocked:
		return t.conclude(w, p)
	}
	return false
}

func (t *pursuit) divert(line string) {
	t.goal = complete(strings.Fields(line))
	t.queue, t.diverted, t.reached = [][]string{t.goal}, true, false
}

// Advice returns the text after the last "next:" of a command's output.
func Advice(output string) string {
	at := strings.LastIndex(output, "\nnext:")
	if at < 0 {
		return ""
	}
	line, _, _ := strings.Cut(output[at+len("\nnext:"):], "\n")
	return strings.TrimSpace(line)
}

var (
	// commandLine matches a command line at the start of an advice, and the words that lead to the next.
	commandLine = regexp.MustCompile(`^(?:run |fix the cause, then run |[a-z ]+(?:: | with ))?theseus ` +
		`((?:cluster|upgrade) [^;:]*?-f ` + regexp.QuoteMeta(inventoryFile) + `(?: --[a-z-]+(?:=[\w.:@-]*\w)?)*)(, then )?`)
	placeholder = regexp.MustCompile(`\b[A-Z]{2,}\b`)
)

// commandsIn returns the command lines that an advice begins with. It returns nil if the advice begins
// with something else to do, or with a condition, or if the operator would have to fill something in.
func commandsIn(advice string) (lines [][]string) {
	for !strings.HasPrefix(advice, "if ") {
		m := commandLine.FindStringSubmatch(advice)
		if m == nil || placeholder.MatchString(m[1]) {
			break
		}
		if lines, advice = append(lines, complete(strings.Fields(m[1]))), advice[len(m[0]):]; m[2] == "" {
			break
		}
	}
	return lines
}

// complete adds the inventory to a command line. It also adds --yes to the commands that ask for
// confirmation of their plan, since a simulated operator has no terminal.
func complete(args []string) []string {
	if !slices.Contains(args, "-f") {
		args = append(args, "-f", inventoryFile)
	}
	if args[0] == "top" && !slices.Contains(args, "--archive=") { // it would read the archive from a real disk
		args = append(args, "--archive=")
	}
	if args[0] == "cluster" && !slices.Contains(args, "--yes") {
		args = append(args, "--yes")
	}
	return args
}
