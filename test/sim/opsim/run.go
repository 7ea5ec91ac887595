package opsim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// recoveryTime is enough for members to start, elect a leader, catch up and decide on their version.
const recoveryTime = 20 * time.Second

// Scenario is a family of runs.
type Scenario struct {
	Name string
	// Setup builds the hosts and the cluster, and says what the operators do.
	Setup func(*World) Script
}

// Script is the part of a run that depends on the command. Only one of Commands, Next and Work is required.
type Script struct {
	// Commands are run in turn, such as "cluster restart m1", as long as each ends in success.
	Commands []string
	// Next, if set, returns the command after those, or "". The faults are repaired before each call.
	Next func() string
	// Work, if set, is what the operator does after Commands. It runs without the lock, and may block.
	Work func(*Operator)
	// Rival is what a second operator runs, from another machine.
	Rival string
	// Instead are commands that the operator may turn to after one was killed or has stopped.
	Instead []string
	// AfterKill, if set, is what the operator always turns to after a command was killed.
	AfterKill string

	Faults   []Fault // for random injection; nil means CommonFaults
	NoFaults bool    // none but those of World.At and World.Inject

	// Announced reports whether the plan that p has shown allows it to end the quorum q.
	Announced func(p *Process, q Quorum) bool
	// MayLose reports whether a confirmed plan allows an acknowledged write to be lost.
	MayLose func(*Entry) bool
	// MayStayDown reports whether a member that a command has stopped need not come back.
	MayStayDown func(*Host) bool
	// MayRefuse reports whether the state of the world puts a command out of reach. Any other command must
	// succeed once the faults are repaired.
	MayRefuse func(goal []string) bool
	// Follow may replace the command lines that were read from the advice of p. Nil makes the operator
	// repair what is broken and try again.
	Follow func(p *Process, advice string, lines [][]string) [][]string
	// Check is called at the end, after the repair, with the first operator's last process.
	Check func(last *Process)
}

func (s *Script) announced(p *Process, q Quorum) bool { return s.Announced != nil && s.Announced(p, q) }

// Result is the outcome of a run.
type Result struct {
	Scenario   string
	Seed       uint64
	Violation  *Violation // nil if the run has passed
	Schedule   []Event
	Transcript string
	World      *World // as the run has left it
}

// Report describes a run, and how to repeat it.
func (r Result) Report() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\nscenario %s, seed %d\n", r.Transcript, r.Scenario, r.Seed)
	for _, e := range r.Schedule {
		fmt.Fprintf(&b, "  %v\n", e)
	}
	if r.Violation != nil {
		fmt.Fprintf(&b, "FAILED: %v\n", r.Violation)
	}
	fmt.Fprintf(&b, "replay: make prove SIM=commands SCENARIO=%s SEED=%d\n", r.Scenario, r.Seed)
	return b.String()
}

// Run simulates one seed of a scenario.
func Run(t *testing.T, s Scenario, seed uint64) (r Result) {
	synctest.Test(t, func(*testing.T) {
		w := newWorld(seed)
		w.locked(func() { w.begin(s) })
		w.await(func() bool { return !slices.ContainsFunc(w.operators, func(o *Operator) bool { return !o.left }) })
		time.Sleep(time.Microsecond) // lets whatever else happens at this instant come first
		w.locked(w.repair)
		time.Sleep(recoveryTime)
		w.locked(w.finish)
		w.people.Wait()
		time.Sleep(2 * zombieDelay) // for goroutines that a killed process has left behind
		r = Result{
			Scenario: s.Name, Seed: seed, Violation: w.violation, Schedule: w.faults.schedule,
			Transcript: w.transcript.String(), World: w,
		}
	})
	return r
}

func (w *World) begin(s Scenario) {
	w.script = s.Setup(w)
	if w.script.Faults == nil {
		w.script.Faults = CommonFaults
	}
	if !w.script.NoFaults {
		w.faults.left, w.faults.rate = Pick(w, 1, 2, 2, 3, 3, 5), Pick(w, 0.02, 0.05, 0.1, 0.2)
	}
	w.settle()
	w.hire("alice", w.script.Commands)
}

func (w *World) finish() {
	w.checkUp("at the end", func(*Host) bool { return true })
	w.checkWrites()
	if w.script.Check != nil && !w.over {
		w.script.Check(w.operators[0].Last())
	}
	w.end()
}
