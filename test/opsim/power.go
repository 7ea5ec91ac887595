package opsim

import (
	"slices"
	"strings"
)

// stopAndStart stops a whole cluster, and starts it again.
func stopAndStart(w *World) Script {
	w.RandomCluster()
	w.SometimesBroken()
	stopped := func() bool {
		return slices.ContainsFunc(w.operators[0].History, func(p *Process) bool {
			finished := p.Code == 0 || p.ending == endDone
			return p.Args[1] == "stop" && finished
		})
	}
	return Script{
		Commands: []string{"cluster stop", "cluster start"}, Rival: "cluster start",
		Announced: warnedOfOutage, Instead: []string{"cluster abandon"},
		MayStayDown: func(h *Host) bool {
			return stopped() || killedSinceRestart(h) || undoFailed(h) || undoSpoiled(h)
		},
		Check: func(last *Process) {
			for _, h := range w.Hosts {
				excused := strings.Contains(last.Output(), h.Name+" is left out") || h.stopped == nil
				if last.Args[1] == "start" && last.Code == 0 && h.Server == nil && !excused {
					w.Failf(LeftDown, "%s has succeeded, but %s is down", last, h.Name)
				}
			}
		},
	}
}

// undoSpoiled reports whether an undo has started h, and a fault that came after the stop has made it exit.
// Unless its host has simply died, the undo must have said that it is not well.
func undoSpoiled(h *Host) bool {
	if !h.wanted || h.stopped.couldSee(h) {
		return false
	}
	if h.lastExit != "lost power" {
		h.w.requireReport(h.stopped.process.Operator.History, " exited after it started|"+h.Name+" does not answer")
	}
	return true
}
