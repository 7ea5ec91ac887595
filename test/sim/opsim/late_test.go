package opsim

import (
	"slices"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/short"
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
		{add, "check", changeFlag("name", "other"), m4},
		{remove, "-remove", rejoin, m2},
		{remove, "-remove", denyData, m2},
		{commandCase{line: "cluster restart m2 --set log-level=warn"}, "m2-stop", PowerOff, m2},
		{restart, "", renameMember, m2},
		{enable, "m2-certificates", changeFlag("listen-client-urls", "http://m2"+domain+":2379,unix:///m2"), m2},
		{enable, "m2-add-url", dropSecureURL, m2},
		{closePlain, "-verify", AddClient, all},
		{rotate, "m1-issue", putFirstFileBack("peer-trusted-ca-file"), m2},
		{rotate, "m1-drop", putFirstFileBack("peer-cert-file"), m2},
		{rollback, "m2-ready", BlockClient, all},
		{add, "", denyData, m4},
		{commandCase{line: add.line, prepare: addLeftover}, "check", renameMember, m4},
		{enable, "-drop-url", changeFlag("peer-cert-file", ""), all},
		{commandCase{line: "cluster tls rotate-ca client"}, "m1-trust", protectCertificates, m2},
		{commandCase{line: "upgrade apply --no-hold --yes", prepare: aimAtEtcd36}, "-gate", writeV2Key, all},
	} {
		t.Run(c.command.line+"/"+c.fault.Name, c.run)
	}
}

func (c lateFault) run(t *testing.T) {
	var hit *Process
	r := run(t, c.command.scenario(t.Name(), func(w *World) {
		c.arm(w, func(at Point) { hit = at.Process })
	}), 1)
	if r.Violation != nil || hit == nil || hit.Code == 0 {
		t.Errorf("want a command that stops for the fault in:\n%s", r.Report())
	}
}

// arm schedules the fault. ended is called when the process that has met it ends.
func (c lateFault) arm(w *World, ended func(Point)) {
	inject := func(at Point) {
		for _, name := range c.hosts {
			w.Inject(at, c.fault, w.Host(name))
		}
		w.At(BetweenRuns, "", ended)
	}
	switch c.step {
	case beforePlan:
		inject(Point{Kind: BetweenRuns})
	case afterPlan:
		w.At(AtRecord, afterPlan, inject)
	default:
		w.At(BetweenSteps, c.step, inject)
	}
}

func changeFlag(name, value string) Fault {
	return Fault{Name: "change --" + name + " of", OnHost: func(h *Host) func() {
		old := h.Flag(name)
		h.SetFlag(name, value)
		return func() {
			if h.Flag(name) == value { // otherwise a new plan has built on the edit
				h.SetFlag(name, old)
			}
		}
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

var (
	denyData   = Fault{Name: "deny access to the data of", OnHost: func(h *Host) func() { return set(&h.DataDenied) }}
	writeV2Key = Fault{Name: "write a v2 key on", OnHost: func(h *Host) func() { return set(&h.V2Key) }}

	protectCertificates = Fault{Name: "make the operator's certificates read-only", OnProcess: func(p *Process) func() {
		return set(&p.Operator.CertificatesReadOnly)
	}}
)

// addLeftover adds m4 with a learner that has never started.
func addLeftover(s *sequence) {
	s.add()
	rejoin.OnHost(s.w.Host("m4"))
}

// aimAtEtcd36 plans an upgrade to a release without v2, from the patch release that it requires.
func aimAtEtcd36(s *sequence) {
	for _, h := range s.w.Hosts {
		h.overwrite(Etcd35.Image, Program{Version: version.V(3, 5, 26)})
		h.Server.Program = h.Program
	}
	s.w.planMigration(s.w.Hosts[0].Program, Etcd36)
}

// refusedBy requires that a rule or a precondition refuses in a run without random faults.
func refusedBy(t *testing.T, what string, setup func(*World) Script) {
	t.Helper()
	r := run(t, Scenario{t.Name(), func(w *World) Script {
		s := setup(w)
		s.NoFaults = true
		return s
	}}, 1)
	if r.Violation != nil || !r.World.Verdicts[Verdict{What: what}] {
		t.Errorf("want a refusal by %q in:\n%s", what, r.Report())
	}
}

// blockClientsOnTheWayBack hides all members once a rollback has been planned.
func (w *World) blockClientsOnTheWayBack() {
	w.At(AtRecord, "back ", func(Point) { (&disaster{w: w}).blockClients() })
}

func TestDowngradeNeedsAQuorum(t *testing.T) {
	refusedBy(t, "the members can lower the cluster version", func(w *World) Script {
		w.blockClientsOnTheWayBack()
		return newMigration(w, 3, Etcd35, Theseus).script("upgrade apply", "upgrade finish", "upgrade rollback")
	})
}

func TestRollbackKeepsThePinUnlessItSeesEtcd(t *testing.T) {
	refusedBy(t, "an etcd member keeps the cluster version down", func(w *World) Script {
		s := newMigration(w, 3, Etcd35, Theseus).script("upgrade apply")
		s.AfterKill = "upgrade rollback"
		w.injectAt(BetweenSteps, "-gate", KillCommand, "")
		w.blockClientsOnTheWayBack()
		return s
	})
}

func TestReplaceKeepsARunningMemberThatIsAheadOfTheLeader(t *testing.T) {
	refusedBy(t, "no member has more data than the leader", func(w *World) Script {
		w.Bootstrap(3, Theseus)
		for range 100 {
			w.Write()
		}
		h := w.Host("m1")
		s := besideEmptyMajority(w, h, "cluster replace m1")
		h.wanted, h.Server = true, &Server{Host: h, Program: h.Program, Args: h.Args}
		h.Server.boot()
		return s
	})
}

func TestStartRefusesAProcessThatIsDefinedWithoutTLS(t *testing.T) {
	refusedBy(t, "the definition has the cluster's peer TLS", func(w *World) Script {
		w.PeerTLS = true
		w.Bootstrap(3, Theseus)
		h := w.Host("m2")
		h.Stop()
		h.BareProcess = true
		for _, flag := range []string{"listen-peer-urls", "initial-advertise-peer-urls"} {
			w.Inject(Point{}, changeFlag(flag, "http://m2"+domain+":2380"), h)
		}
		return Script{Commands: []string{"cluster start"}}
	})
}

func TestAbandonKeepsAMemberThatStartsWhileItAsks(t *testing.T) {
	refusedBy(t, "no member has data", func(w *World) Script {
		line := bareHosts(w, "m1")
		w.injectAt(BetweenSteps, "2-install", KillCommand, "")
		var startOnceShown func(Point)
		startOnceShown = func(at Point) {
			if at.Process.Args[1] != "abandon" || at.Process.Output() == "" {
				w.At(AtCall, "", startOnceShown)
				return
			}
			_ = w.Host("m1").Start() // as after a reboot; nothing is broken
			w.Host("m1").Server.boot()
		}
		w.At(AtCall, "", startOnceShown)
		return Script{Commands: []string{line}, AfterKill: "cluster abandon"}
	})
}

func TestAbandonRevertsNoDataThatItCannotExamine(t *testing.T) {
	refusedBy(t, "the new cluster has no write", func(w *World) Script {
		s := newSequence(w, 3, Etcd35).script()
		s.Commands, s.Next, s.AfterKill = []string{"cluster restore"}, nil, "cluster abandon"
		w.injectAt(BetweenSteps, "m3-activate", KillCommand, "")
		var denyOnceShown func(Point)
		denyOnceShown = func(at Point) {
			if at.Process.Args[1] != "abandon" || at.Process.Output() == "" {
				w.At(AtCall, "", denyOnceShown)
				return
			}
			for _, h := range w.Hosts {
				w.Inject(at, denyData, h)
			}
		}
		w.At(AtCall, "", denyOnceShown)
		return s
	})
}
