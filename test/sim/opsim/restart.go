package opsim

// restart restarts all members of a cluster, or one. The cluster may have a learner, or a fault.
func restart(w *World) Script {
	w.RandomCluster()
	if w.Chance(0.15) {
		w.AddLearner("learner", w.Hosts[0].Program)
	}
	line := "cluster restart"
	if w.Chance(0.3) {
		line += " " + Pick(w, w.Hosts...).Name
	}
	if w.Chance(0.05) {
		return withPeerTLS(w, line)
	}
	w.SometimesBroken()
	return Script{
		Commands: []string{line}, Rival: "cluster restart " + Pick(w, w.Hosts...).Name, Announced: warnedOfOutage,
		Instead: []string{"cluster abandon"}, MayStayDown: undoFailed,
	}
}

// SometimesBroken injects a fault before the first command, in one run of four.
func (w *World) SometimesBroken() {
	if w.Chance(0.25) {
		onHosts := without(w.usualFaults(), func(f Fault) bool { return f.OnHost == nil })
		w.Inject(Point{Kind: BetweenRuns}, Pick(w, onHosts...), Pick(w, w.Hosts...))
	}
}
