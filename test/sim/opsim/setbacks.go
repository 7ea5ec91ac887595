package opsim

import (
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
)

// This file has the scenarios of the literal operator.

// statusLine shows the cluster's health. Without a terminal, top prints it once.
const statusLine = "top"

// troubles are those that the scenarios draw from. One that is listed twice is twice as likely.
var troubles = []trouble{
	stoppedMember, poweredOff, blockedClients, blockedClients, blockedPeers, blockedSSH, fullDisk, rejectedFlag,
	slowLogin, deadHost, deadHost, lostDisk, lostDisk, lostCertificates,
}

// errand is what the literal operator sets out to do.
type errand struct {
	first  string // the command that is typed first
	goal   string // the command that has to succeed
	voters int    // how many it adds

	before string        // a command that runs while all is well, or ""
	idle   time.Duration // for which the cluster is then left alone
	strike func()        // brings the trouble after that; may be nil
	after  string        // a command that has to succeed after the goal, or ""
}

// adviceOfTop begins with top on a cluster in trouble, or sometimes with a hasty recovery.
func adviceOfTop(w *World) Script {
	return randomSite(w, func(l *literal) errand {
		l.befallSome()
		return errand{first: Pick(w, statusLine, statusLine, statusLine, "cluster recover"), goal: statusLine}
	})
}

// adviceOfRefusal begins with routine work on a cluster in trouble.
func adviceOfRefusal(w *World) Script {
	return randomSite(w, func(l *literal) errand {
		e := l.routine()
		l.befallSome()
		return e
	})
}

// adviceOfFailure brings trouble upon one member in the middle of routine work.
func adviceOfFailure(w *World) Script {
	return randomSite(w, func(l *literal) errand {
		l.befallMidway()
		return l.routine()
	})
}

// befallMidway brings a trouble upon one member in one of the first steps towards the goal.
func (l *literal) befallMidway() { l.befallInStep(l.pickTrouble(), Pick(l.w, l.members()...)) }

func (l *literal) befallInStep(t trouble, h *Host) {
	l.w.afterSteps(l.w.rand.IntN(8), func(at Point) {
		if at.Process.pursues(l.goal) {
			l.befall(at, t, h)
		}
	})
}

// afterSteps calls do when n steps have begun, and another begins.
func (w *World) afterSteps(n int, do func(Point)) {
	w.At(AtRecord, "", func(at Point) {
		switch {
		case !strings.HasPrefix(at.Name, "intent "):
			w.afterSteps(n, do)
		case n > 0:
			w.afterSteps(n-1, do)
		default:
			do(at)
		}
	})
}

// randomSite builds a cluster by `cluster create`, with TLS and spare hosts, or one that somebody else has set up.
func randomSite(w *World, begin func(*literal) errand) Script {
	if w.Chance(0.35) {
		return createdSite(w, begin)
	}
	w.Bootstrap(Pick(w, 3, 3, 3, 5), Pick(w, Theseus, Theseus, Etcd35, Etcd36))
	if w.Chance(0.3) {
		w.EnableAuth()
	}
	w.Inventory = withArchive
	w.TakeBackup()
	w.Write()
	return (&literal{w: w}).script(begin)
}

func createdSite(w *World, begin func(*literal) errand) Script {
	life := newLife(w)
	create := life.script().Commands
	s := (&literal{w: w, spare: life.spare}).script(begin)
	s.Commands = create
	return s
}

// script lets the operator do the errand that begin returns, and then get the cluster healthy.
func (l *literal) script(begin func(*literal) errand) Script {
	w := l.w
	work := func(o *Operator) {
		var e errand
		var voters int
		time.Sleep(recoveryTime)
		w.locked(func() {
			voters = len(l.members())
			o.before = w.baseline()
			e = begin(l)
		})
		if l.runErrand(o, e) && l.tidyUp(o) {
			w.locked(func() { l.checkHealthy(voters, e.voters) })
		}
	}
	return Script{
		Work: work, NoFaults: true, MayLose: l.mayLose, MayStayDown: l.mayStayDown,
		Announced: warnedOfOutage,
	}
}

// runErrand reports whether e was done, and has left a cluster.
func (l *literal) runErrand(o *Operator, e errand) bool {
	if e.before != "" && o.run(complete(strings.Fields(e.before))) == nil {
		return false
	}
	time.Sleep(e.idle)
	if e.strike != nil {
		l.w.locked(e.strike)
	}
	time.Sleep(recoveryTime)
	if !l.pursue(o, e.first, e.goal) || verb(o.Last().Args) == "cluster destroy" {
		return false
	}
	if strings.Contains(o.Last().Output(), " is unfinished\n  why: ") { // a warning does not make top fail
		e.after = e.before
	}
	return e.after == "" || l.pursueNext(o, e.after)
}

// pursueNext turns to another goal, with a new allowance.
func (l *literal) pursueNext(o *Operator, line string) bool {
	time.Sleep(recoveryTime)
	l.w.locked(func() { l.allowance = max(l.allowance, commandsPerSetback) })
	return l.pursue(o, line, line)
}

// mayLose excuses the writes that nothing has kept, and those that the errand is meant to undo.
func (l *literal) mayLose(e *Entry) bool {
	return l.w.lostEverywhere(e) || (l.rewinds && (&disaster{w: l.w}).mayLose(e))
}

// mayStayDown excuses a member in trouble, a pod that waits for one, and the members of a command that stops them
// all. The last top requires them.
func (l *literal) mayStayDown(h *Host) bool {
	stopsAll := slices.Contains([]string{"stop", "destroy", "recover", "restore", "reset-password"}, h.stopped.process.Args[1])
	heldBack := l.w.set != nil && l.w.set.heldBack(h)
	return stopsAll || heldBack || slices.ContainsFunc(l.incidents, func(i *incident) bool { return i.host == h })
}

// tidyUp gets the cluster healthy, and adds the members that an advice has asked to be added afterwards.
func (l *literal) tidyUp(o *Operator) bool {
	ok := o.Last().Args[0] == statusLine || l.pursueNext(o, statusLine)
	for _, h := range l.toAdd {
		var line string
		l.w.locked(func() { line = l.addAgainLine(h) })
		ok = ok && (line == "" || l.pursueNext(o, line))
	}
	return ok
}

// addAgainLine returns "" if the member is back already, or has no host.
func (l *literal) addAgainLine(h *Host) string {
	switch {
	case l.w.hostCalled(h.Name).soundVoter():
		return ""
	case !l.isDead(h):
		return "cluster add " + h.Name
	case len(l.spare) > 0:
		return "cluster add " + h.Name + " --host=" + l.takeSpare()
	}
	return ""
}

func (l *literal) members() []*Host { return lists.Filter(l.w.Hosts, l.w.isMember) }

// routine picks some work that a healthy cluster permits.
func (l *literal) routine() errand {
	w := l.w
	name := Pick(w, l.members()...).Name
	lines := []string{
		"cluster restart", "cluster restart --set=snapshot-count=5000", "cluster replace " + name,
		"cluster remove " + name, "cluster add", "cluster start",
	}
	if w.Bare != nil {
		lines = append(lines, "cluster tls renew", "cluster tls rotate-ca peer")
	}
	e := errand{goal: Pick(w, lines...)}
	switch verb(strings.Fields(e.goal)) {
	case "cluster remove":
		e.voters = -1
	case "cluster add":
		e.voters = 1
		e.goal = l.addLine()
	}
	e.first = e.goal
	return e
}

func (l *literal) addLine() string {
	if l.w.Bare == nil {
		return (&sequence{w: l.w}).add()[0]
	}
	address := l.takeSpare()
	return "cluster add " + hostName(address) + " --host=" + address
}

// pickTrouble returns one that this cluster can have.
func (l *literal) pickTrouble() trouble {
	if l.w.set != nil {
		return Pick(l.w, podTroubles...)
	}
	return Pick(l.w, without(troubles, func(t trouble) bool {
		if t.Name == deadHost.Name && l.w.URLsVary {
			return true // the modelled operator cannot delete an entry from an inventory that commands edit
		}
		return (t.Name == slowLogin.Name && !l.w.Login) || (t.Name == lostCertificates.Name && l.w.Bare == nil)
	})...)
}

// befallSome brings a trouble upon one member, a majority or all, or two troubles upon two members.
func (l *literal) befallSome() {
	w := l.w
	at := Point{Kind: BetweenRuns}
	hosts := l.members()
	hosts = lists.Map(w.rand.Perm(len(hosts)), func(i int) *Host { return hosts[i] })
	t := l.pickTrouble()
	n := Pick(w, 1, 1, 1, len(hosts)/2+1, len(hosts))
	restorable := t.Name == lostDisk.Name && w.Archive != nil
	if t.permanent() && !restorable {
		n = min(n, len(hosts)/2+1)
	}
	l.befall(at, t, hosts[:n]...)
	if n == 1 && w.Chance(0.3) {
		w.Write()
		l.befall(at, l.pickTrouble(), hosts[1])
	}
}
