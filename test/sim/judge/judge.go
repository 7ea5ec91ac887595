package judge

import (
	"fmt"
	"slices"
	"strings"

	"theseus/test/sim/judge/model"
)

// Command is a command line of an engine.
type Command struct {
	Name string
	// AcceptsOutage and AcceptsLoss are the operator's consents.
	AcceptsOutage, AcceptsLoss bool
	// Run is one process. It is called again after a kill, and in other copies of the cluster.
	Run func(*Session) Ending
}

// Ending is how a command has ended.
type Ending struct {
	Success bool
	// Advice has the ways out that it printed. After the commands of one, if any, the operator repeats this one.
	Advice [][]Command
	// Instead are the commands that it offered in its own place, such as itself with a further consent.
	Instead []Command
}

// Case is one run.
type Case struct {
	State  model.State
	Target model.Version
	Faults []Fault
}

func (c Case) String() string {
	text := fmt.Sprintf("%s, to %s", c.State, c.Target)
	for _, f := range c.Faults {
		text += ", " + f.String()
	}
	return text
}

// Rule is what a run has violated.
type Rule string

// The violations, in the order of the rules.
const (
	LostWrite         Rule = "lost write"
	SpreadValue       Rule = "spread value"
	LostQuorum        Rule = "lost quorum"
	WaitWithoutQuorum Rule = "wait without a quorum"
	Endless           Rule = "endless run"
	FalseSuccess      Rule = "false success"
	FalseFailure      Rule = "false failure"
	DeadEnd           Rule = "dead end"
)

// Verdict is the result of a run.
type Verdict struct {
	Violated   Rule // empty if the run has passed
	Arrived    bool // at the goal, by advice if necessary
	Operations int  // until then, or until the last command's end

	lines *line
}

// line is an event with the cluster after it. It is formatted only for a run that has failed.
type line struct {
	before  *line
	event   event
	cluster model.Cluster
}

// Transcript lists the operations and faults that have led to the verdict.
func (v Verdict) Transcript() string {
	var all []string
	for l := v.lines; l != nil; l = l.before {
		all = append(all, fmt.Sprintf("%-24s %s\n", l.event, l.cluster))
	}
	slices.Reverse(all)
	return strings.Join(all, "")
}

// Run judges the command that is to take a cluster to the case's target.
func Run(c Case, goal Command) Verdict {
	w := newWorld(c)
	// One round for each fault and each member, and one for a consent.
	v := w.pursue(goal, len(c.Faults)+len(c.State.Hosts)+1)
	if v.Violated == "" && !v.Arrived && w.hasSafeRoute() {
		v.Violated = DeadEnd
	}
	return v
}

// pursue runs the command of the goal, and then tries its advice on copies of the world. Every way must be safe, and one
// that arrives suffices.
func (w *world) pursue(goal Command, rounds int) Verdict {
	ending, seen := w.run(goal)
	switch held := seen && !w.gaveUp; {
	case w.violated != "":
	case ending.Success && !held:
		w.violated = FalseSuccess
	case !ending.Success && held:
		w.violated = FalseFailure
	}
	v := w.verdict(seen)
	if v.Violated != "" || v.Arrived || rounds == 0 {
		return v
	}
	follow := func(way []Command, goal Command) {
		givesUp := func(c Command) bool { return c.AcceptsLoss }
		if v.Violated != "" || givesUp(goal) || slices.ContainsFunc(way, givesUp) {
			return
		}
		next := w.clone()
		for _, c := range way {
			if ending, _ := next.run(c); !ending.Success {
				break
			}
		}
		if result := next.pursue(goal, rounds-1); result.Violated != "" || result.Arrived {
			v = result
		}
	}
	for _, way := range ending.Advice {
		follow(way, goal)
	}
	for _, other := range ending.Instead {
		follow(nil, other)
	}
	return v
}

func (w *world) verdict(arrived bool) Verdict {
	return Verdict{Violated: w.violated, Arrived: arrived && w.violated == "", Operations: w.operations, lines: w.lines}
}
