package opsim

import (
	"regexp"
	"slices"
	"strings"

	"theseus/internal/ops/commands/cluster/frame"
)

// This file has the reasons for which a command may leave a member down. Each is a fact of the model or of
// the journal. A command's words never excuse it, but it must report what it could not do.

// impaired reports whether h has a fault that is not repaired yet, or is down for good.
func (h *Host) impaired() bool { return h.faults > 0 || h.Down }

// hinderedOn reports whether h had a fault while p ran, or its member had started with one before.
func (p *Process) hinderedOn(h *Host) bool { return p.hindered[h] }

// noteHindrances adds the current faults to those that the running processes have met.
func (w *World) noteHindrances() {
	for _, o := range w.operators {
		for _, h := range w.Hosts {
			if o.process != nil && (h.impaired() || h.misstarted) {
				o.process.hindered[h] = true
			}
		}
	}
}

// abandons returns the processes that have given a run up.
func (w *World) abandons() []*Process {
	return without(w.processes(), func(p *Process) bool { return p.Args[1] != "abandon" || p.ending == "" })
}

func (w *World) processes() (all []*Process) {
	for _, o := range w.operators {
		all = append(all, o.History...)
	}
	return all
}

// undoFailed reports whether a fault that came after the stop of h has kept abandon from starting it.
func undoFailed(h *Host) bool { return !h.stopped.couldSee(h) && abandonHindered(h) }

// abandonHindered reports whether a run was given up while h had a fault. Abandon must have warned of h.
func abandonHindered(h *Host) bool {
	hindered := without(h.w.abandons(), func(p *Process) bool { return !p.hinderedOn(h) })
	h.w.requireReport(hindered, `(warning: could not|FAIL) (start: |.*\b`+h.Flag("name")+`\b)`)
	return len(hindered) > 0
}

// keptDown reports whether p, which has failed, had to leave h down. That is so if the run has put new data
// in place and a fault hides whether the new cluster runs, because an undo might start a second quorum. The
// member must still be up once the advice has been followed.
func keptDown(p *Process, h *Host) bool {
	activated := slices.ContainsFunc(p.Operator.History, func(p *Process) bool { return p.began("activate") })
	if p.Code == 0 || p.ending != "" || !activated || len(p.w.faults.schedule) == 0 {
		return false
	}
	p.w.requireReport([]*Process{p}, "; "+h.Name+" (is|may be) down")
	return true
}

// killedSinceRestart reports whether a command has started h again, and a fault has killed it since.
func killedSinceRestart(h *Host) bool { return h.wanted && h.lastExit == "killed" }

// plannedStopped reports whether h was down while the run that has stopped it was planned.
func plannedStopped(h *Host) bool {
	history := h.stopped.process.Operator.History
	for _, p := range slices.Backward(history[:slices.Index(history, h.stopped.process)+1]) {
		if p.planned {
			return slices.Contains(p.downAtPlan, h)
		}
	}
	return false
}

// began reports whether the journal shows that p has begun a step of a kind.
func (p *Process) began(kind frame.Kind) bool {
	return slices.ContainsFunc(p.intents, func(id string) bool { return strings.HasSuffix(id, "-"+string(kind)) })
}

// requireReport fails the run if there are processes, and none of them has printed a match of pattern.
func (w *World) requireReport(by []*Process, pattern string) {
	reports := func(p *Process) bool { return regexp.MustCompile(pattern).MatchString(p.Output()) }
	if len(by) > 0 && !slices.ContainsFunc(by, reports) {
		w.Failf(Unreported, "%s has printed nothing like %q", by[len(by)-1], pattern)
	}
}
