package opsim

import "slices"

// The values that the settings scenario gives to flags.
const (
	// FatalFlag is accepted by every check, and makes the member exit when it starts.
	FatalFlag = "--listen-metrics-urls=taken"
	// IsolatingFlag is accepted by every check, and keeps the member from connecting with its peers.
	IsolatingFlag = "--cipher-suites=none"
)

// changeSettings changes a setting of all members or of one. In some runs the program rejects the new
// value, the peers would reject the member, or the member does not come back.
func changeSettings(w *World) Script {
	w.RandomCluster()
	for _, h := range w.Hosts {
		h.SetFlag("log-level", "warn")
	}
	line, subjects := "cluster restart", w.Hosts
	if w.Chance(0.3) {
		subjects = []*Host{Pick(w, w.Hosts...)}
		line += " " + subjects[0].Name
	}
	const good, otherScheme = "--snapshot-count=5000", "--listen-peer-urls=https://0.0.0.0:2380"
	flag := Pick(w, good, good, good, FatalFlag, FatalFlag, IsolatingFlag, UnknownFlag, otherScheme)
	works := func() bool { // a member without peers cannot be cut off from them
		alone := len(w.Hosts) == 1 || w.damaged()
		return flag == good || (alone && (flag == IsolatingFlag || flag == otherScheme))
	}
	w.SometimesBroken()
	return Script{
		Commands: []string{line + " --unset log-level --set " + flag[len("--"):]},
		Rival:    "cluster restart " + Pick(w, w.Hosts...).Name, Announced: warnedOfOutage,
		Instead: []string{"cluster abandon"}, MayStayDown: undoFailed,
		MayRefuse: func([]string) bool { return flag != good },
		Follow: func(p *Process, _ string, lines [][]string) [][]string {
			if !works() && p.undisturbed && p.Args[1] == "restart" && p.Operator == w.operators[0] {
				return [][]string{complete([]string{"cluster", "abandon"})} // the value is the cause
			}
			return lines
		},
		Check: func(*Process) {
			for _, h := range subjects {
				checkSettings(h, flag, works())
			}
		},
	}
}

// checkSettings checks that a member has all of the changes or none.
func checkSettings(h *Host, flag string, works bool) {
	w, has := h.w, slices.Contains(h.Args, flag)
	switch {
	case has != (h.Flag("log-level") == ""):
		w.Failf(WrongResult, "%s has only a part of the changes: %v", h.Name, h.Args)
	case has && !works && !abandonHindered(h):
		w.Failf(WrongResult, "%s is left with %s", h.Name, flag)
	}
}
