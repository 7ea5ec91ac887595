package opsim

import (
	"slices"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/ops/host/pki"
)

// This file has the literal operator's scenarios for the rarer commands and sites.

// podTroubles lack the edits of one member's definition.
var podTroubles = []trouble{
	lostDisk, lostDisk, blockedClients, blockedPeers, fullDisk, nodeTrouble(PowerOff), nodeTrouble(CutOffNode),
}

// nodeTrouble makes a node NotReady, which whoever looks at its pod finds.
func nodeTrouble(f Fault) trouble {
	return trouble{Fault: f, cures: []advice.Task{advice.FindOut}, symptoms: []string{"has not taken pod", "has not started yet"}}
}

// troubled returns the errand of a command line that meets trouble before it begins, or midway.
func (l *literal) troubled(line string) errand {
	return errand{first: line, goal: line, strike: Pick(l.w, l.befallSome, l.befallMidway)}
}

// adviceOfPower stops a cluster, and starts it again.
func adviceOfPower(w *World) Script {
	return randomSite(w, func(l *literal) errand {
		e := l.troubled("cluster stop")
		e.after = "cluster start"
		return e
	})
}

// adviceOfLifecycle runs the commands that need a created cluster.
func adviceOfLifecycle(w *World) Script {
	return createdSite(w, func(l *literal) errand {
		const rotate = "cluster tls rotate-ca client"
		const retire = "cluster retire m3"
		e := l.troubled(Pick(w, retire, "cluster destroy test", "cluster backup --host="+l.takeSpare(),
			"cluster tls issue app", rotate, rotate+" --clients-ready"))
		switch e.goal {
		case rotate + " --clients-ready":
			e.before = rotate
		case retire:
			e.before = "cluster remove m3"
			e.voters = -1
			e.strike = func() {
				l.befall(Point{Kind: BetweenRuns}, l.pickTemporary(), Pick(w, w.Hosts[:3]...))
			}
		}
		return e
	})
}

// adviceOfCreation creates a cluster on hosts of which one has a trouble.
func adviceOfCreation(w *World) Script {
	line := newLife(w).script().Commands[0]
	return (&literal{w: w}).script(func(l *literal) errand {
		t := Pick(w, poweredOff, blockedClients, blockedPeers, blockedSSH, fullDisk)
		if h := Pick(w, w.Hosts[:3]...); w.Chance(0.5) {
			l.befall(Point{Kind: BetweenRuns}, t, h)
		} else {
			l.befallInStep(t, h)
		}
		return errand{first: line, goal: line, voters: 3}
	})
}

// adviceOfTLS turns TLS on, or closes the plain port.
func adviceOfTLS(w *World) Script {
	w.URLsVary = true
	w.Bootstrap(3, Pick(w, Theseus, Etcd35))
	return (&literal{w: w}).script(func(l *literal) errand {
		const enable = "cluster tls enable"
		e := l.troubled(Pick(w, enable, enable, closePlainLine))
		if e.goal != enable {
			e.before = enable
		}
		return e
	})
}

// adviceOfRebuild brings trouble upon a recovery, a restore or the reset of a password.
func adviceOfRebuild(w *World) Script {
	return randomSite(w, func(l *literal) errand {
		if w.Bare != nil {
			return l.recovery()
		}
		if w.Login {
			w.learnsPassword = true
			w.Leader().Propose(func(s *State) { s.Password = firstPassword })
			return l.troubled(resetLine)
		}
		return Pick(w, l.recovery, l.restore)()
	})
}

// recovery takes the data of a majority away. A further trouble spares the survivors' data.
func (l *literal) recovery() errand {
	w := l.w
	hosts := l.members()
	lost := hosts[len(hosts)/2:]
	l.befall(Point{Kind: BetweenRuns}, lostDisk, lost...)
	if h := Pick(w, hosts...); slices.Contains(lost, h) {
		l.befallInStep(l.pickTrouble(), h)
	} else {
		l.befallInStep(l.pickTemporary(), h)
	}
	return errand{first: "cluster recover", goal: "cluster recover"}
}

func (l *literal) restore() errand {
	l.rewinds = true
	return l.troubled("cluster restore")
}

func (l *literal) pickTemporary() trouble {
	for {
		if t := l.pickTrouble(); !t.permanent() {
			return t
		}
	}
}

// adviceOfAlarm begins with top or with routine work, while a member has a CORRUPT alarm.
func adviceOfAlarm(w *World) Script {
	return randomSite(w, func(l *literal) errand {
		e := errand{first: statusLine, goal: statusLine}
		if w.Chance(0.7) {
			e = l.routine()
		}
		l.befall(Point{Kind: BetweenRuns}, corruptData, Pick(w, l.members()...))
		return e
	})
}

// adviceOfExpiry begins with top, a day before or after the members' certificates expire.
func adviceOfExpiry(w *World) Script {
	const day = 24 * time.Hour
	return createdSite(w, func(l *literal) errand {
		l.allowance += commandsPerSetback
		e := errand{first: statusLine, goal: statusLine, idle: pki.Validity + Pick(w, -day, day)}
		if w.Chance(0.7) {
			e.strike = func() { l.befall(Point{Kind: BetweenRuns}, l.pickTrouble(), Pick(w, l.members()...)) }
		}
		return e
	})
}

// adviceOfInterruption begins with top, after somebody's command was killed.
func adviceOfInterruption(w *World) Script {
	return randomSite(w, func(l *literal) errand {
		e := l.routine()
		w.afterSteps(w.rand.IntN(8), func(at Point) {
			w.Inject(at, KillCommand, nil)
			l.allowance += commandsPerSetback
		})
		return errand{before: e.goal, first: statusLine, goal: statusLine, voters: min(e.voters, 0)}
	})
}

// adviceOfStatefulSet runs top and the commands that work on pods.
func adviceOfStatefulSet(w *World) Script {
	s := w.randomSet()
	w.Logf("the policy is %s", s.Spec.Policy)
	w.Inventory = withArchive
	w.TakeBackup()
	w.Write()
	return (&literal{w: w}).script(func(l *literal) errand {
		status := func() errand { return errand{first: statusLine, goal: statusLine, strike: l.befallSome} }
		routine := func() errand {
			return l.troubled(Pick(w, "cluster restart", "cluster replace "+Pick(w, w.Hosts...).Name))
		}
		return Pick(w, status, status, routine, routine, l.recovery, l.restore)()
	})
}
