package opsim

import (
	"slices"
	"strings"
)

// This file requires progress. The other checks would all pass for a command that refuses everything.

// maxReturns bounds how often an operator returns to a goal after the advice has led elsewhere.
const maxReturns = 3

// conclude is called when the advice is used up, and p was the last command. Unless the goal is reached or
// out of reach, the operator repairs the faults and returns to it. It reports whether there was a repair.
func (t *pursuit) conclude(w *World, p *Process) (repaired bool) {
	t.queue = nil
	if t.reached || p.Operator != w.operators[0] || w.outOfReach(t.goal) {
		return false
	}
	w.repair()
	changed := w.startLeftDown() || p.ending != "" // a run that was undone makes room for a new plan
	changed = changed || w.set.crashLoopsDuring(p)
	if (p.pursues(t.goal) && !changed) || t.returns == maxReturns {
		w.Failf(NoProgress, "with everything repaired, %s does not succeed: %s", verb(t.goal), reason(p.Output()))
		return false
	}
	t.returns++
	t.queue, t.seen, t.attempts = [][]string{t.goal}, nil, 0
	return true
}

// startLeftDown starts the members that a command has left down with an excuse, and reports whether there were any.
func (w *World) startLeftDown() bool {
	w.checkUp("after its advice was followed", func(*Host) bool { return true })
	down := without(w.Hosts, func(h *Host) bool { return h.stopped == nil || h.Server != nil || !w.isMember(h) })
	for _, h := range down {
		if w.set != nil {
			w.set.release(h)
		} else {
			h.startOrOwe()
		}
		w.Disturb(h)
	}
	return len(down) > 0
}

// outOfReach reports whether the state of the world is a reason for a command to refuse.
func (w *World) outOfReach(goal []string) bool {
	return w.damaged() || (w.script.MayRefuse != nil && w.script.MayRefuse(goal))
}

// always is the Script.MayRefuse of a command that is meant to refuse.
func always([]string) bool { return true }

// damaged reports whether a fault has done harm that its repair does not undo: a member has started with
// --force-new-cluster, in an empty directory or on a stale copy. Other checks decide who is to blame.
func (w *World) damaged() bool {
	return slices.ContainsFunc(w.Hosts, func(h *Host) bool { return h.misstarted })
}

// pursues reports whether p has the words and the flags of a goal. An advice may add flags.
func (p *Process) pursues(goal []string) bool {
	lacks := func(arg string) bool {
		name, _, _ := strings.Cut(arg, "=")
		return strings.HasPrefix(name, "--") && name != "--gone" && name != "--yes" && !p.hasFlag(name)
	}
	return slices.Equal(words(p.Args), words(goal)) && !slices.ContainsFunc(goal, lacks)
}

func (p *Process) hasFlag(name string) bool { return len(p.flagValues(name)) > 0 }

// flagValues returns what follows each use of a flag in the command line.
func (p *Process) flagValues(name string) (values []string) {
	for i, arg := range p.Args {
		if value, ok := strings.CutPrefix(arg, name+"="); ok {
			values = append(values, value)
		} else if arg == name {
			values = append(values, p.Args[min(i+1, len(p.Args)-1)])
		}
	}
	return values
}

// words returns a command line up to its first flag.
func words(args []string) []string {
	if i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }); i >= 0 {
		return args[:i]
	}
	return args
}

// verb returns the name of a command, such as "cluster add" or "cluster tls renew".
func verb(args []string) string {
	if args[0] == "top" {
		return args[0]
	}
	if args[1] == "tls" {
		return strings.Join(args[:3], " ")
	}
	return strings.Join(args[:2], " ")
}

// reason returns the "why:" of a command's output, for the report of a violation.
func reason(output string) string {
	_, rest, _ := strings.Cut(output, "\nwhy:")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(line)
}
