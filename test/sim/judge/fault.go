package judge

import (
	"fmt"
	"math/rand/v2"

	"theseus/test/sim/judge/model"
)

// FaultKind is what a fault does.
type FaultKind string

// The kinds of faults.
const (
	Kill    FaultKind = "kill the command"
	Crash   FaultKind = "crash"
	Restart FaultKind = "the supervisor restarts" // unless the member was stopped, or never started
)

// Fault happens between two operations.
type Fault struct {
	Kind   FaultKind
	Member int
	After  int // so many operations, from 1
}

// DrawFaults returns one or two faults for a run that has some operations without them.
func DrawFaults(r *rand.Rand, members, operations int) (all []Fault) {
	for range 1 + r.IntN(2) {
		kind := []FaultKind{Kill, Crash, Restart}[r.IntN(3)]
		all = append(all, Fault{kind, r.IntN(members), 1 + r.IntN(max(operations, 1))})
	}
	return all
}

func (f Fault) String() string { return fmt.Sprintf("%s after operation %d", f.event(), f.After) }

func (f Fault) event() event {
	if f.Kind == Kill {
		return event{name: string(f.Kind)}
	}
	return event{string(f.Kind), model.Only(f.Member)}
}

func (f Fault) strike(c *model.Cluster) {
	if c.Crash(f.Member); f.Kind == Restart && c.Members[f.Member].Supervised {
		c.Start(f.Member)
	}
}
