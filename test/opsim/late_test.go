package opsim

import (
	"slices"
	"testing"

	"theseus/test/short"
)

// lateFault is a fault that comes at one point of a command, which random faults rarely hit.
type lateFault struct {
	command commandCase
	step    string // the end of the ID of the step that it follows; empty: it comes before the command
	fault   Fault
	hosts   []string
}

// TestLateFaults gives each of the rarer preconditions a reason to refuse. The command must stop, keep the
// invariants, and succeed after the repair.
func TestLateFaults(t *testing.T) {
	short.SkipSlow(t)
	var (
		add        = commandCase{line: "cluster add m4", prepare: addHost}
		remove     = commandCase{line: "cluster remove m2"}
		restart    = commandCase{line: "cluster restart"}
		enable     = commandCase{line: "cluster tls enable"}
		closePlain = commandCase{line: closePlainLine, after: enable.line}
		rotate     = commandCase{line: "cluster tls rotate-ca peer"}
		rollback   = commandCase{line: "upgrade rollback", after: "upgrade apply"}

		m2, m4, all = []string{"m2"}, []string{"m4"}, []string{"m1", "m2", "m3"}
	)
	for _, c := range []lateFault{
		{add, "m4-start", PowerOff, m2},
		{add, "add-learner", nameLearner, m4},
		{add, "", changeFlag("name", "other"), m4},
		{remove, "-remove", rejoin, m2},
		{restart, "", renameMember, m2},
		{enable, "m2-certificates", changeFlag("listen-client-urls", "http://0.0.0.0:2379"), m2},
		{enable, "m2-add-url", dropSecureURL, m2},
		{closePlain, "-verify", AddClient, all},
		{rotate, "m1-issue", putFirstFileBack("peer-trusted-ca-file"), m2},
		{rotate, "m1-drop", putFirstFileBack("peer-cert-file"), m2},
		{rollback, "m2-ready", BlockClient, all},
	} {
		t.Run(c.command.line+"/"+c.fault.Name, c.run)
	}
}

func (c lateFault) run(t *testing.T) {
	var hit *Process
	r := run(t, c.command.scenario(t.Name(), func(w *World) {
		inject := func(at Point) {
			for _, name := range c.hosts {
				w.Inject(at, c.fault, w.Host(name))
			}
			w.At(BetweenRuns, "", func(at Point) { hit = at.Process })
		}
		if c.step == "" {
			inject(Point{Kind: BetweenRuns})
		} else {
			w.At(BetweenSteps, c.step, inject)
		}
	}), 1)
	if r.Violation != nil || hit == nil || hit.Code == 0 {
		t.Errorf("want a command that stops for the fault in:\n%s", r.Report())
	}
}

func changeFlag(name, value string) Fault {
	return Fault{Name: "change --" + name + " of", OnHost: func(h *Host) func() {
		old := h.Flag(name)
		h.SetFlag(name, value)
		return func() { h.SetFlag(name, old) }
	}}
}

// putFirstFileBack is a deployment tool that still has the files from before a rotation.
func putFirstFileBack(flag string) Fault {
	return Fault{Name: "put the old --" + flag + " back on", OnHost: func(h *Host) func() {
		file := h.Flag(flag)
		now := h.TLSFiles[file]
		h.PutTLSFile(file, h.firstTLSFiles[file].Data)
		return func() {
			if slices.Equal(h.TLSFiles[file].Data, h.firstTLSFiles[file].Data) {
				h.PutTLSFile(file, now.Data)
			}
		}
	}}
}

// The faults of somebody who edits the member list by hand.
var (
	nameLearner   = editMember("start another machine as", func(m *Member) { m.Name = "m4" })
	renameMember  = editMember("give another name to", func(m *Member) { m.Name = "other" })
	dropSecureURL = editMember("drop the TLS peer URL of", func(m *Member) { m.PeerURL = "http://m2" + domain + ":2380" })

	rejoin = Fault{Name: "add a member at the address of", OnHost: func(h *Host) func() {
		h.w.Leader().Propose(func(s *State) { s.setMember(Member{ID: 7, PeerURL: h.PeerURL(), Learner: true}) })
		return func() {}
	}}
)

func editMember(name string, edit func(*Member)) Fault {
	return Fault{Name: name, OnHost: func(h *Host) func() {
		members := h.w.Leader().State().Members
		old := members[slices.IndexFunc(members, func(m Member) bool { return hostName(m.PeerURL) == h.Name })]
		edited := old
		edit(&edited)
		h.w.Leader().Propose(func(s *State) { s.setMember(edited) })
		return func() {
			if leader := h.w.Leader(); slices.Contains(leader.State().Members, edited) {
				leader.Propose(func(s *State) { s.setMember(old) })
			}
		}
	}}
}
