package opsim

import (
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/base/lists"
	"theseus/internal/storage/vfs/vfstest"
)

// This file has the scenarios in which the literal operator upgrades a cluster.

// The troubles that only an upgrade cannot live with. Commands end them.
var (
	spaceAlarm  = trouble{Fault: Fault{Name: "raise a NOSPACE alarm for", OnHost: raiseSpaceAlarm}}
	idleLearner = trouble{Fault: Fault{Name: "add a learner that never starts, beside", OnHost: addIdleLearner}}
)

func raiseSpaceAlarm(h *Host) func() {
	leader := h.w.Leader()
	if leader == nil {
		return nil
	}
	leader.Propose(func(s *State) { s.Alarms = []Alarm{{h.Data().MemberID, pb.AlarmType_NOSPACE}} })
	return func() {}
}

func addIdleLearner(h *Host) func() {
	leader := h.w.Leader()
	if leader == nil {
		return nil
	}
	learner := Member{ID: h.w.rand.Uint64(), PeerURL: "http://absent" + domain + ":2380", Learner: true}
	leader.Propose(func(s *State) { s.setMember(learner) })
	return func() {}
}

// upgrader is the literal operator with one command of an upgrade to do.
type upgrader struct {
	*literal
	earlier []string // the commands that have succeeded before
	line    string
}

// adviceOfUpgradeRefusal begins a command of an upgrade on a cluster in trouble.
func adviceOfUpgradeRefusal(w *World) Script {
	u := randomUpgrader(w)
	if w.Chance(0.3) && len(u.earlier) == 0 {
		u.line = "upgrade check"
	}
	return u.after(func(*Operator) string {
		w.locked(u.befallOneOrMost)
		return u.line
	})
}

// adviceOfUpgradeFailure brings trouble upon one member in the middle of the command.
func adviceOfUpgradeFailure(w *World) Script {
	u := randomUpgrader(w)
	return u.after(func(*Operator) string {
		w.locked(func() {
			t := u.anyTrouble()
			h := Pick(w, u.members()...)
			w.afterSteps(u.anyStep(), func(at Point) { u.befall(at, t, h) })
		})
		return u.line
	})
}

// adviceOfUpgradeKill begins after a kill of the command itself, of a restart, or of a colleague's restart.
func adviceOfUpgradeKill(w *World) Script {
	u := randomUpgrader(w)
	const restart = "cluster restart --set=snapshot-count=5000"
	who := Pick(w, "command", "command", "restart", "colleague")
	steps := u.anyStep()
	troubled := w.Chance(0.5)
	return u.after(func(o *Operator) string {
		switch {
		case who == "colleague" && w.Bare == nil: // the inventory of a created cluster is on one machine only
			u.killAfter(steps%8, w.colleague(), restart)
			return u.line
		case who != "command":
			u.killAfter(steps%8, o, restart)
			return u.line
		}
		u.killAfter(steps, o, u.line)
		w.locked(func() {
			if t := u.anyTrouble(); troubled {
				u.befall(Point{Kind: BetweenRuns}, t, Pick(w, u.members()...))
			}
		})
		return u.askStatus(o)
	})
}

// randomUpgrader migrates a cluster that somebody else has set up, or updates a created one, which has spare hosts.
func randomUpgrader(w *World) *upgrader {
	u := &upgrader{literal: &literal{w: w}}
	apply := "upgrade apply"
	if w.Chance(0.3) {
		life := newLife(w)
		u.earlier = life.script().Commands
		u.spare = life.spare
		apply += " --binary=newer"
	} else {
		from := Pick(w, Etcd34, Etcd35, Etcd35, Etcd36)
		w.Bootstrap(Pick(w, 3, 3, 5), from)
		w.planMigration(from, Theseus)
	}
	lines := Pick(w, []string{apply}, []string{apply}, []string{apply, "upgrade finish"},
		[]string{apply, "upgrade rollback"}, []string{apply, "upgrade finish", "upgrade rollback"})
	u.earlier = append(u.earlier, lines[:len(lines)-1]...)
	u.line = lines[len(lines)-1]
	return u
}

// after returns the script in which setback comes first, and returns the command that is then typed.
func (u *upgrader) after(setback func(*Operator) string) Script {
	var first string
	s := u.script(func(*literal) errand { return errand{first: first, goal: u.line} })
	work := s.Work
	s.Work = func(o *Operator) {
		for _, line := range u.earlier {
			if !o.pursue(complete(strings.Fields(line))) {
				return
			}
			time.Sleep(recoveryTime)
		}
		u.w.locked(func() { u.w.At(AtRecord, "-backup", u.forgetBinary) })
		first = setback(o)
		work(o)
	}
	return s
}

// forgetBinary drops --binary from the goal for as long as the stored plan has the target.
func (u *upgrader) forgetBinary(Point) {
	original := u.line
	u.line = verb(strings.Fields(u.line))
	u.goal = complete(strings.Fields(u.line))
	u.w.At(AtRecord, "-finish", func(at Point) {
		if verb(at.Process.Args) == "upgrade rollback" {
			u.goal = complete(strings.Fields(original))
		}
	})
}

func (u *upgrader) anyStep() int {
	if u.line == "upgrade finish" {
		return u.w.rand.IntN(3)
	}
	return u.w.rand.IntN(22)
}

// anyTrouble leaves out the loss of a host without which two voters would remain. No command can provide a third.
func (u *upgrader) anyTrouble() trouble {
	all := []trouble{
		stoppedMember, poweredOff, blockedClients, blockedPeers, blockedSSH, fullDisk, rejectedFlag, lostDisk,
		corruptData, spaceAlarm,
	}
	if len(u.spare) > 0 || len(u.members()) > 3 {
		all = append(all, deadHost, deadHost)
	}
	return Pick(u.w, all...)
}

func (u *upgrader) befallOneOrMost() {
	t := u.anyTrouble()
	changesVersion := u.w.Bare == nil && (u.line == "upgrade finish" || slices.Contains(u.earlier, "upgrade finish"))
	if changesVersion && u.w.Chance(0.15) {
		t = idleLearner
	}
	hosts := u.members()
	hosts = lists.Map(u.w.rand.Perm(len(hosts)), func(i int) *Host { return hosts[i] })
	n := 1
	if t.cures != nil {
		n = Pick(u.w, 1, 1, len(hosts)/2+1, len(hosts))
	}
	u.befall(Point{Kind: BetweenRuns}, t, hosts[:n]...)
}

// killAfter runs a command, and kills it once some steps have begun. That is one setback.
func (u *upgrader) killAfter(steps int, o *Operator, line string) {
	u.w.locked(func() {
		u.allowance += commandsPerSetback
		o.before = u.w.baseline()
		runs := len(o.History) + 1
		u.w.afterSteps(steps, func(at Point) {
			if at.Process.Operator == o && len(o.History) == runs {
				u.w.Inject(at, KillCommand, nil)
			}
		})
	})
	o.run(complete(strings.Fields(line)))
}

// askStatus returns the command that the status offers for going on. It must offer one after a kill.
func (u *upgrader) askStatus(o *Operator) string {
	if o.Last().Code != Killed {
		return u.line
	}
	status := o.run(complete([]string{"upgrade", "status"}))
	if status == nil {
		return u.line
	}
	offered := upgradeCommand.FindStringSubmatch(status.Output())
	if offered == nil {
		u.w.locked(func() { u.w.Failf(DeadEnd, "upgrade status names no command") })
		return u.line
	}
	return offered[1]
}

// colleague returns an operator on another machine, who does nothing unasked.
func (w *World) colleague() *Operator {
	o := &Operator{Name: "bob", w: w, disk: vfstest.NewCrash(w.seed), left: true}
	w.locked(func() { w.operators = append(w.operators, o) })
	return o
}
