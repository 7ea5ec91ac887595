package opsim

import (
	"fmt"
	"slices"
	"strconv"
)

// sites is a cluster with its voters at the main site, and standbys at another.
type sites struct {
	w              *World
	main, standbys []*Host
	limit          string // every member's --max-learners
}

// twoSites changes a cluster that has standbys, or recovers it after the loss of its main site.
func twoSites(w *World) Script {
	s := &sites{w: w, limit: "4"}
	return Pick(w, s.addStandby, s.addStandby, s.replaceVoter, s.replaceVoter, s.replaceStandby, s.restart, s.upgrade,
		s.loseMainSite, s.loseMainSite, s.loseMainSite, s.loseQuorum)()
}

func (s *sites) build(standbys int, p Program) {
	w := s.w
	w.Bootstrap(Pick(w, 3, 3, 3, 3, 5), p)
	s.main = slices.Clone(w.Hosts)
	for i := range standbys {
		h := w.AddLearner(fmt.Sprintf("s%d", i+1), p)
		h.Standby, s.standbys = true, append(s.standbys, h)
	}
	s.setFlag("max-learners", s.limit)
	if w.Chance(0.15) {
		w.EnableAuth()
	}
	w.Write()
}

// setFlag gives all members a flag, as if they had been started with it.
func (s *sites) setFlag(name, value string) {
	for _, h := range s.w.Hosts {
		h.SetFlag(name, value)
		h.Server.Args = h.Args
	}
}

func (s *sites) program() Program { return Pick(s.w, Theseus, Theseus, Etcd36) }

func (s *sites) addStandby() Script {
	w := s.w
	s.build(Pick(w, 0, 0, 1, 2), s.program())
	h := w.AddHost("new", s.main[0].Program)
	h.SetFlag("max-learners", s.limit)
	h.Standby, s.standbys = true, append(s.standbys, h)
	if w.Chance(0.1) { // one member would leave no room to replace a voter
		Pick(w, w.Hosts...).SetFlag("max-learners", strconv.Itoa(len(s.standbys)))
		return refusedAtOnce(w, "cluster add new --standby")
	}
	sometimesMigrated(w)
	return s.keepingStandbys(membershipScript(w, "cluster add new --standby", func(state *State) bool {
		return learns(state, h)
	}))
}

// replaceVoter must succeed without faults, even if the other site is down.
func (s *sites) replaceVoter() Script {
	w := s.w
	s.build(Pick(w, 1, 2, 3), s.program())
	old := Pick(w, s.main...)
	oldID := old.Data().MemberID
	if w.Chance(0.3) {
		s.powerOffStandbys()
	}
	if w.Chance(0.5) {
		old.Stop()
		old.Wipe()
	}
	replaced := func(state *State) bool {
		_, stays := state.Member(oldID)
		return !stays && votes(state, old)
	}
	line := "cluster replace " + old.Name
	if w.Chance(0.8) {
		return s.keepingStandbys(membershipScript(w, line, replaced))
	}
	return s.keepingStandbys(Script{Commands: []string{line}, NoFaults: true, Check: func(*Process) {
		if first := w.operators[0].History[0]; first.Code != 0 || !replaced(w.Leader().State()) {
			w.Failf(WrongResult, "the standbys have blocked %s", first)
		}
	}})
}

func (s *sites) powerOffStandbys() {
	for _, h := range s.standbys {
		s.w.Inject(Point{Kind: BetweenRuns}, PowerOff, h)
	}
}

func (s *sites) replaceStandby() Script {
	w := s.w
	s.build(Pick(w, 1, 2, 3), s.program())
	h := Pick(w, s.standbys...)
	oldID := h.Data().MemberID
	if w.Chance(0.5) {
		h.Stop()
		h.Wipe()
	}
	return s.keepingStandbys(membershipScript(w, "cluster replace "+h.Name, func(state *State) bool {
		_, stays := state.Member(oldID)
		return !stays && learns(state, h)
	}))
}

func (s *sites) restart() Script {
	w := s.w
	s.build(Pick(w, 1, 2), s.program())
	if w.Chance(0.3) {
		s.powerOffStandbys()
	}
	return s.keepingStandbys(Script{
		Commands: []string{"cluster restart"}, Rival: "cluster restart s1",
		Instead: []string{"cluster abandon"}, MayStayDown: undoFailed,
	})
}

func (s *sites) upgrade() Script {
	w := s.w
	s.build(Pick(w, 1, 2), Etcd36)
	return s.keepingStandbys(w.planMigration(Etcd36, Theseus).script("upgrade apply", "upgrade finish"))
}

// loseMainSite recovers from standbys that may lag. The main site may come back at any time.
func (s *sites) loseMainSite() Script {
	w := s.w
	s.build(Pick(w, 1, 2, 3, 3), s.program())
	for _, h := range s.standbys {
		if w.Chance(0.4) {
			h.Stop()
			w.settle()
			w.Write()
		}
	}
	d := &disaster{w: w, gone: s.main}
	for _, h := range s.main {
		h.PowerOff()
	}
	script := d.script("cluster recover" + d.flags())
	if w.Chance(0.15) {
		script.NoFaults, script.Check, w.faults.triggers = true, s.checkTakenOver, nil
	}
	return script
}

// checkTakenOver requires an undisturbed recovery to make the standbys the cluster.
func (s *sites) checkTakenOver(last *Process) {
	w := s.w
	leader := w.Leader()
	for _, h := range s.standbys {
		if last.Code != 0 || leader == nil || !votes(leader.State(), h) {
			w.Failf(WrongResult, "%s has not made %s a voter", last, h.Name)
		}
	}
}

// loseQuorum recovers a cluster whose main site is still there.
func (s *sites) loseQuorum() Script {
	w := s.w
	s.build(Pick(w, 1, 2, 3), s.program())
	for _, h := range s.main[Pick(w, 0, 1):] {
		h.Stop()
		h.Enabled = false
		h.Wipe()
	}
	return s.keepingStandbys((&disaster{w: w}).script("cluster recover"))
}

// keepingStandbys adds the check that no standby has a vote.
func (s *sites) keepingStandbys(script Script) Script {
	check := script.Check
	script.Check = func(last *Process) {
		if check != nil {
			check(last)
		}
		for _, server := range s.w.servers() {
			for _, m := range server.State().Members {
				isStandby := slices.ContainsFunc(s.standbys, func(h *Host) bool { return h.PeerURL() == m.PeerURL })
				if isStandby && !m.Learner && !server.State().Stray && len(server.State().Members) > 1 {
					s.w.Failf(WrongResult, "the standby at %s has become a voter", m.PeerURL)
				}
			}
		}
	}
	return script
}

// learns reports whether h has the data of a learner.
func learns(state *State, h *Host) bool {
	for _, d := range h.Dirs {
		if m, ok := state.Member(d.MemberID); ok && m.Learner {
			return true
		}
	}
	return false
}

// maxLearners is the member's --max-learners.
func (s *Server) maxLearners() int {
	n, _ := strconv.Atoi(flagIn(s.Args, "max-learners")) // 0 if it is not set
	return max(n, 1)
}
