package opsim

import "slices"

// stopAndStart stops a whole cluster, and starts it again.
func stopAndStart(w *World) Script {
	w.RandomCluster()
	w.SometimesBroken()
	return Script{
		Commands: []string{"cluster stop", "cluster start"}, Rival: "cluster start",
		Announced: warnedOfOutage, Instead: []string{"cluster abandon"}, MayStayDown: downAfterStop,
	}
}

// downAfterStop reports whether cluster stop has done its work, or a fault has kept its undo from starting h.
func downAfterStop(h *Host) bool {
	done := func(p *Process) bool { return p.Args[1] == "stop" && (p.Code == 0 || p.ending == endDone) }
	// If a host is lost after its stop, the result cannot be verified. That is no reason to start the others.
	unverified := !slices.ContainsFunc(h.w.Hosts, func(o *Host) bool { return o.wanted }) && h.stopped.process.Code != 0
	return slices.ContainsFunc(h.w.processes(), done) || unverified ||
		killedSinceRestart(h) || undoFailed(h) || undoSpoiled(h)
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
