package opsim

import (
	"slices"
	"strings"
	"time"
)

// Rule names what a run has violated.
type Rule string

// The rules.
const (
	LostWrite    Rule = "lost write"
	TwoQuorums   Rule = "two quorums"
	QuorumTaken  Rule = "quorum taken away"
	LeftDown     Rule = "member left down"
	BadAdvice    Rule = "bad advice"
	NoProgress   Rule = "no progress"
	FalseSuccess Rule = "false success"
	Unreported   Rule = "unreported failure"
	Endless      Rule = "endless command"
	WrongResult  Rule = "wrong result" // by a scenario's own check
	Leftover     Rule = "leftover in Kubernetes"
	Unmodelled   Rule = "not modelled"

	DeadEnd        Rule = "advice that does not help"
	CircularAdvice Rule = "circular advice"
	HarmfulAdvice  Rule = "harmful advice"
	LongWay        Rule = "too many commands"

	RanAcrossRestore Rule = "control plane ran across a restore"
)

// Violation is why a run has failed.
type Violation struct {
	Rule Rule
	Text string
}

func (v *Violation) Error() string { return string(v.Rule) + ": " + v.Text }

// blame is the step in which a command has acted.
type blame struct {
	process *Process
	began   time.Time // the command could have seen whatever was so before
}

// couldSee reports whether the last fault on h came before the step.
func (b *blame) couldSee(h *Host) bool { return !h.DisturbedAt.After(b.began) }

// Quorum is a set of connected members that has a leader, or is about to elect one.
type Quorum struct {
	Lineage int
	Stray   bool
	Servers []*Server
	Since   time.Time
}

// Quorums returns the quorums that exist now.
func (w *World) Quorums() []Quorum { return w.quorums }

func findQuorum(all []Quorum, lineage int) int {
	return slices.IndexFunc(all, func(q Quorum) bool { return q.Lineage == lineage })
}

// noteQuorums updates w.quorums, and checks each new one.
func (w *World) noteQuorums() {
	before := w.quorums
	w.quorums = nil
	for _, s := range w.servers() {
		state := s.State()
		if findQuorum(w.quorums, state.Lineage) >= 0 || (!s.leads() && !w.electable(s, nil)) {
			continue
		}
		q := Quorum{Lineage: state.Lineage, Stray: state.Stray, Servers: w.peers(s), Since: time.Now()}
		if i := findQuorum(before, q.Lineage); i >= 0 {
			q.Since = before[i].Since
		}
		w.quorums = append(w.quorums, q)
	}
	for _, q := range w.quorums {
		if findQuorum(before, q.Lineage) < 0 {
			w.checkSecondQuorum(q)
			w.served, w.strayServed = append(w.served, q.Lineage), w.strayServed || q.Stray
		}
	}
}

// checkSecondQuorum blames the command that has just completed q, if it could have seen another quorum.
func (w *World) checkSecondQuorum(q Quorum) {
	last := slices.MaxFunc(q.Servers, func(a, b *Server) int { return a.listeningAt.Compare(b.listeningAt) })
	step := last.started
	if step == nil || !last.listeningAt.Equal(time.Now()) || !step.couldSee(last.Host) || last.Data == last.Host.hiddenFork {
		return
	}
	for _, other := range w.quorums {
		if other.Lineage == q.Lineage || other.Stray || !other.Since.Before(step.began) {
			continue
		}
		// Members that were declared gone have come back, while a command had their successor stopped. It
		// must start what it has stopped, and two quorums would exist without it too.
		successor := !q.Stray || step.process.declaredGone(other)
		if other.Lineage < q.Lineage && successor && slices.Contains(w.served, q.Lineage) {
			continue
		}
		for _, s := range other.Servers {
			if h := s.Host; !h.Unlisted && (!h.ClientBlocked || !h.SSHBlocked) && step.couldSee(h) {
				w.Failf(TwoQuorums, "%s started %s, although %s is in another quorum", step.process, last.Host.Name, h.Name)
			}
		}
	}
}

// declaredGone reports whether the command line of p names every member of q with --gone.
func (p *Process) declaredGone(q Quorum) bool {
	line := strings.Join(p.Args, " ") + " "
	return !slices.ContainsFunc(q.Servers, func(s *Server) bool {
		return !strings.Contains(line, "--gone "+s.Host.Name+" ")
	})
}

// checkQuorumsKept blames p for each quorum that its act has ended.
func (w *World) checkQuorumsKept(before []Quorum, p *Process, act string) {
	if w.disturbedAt.After(p.stepBegan) {
		return
	}
	for _, q := range before {
		gone := findQuorum(w.quorums, q.Lineage) < 0
		if gone && !q.Stray && !q.Since.After(p.stepBegan) && !w.script.announced(p, q) {
			w.Failf(QuorumTaken, "%s: %s", p, act)
		}
	}
}

// checkUp fails for a member that a command has stopped, if blamed says so.
func (w *World) checkUp(when string, blamed func(*Host) bool) {
	for _, h := range w.Hosts {
		if h.stopped == nil || h.Server != nil || !w.isMember(h) || !blamed(h) {
			continue
		}
		if !w.mayStayDown(h) {
			w.Failf(LeftDown, "%s stopped %s, which is still down %s", h.stopped.process, h.Name, when)
		}
	}
}

func (w *World) mayStayDown(h *Host) bool {
	return w.script.MayStayDown != nil && w.script.MayStayDown(h)
}

// isMember reports whether a host has the data of a member that has run, and has not been removed.
func (w *World) isMember(h *Host) bool {
	d := h.Data()
	return d != nil && d.Last != nil && !slices.ContainsFunc(w.Hosts, func(other *Host) bool {
		o := other.Data()
		return o != nil && o.Last != nil && slices.Contains(o.Last.State.Removed, d.MemberID)
	})
}

// checkWrites looks for each acknowledged write in the clusters that serve. If none does, it is enough
// that the write is on a disk, or was on one that a fault has wiped.
func (w *World) checkWrites() {
	if w.rewound {
		return
	}
	var logs []*Entry
	for _, s := range w.servers() {
		if s.leads() && !s.State().Stray {
			logs = append(logs, s.Data.Last)
		}
	}
	if logs == nil {
		logs = slices.Clone(w.destroyed)
		for _, h := range w.Hosts {
			for _, d := range h.Dirs {
				logs = append(logs, d.Last)
			}
		}
	}
	for _, e := range w.acknowledged {
		for ; e != nil && !slices.ContainsFunc(logs, func(log *Entry) bool { return log.Contains(e) }); e = e.Prev {
			if e.Client && (w.script.MayLose == nil || !w.script.MayLose(e)) {
				w.Failf(LostWrite, "revision %d, acknowledged at %.3f", e.Revision, e.At.Sub(w.began).Seconds())
				return
			}
		}
	}
}
