package opsim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// sequence runs different commands on one cluster, so that each meets what the earlier ones have left: their
// journals, locks, pins and data directories.
type sequence struct {
	w        *World
	tls      *certified // nil for a plain cluster
	disaster *disaster
	tasks    []task   // that have not been tried yet
	left     int      // tasks to run
	queue    []string // the rest of the current task
}

// task prepares the world for some command lines and returns them, or returns nil if it does not apply.
type task func(*sequence) []string

var tasks = []task{
	(*sequence).restart, (*sequence).set, (*sequence).stopAndStart, (*sequence).add, (*sequence).remove,
	(*sequence).replace, (*sequence).upgrade, (*sequence).restore, (*sequence).recover, (*sequence).renew,
	(*sequence).rotate,
}

func runSequence(w *World) Script {
	w.PeerTLS = w.Chance(0.3)
	s := newSequence(w, Pick(w, 3, 3, 3, 1), Pick(w, Etcd35, Etcd35, Etcd36, Theseus))
	if w.Chance(0.2) { // after the backup, so that a restore turns it off
		w.EnableAuth()
	}
	s.tasks, s.left = slices.Clone(tasks), 3
	script := s.script()
	script.Next = s.next
	return script
}

// newSequence builds a cluster to which every task applies. It has a backup.
func newSequence(w *World, size int, p Program) *sequence {
	s := &sequence{w: w, disaster: &disaster{w: w}}
	w.Bootstrap(size, p)
	if !w.URLsVary {
		w.planMigration(p, Theseus)
	}
	if w.PeerTLS {
		s.tls = certify(w, false, func(*certified) {})
	}
	w.TakeBackup()
	return s
}

func (s *sequence) script() Script {
	return Script{
		NoFaults: true, Faults: slices.Concat(CommonFaults, driftFaults),
		Announced: s.announced, MayLose: s.disaster.mayLose, MayStayDown: s.mayStayDown, Follow: s.follow,
	}
}

// next returns the next command line, often with a fault before it and during it.
func (s *sequence) next() string {
	w := s.w
	for len(s.queue) == 0 {
		if s.left == 0 || len(s.tasks) == 0 || !s.whole() {
			return ""
		}
		i := w.rand.IntN(len(s.tasks))
		if s.queue = s.tasks[i](s); s.queue != nil {
			s.left--
		}
		s.tasks = slices.Delete(s.tasks, i, i+1)
	}
	line := s.queue[0]
	s.queue = s.queue[1:]
	others := without(w.Hosts, func(h *Host) bool { return !w.isMember(h) || strings.HasSuffix(line, " "+h.Name) })
	if len(others) > 0 && w.Chance(0.6) {
		w.Inject(Point{Kind: BetweenRuns}, Pick(w, driftFaults...), Pick(w, others...))
	}
	w.faults.left, w.faults.rate = Pick(w, 0, 0, 1), 0.05
	return line
}

// whole reports whether every member follows one leader. It retires the hosts of removed members, and
// sometimes leaves them in the inventory.
func (s *sequence) whole() bool {
	w, leader := s.w, s.w.Leader()
	if leader == nil || w.damaged() || len(w.peers(leader)) != len(leader.State().Members) {
		return false
	}
	for _, h := range without(w.Hosts, w.isMember) {
		h.Stop()
		if h.Enabled, h.Unlisted = false, true; w.Chance(0.3) {
			w.Inject(Point{Kind: BetweenRuns}, listRetired, h)
		}
	}
	return true
}

var listRetired = Fault{Name: "use an inventory that still has", OnHost: func(h *Host) func() {
	h.Unlisted = false
	return func() { h.Unlisted = !h.w.isMember(h) }
}}

func (s *sequence) members() []*Host {
	return without(s.w.Hosts, func(h *Host) bool { return !s.w.isMember(h) })
}

func (s *sequence) restart() []string { return []string{"cluster restart"} }

func (s *sequence) set() []string { return []string{"cluster restart --set snapshot-count=5000"} }

func (s *sequence) stopAndStart() []string { return []string{"cluster stop", "cluster start"} }

func (s *sequence) add() []string {
	w, like := s.w, s.members()[0].Program
	release := programs[slices.IndexFunc(programs, like.is)]
	h := w.AddHost(fmt.Sprintf("m%d", len(w.Hosts)+1), release)
	h.SetFlag("initial-cluster-state", "existing")
	if h.listenEverywhere(); s.tls != nil {
		s.tls.install(h)
	}
	return []string{"cluster add " + h.Name}
}

func (s *sequence) remove() []string { return s.onOneOfThree("cluster remove ") }

func (s *sequence) replace() []string { return s.onOneOfThree("cluster replace ") }

func (s *sequence) onOneOfThree(command string) []string {
	if len(s.members()) < 3 {
		return nil
	}
	return []string{command + Pick(s.w, s.members()...).Name}
}

func (s *sequence) upgrade() []string {
	if s.w.migration.from == Theseus || len(s.members()) == 2 { // an upgrade refuses two voters
		return nil
	}
	return []string{"upgrade apply --yes", Pick(s.w, "upgrade finish", "upgrade rollback --yes")}
}

func (s *sequence) restore() []string {
	if s.w.Chance(0.5) { // otherwise the backup is older than the earlier tasks
		s.w.TakeBackup()
	}
	return []string{s.w.rewind()}
}

func (s *sequence) recover() []string {
	members := s.members()
	if len(members) < 2 {
		return nil
	}
	lose(members[1:]...)
	return []string{"cluster recover"}
}

func (s *sequence) renew() []string { return s.withTLS("cluster tls renew") }

func (s *sequence) rotate() []string { return s.withTLS("cluster tls rotate-ca peer") }

func (s *sequence) withTLS(line string) []string {
	if s.tls == nil {
		return nil
	}
	return []string{line}
}

func (s *sequence) announced(p *Process, q Quorum) bool {
	if p.Args[0] == "upgrade" {
		return q.Servers[0].State().Voters() <= 2
	}
	return warnedOfOutage(p, q)
}

func (s *sequence) mayStayDown(h *Host) bool {
	switch h.stopped.process.Args[1] {
	case "stop":
		return downAfterStop(h)
	case "recover", "restore", "reset-password":
		return s.disaster.mayStayDown(h)
	}
	return undoFailed(h)
}

// allowAuthOff is the consent that the restore of a backup from before authentication needs.
const allowAuthOff = "--allow-auth-off"

// wantsAuthOff reports whether p restores such a backup, or works on a cluster to which one was restored.
func (s *sequence) wantsAuthOff(p *Process) bool {
	if p.Args[1] == "restore" {
		return !s.w.Archive.Last.State.Auth
	}
	return slices.ContainsFunc(p.Operator.History, func(earlier *Process) bool { return slices.Contains(earlier.Args, allowAuthOff) })
}

func (s *sequence) follow(p *Process, advice string, lines [][]string) [][]string {
	switch {
	case p.Args[0] == "upgrade":
		return s.w.migration.follow(p, advice, lines)
	case strings.HasSuffix(advice, allowAuthOff) && s.wantsAuthOff(p):
		return [][]string{append(slices.Clone(p.Args), allowAuthOff)}
	case slices.Contains([]string{"recover", "restore", "reset-password"}, p.Args[1]):
		return s.disaster.follow(p, advice, lines)
	}
	return lines
}

// nextGoal repairs the faults, lets the cluster recover, and asks the script for another command line.
func (o *Operator) nextGoal() (line string) {
	w := o.w
	w.locked(w.repair)
	time.Sleep(recoveryTime)
	w.locked(func() {
		if w.checkUp("before the next command", func(*Host) bool { return true }); !w.over {
			line = w.script.Next()
			w.settle()
		}
	})
	time.Sleep(time.Millisecond) // a command could have seen only what came before it
	return line
}
