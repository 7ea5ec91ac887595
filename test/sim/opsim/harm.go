package opsim

import (
	"slices"
	"strings"

	"theseus/internal/base/lists"
)

// This file compares what the literal operator gives up with what the best way would have kept. That way is known
// from the model: end each temporary trouble, replace what is lost, and rebuild only if a majority is lost.

// checkHarmless fails for an advised command that gives up too much, even if its own checks would then refuse.
// The advice of p is not to blame for a recovery that the operator has chosen already.
func (l *literal) checkHarmless(p *Process, args []string) {
	for _, name := range (&Process{Args: args}).flagValues("--gone") {
		if !l.isDead(l.w.hostCalled(name)) {
			l.w.Failf(HarmfulAdvice, "--gone %s is advised, although its host can come back", name)
		}
	}
	chosen := verb(p.Args) == "cluster recover" || verb(p.Args) == "cluster reset-password"
	if chosen && verb(args) == verb(p.Args) && !slices.Contains(args, "--from") {
		return
	}
	if why := l.needless(args); why != "" {
		l.w.Failf(HarmfulAdvice, "%s is advised, although %s", strings.Join(words(args), " "), why)
	}
}

// needless returns why a command gives up more than it has to, or "".
func (l *literal) needless(args []string) string {
	line := &Process{Args: args}
	if line.hasFlag("--force") || line.hasFlag("--without-quorum") {
		return "no check has to be skipped"
	}
	if slices.Equal(words(args), words(l.goal)) {
		return ""
	}
	switch verb(args) {
	case "cluster recover": // it also installs certificates, which nothing else does without a quorum
		supplies := l.w.Leader() == nil && slices.ContainsFunc(l.w.Hosts, (*Host).lacksCertificates)
		return unless(l.beyondRepair || supplies, "a majority has its data")
	case "cluster restore":
		return unless(l.beyondRepair, "a majority has its data")
	case "cluster replace", "cluster remove":
		h := l.w.hostCalled(args[2])
		return unless(h == nil || !h.soundVoter() || l.startedEmpty(h), "that member has lost nothing")
	case "cluster stop", "cluster destroy", "cluster reset-password", "cluster tls rotate-ca":
		return "no trouble calls for it"
	}
	return ""
}

// soundVoter reports whether h has all that a voter needs, once its temporary troubles have ended.
func (h *Host) soundVoter() bool {
	return h.w.isMember(h) && h.Data().Last.State.votes(h.Data().MemberID) && !h.lacksCertificates() && !h.isCorrupt()
}

// majorityLost reports whether too few voters have their data to form a quorum.
func (w *World) majorityLost() bool {
	var newest *Entry
	members := lists.Filter(w.Hosts, w.isMember)
	for _, h := range members {
		if newest == nil || h.Data().Last.Contains(newest) {
			newest = h.Data().Last
		}
	}
	voters := lists.Filter(members, func(h *Host) bool { return newest.State.votes(h.Data().MemberID) })
	return newest == nil || len(voters) <= newest.State.Voters()/2
}

// lostEverywhere reports whether neither the archive nor a disk has a write. Data that was set aside counts.
func (w *World) lostEverywhere(e *Entry) bool {
	for _, h := range w.Hosts {
		for _, d := range h.Dirs {
			if d.Last.Contains(e) {
				return false
			}
		}
	}
	return w.Archive == nil || !w.Archive.Last.Contains(e)
}

// checkHealthy compares a healthy top with the model, and requires the voters that could have been kept.
// The errand was to add some to those that the cluster began with.
func (l *literal) checkHealthy(voters, added int) {
	w := l.w
	leader := w.Leader()
	if leader == nil {
		w.Failf(FalseSuccess, "top finds no problem, but there is no leader")
		return
	}
	serving := lists.Filter(w.peers(leader), func(s *Server) bool { return s.Host.responds() })
	if len(serving) < len(leader.State().Members) {
		w.Failf(FalseSuccess, "top finds no problem, but only %d members serve", len(serving))
	}
	if !l.beyondRepair || added < 0 {
		voters += added
	}
	if len(l.spare) == 0 || l.beyondRepair {
		voters -= len(lists.Filter(w.Hosts, l.isDead))
	}
	if left := leader.State().Voters(); left < voters {
		w.Failf(HarmfulAdvice, "%d voters are left, and %d could have been", left, voters)
	}
}
