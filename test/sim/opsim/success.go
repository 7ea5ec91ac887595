package opsim

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file compares each exit 0 with the model. What a command owes follows from its command line, and
// applies to the cluster's real members, whatever the inventory lists.

// baseline is the cluster at the time when an operator has turned to a goal.
type baseline struct {
	at           time.Time
	state        *State // nil if it had no leader
	certificates map[*Host]*x509.Certificate
}

func (w *World) baseline() baseline {
	b := baseline{at: time.Now(), certificates: map[*Host]*x509.Certificate{}}
	if leader := w.Leader(); leader != nil {
		b.state = leader.State()
	}
	for _, s := range w.servers() {
		b.certificates[s.Host] = s.Presents("peer-cert-file")
	}
	return b
}

// promise returns how a host falls short of what the success of p means, or "".
type promise func(p *Process, h *Host) string

// promises are those about each member that a command line names, or about all if it names none.
var promises = map[string][]promise{
	"cluster restart":        {runs, restarted, hasSettings},
	"cluster stop":           {isDown},
	"cluster start":          {runsIfListed},
	"cluster add":            {runs, isListed},
	"cluster replace":        {runs, isListed, hasNewID},
	"cluster remove":         {isNotListed},
	"cluster recover":        {runs, isListed, hasNewID},
	"cluster restore":        {runs, isListed, hasNewID},
	"cluster reset-password": {runs, isListed},
	"cluster tls renew":      {hasNewCertificate},
	"upgrade apply":          {runsTarget},
	"upgrade finish":         {runsTarget},
	"upgrade rollback":       {runsOrigin},
}

// checkSuccess is called at the moment when p exits with 0.
func (p *Process) checkSuccess() {
	w := p.w
	rival := func(other *Process) bool { return other.Operator != p.Operator && other.Acted }
	if p.hasFlag("--dry-run") || p.Args[1] == "abandon" || slices.ContainsFunc(w.processes(), rival) {
		return
	}
	for _, h := range p.subjects() {
		if h.DisturbedAt.After(p.startedAt) || p.leavesOut(h) || w.damaged() {
			continue
		}
		for _, broken := range promises[verb(p.Args)] {
			if how := broken(p, h); how != "" {
				w.Failf(FalseSuccess, "%s has succeeded, but %s %s", p, h.Name, how)
				return
			}
		}
	}
	before, leader := p.Operator.before.state, w.Leader()
	if leader == nil || !p.Acted {
		return
	}
	if before != nil && before.Auth && !leader.State().Auth && !p.accepts.AuthOff {
		w.Failf(FalseSuccess, "%s has turned authentication off", p)
	}
	w.checkWrites()
}

// subjects returns the hosts that the command line of p is about.
func (p *Process) subjects() []*Host {
	names := slices.Concat(words(p.Args)[len(strings.Fields(verb(p.Args))):], p.flagValues("--member"))
	return without(p.w.Hosts, func(h *Host) bool {
		if len(names) > 0 { // after a move, two hosts have the name
			return h.Unlisted || !slices.Contains(names, h.Flag("name"))
		}
		return !p.w.isMember(h) || slices.Contains(p.flagValues("--gone"), h.Name)
	})
}

func unless(ok bool, format string, args ...any) string {
	if ok {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

func runs(_ *Process, h *Host) string { return unless(h.Server != nil, "is down") }

// runsIfListed excuses a member that the inventory lacks. A stopped cluster cannot name it to the plan, so the
// command only warns of it afterwards.
func runsIfListed(p *Process, h *Host) string { return unless(h.Unlisted, "%s", runs(p, h)) }

func isDown(_ *Process, h *Host) string { return unless(!h.Active(), "is not stopped") }

func restarted(p *Process, h *Host) string {
	return unless(p.hasFlag("--set") || !h.upSince(p.Operator.before.at), "was not restarted")
}

func hasSettings(p *Process, h *Host) string {
	for _, setting := range p.flagValues("--set") {
		if !slices.Contains(h.Server.Args, "--"+setting) || !slices.Contains(h.Args, "--"+setting) {
			return "lacks --" + setting
		}
	}
	return ""
}

func isListed(_ *Process, h *Host) string {
	s := h.Server
	listed := s.Data != nil && (votes(s.State(), h) || (h.Standby && learns(s.State(), h)))
	return unless(listed, "is not a full member")
}

func isNotListed(p *Process, h *Host) string {
	leader := p.w.Leader()
	listed := leader != nil && (votes(leader.State(), h) || learns(leader.State(), h))
	return unless(!listed, "is still a member")
}

func hasNewID(p *Process, h *Host) string {
	before := p.Operator.before.state
	return unless(before == nil || !before.votes(h.Server.Data.MemberID), "has its old ID")
}

func hasNewCertificate(p *Process, h *Host) string {
	return unless(!h.peerCertificate().Equal(p.Operator.before.certificates[h]), "has its old certificate")
}

func runsTarget(p *Process, h *Host) string { return runsRelease(h, p.w.migration.to) }

func runsOrigin(p *Process, h *Host) string { return runsRelease(h, p.w.migration.from) }

// runsRelease leaves a member that is down to World.checkUp.
func runsRelease(h *Host, want Program) string {
	if h.Server == nil {
		return ""
	}
	return unless(h.Server.Program.is(want), "runs %s", h.Server.Program.Version)
}
