package opsim

// This file has the scenario in which an upgrade by hand has left a cluster in any state.

import (
	"context"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
)

// latest are the newest patch releases, between which no floor stands.
var latest = []Program{
	Etcd34,
	{Image: "etcd:v3.5.35", Version: version.V(3, 5, 35)},
	{Image: "etcd:v3.6.16", Version: version.V(3, 6, 16)},
	{Image: "etcd:v3.7.3", Version: version.V(3, 7, 3)},
}

// missingProgram is on no host.
var missingProgram = Program{Image: "etcd:mistyped"}

// limitedFlags are flags that only some minor versions of etcd accept.
var limitedFlags = []struct {
	arg         string
	first, last int
}{
	{"--enable-v2=false", 4, 5},
	{"--experimental-initial-corrupt-check=true", 4, 6},
	{"--feature-gates=InitialCorruptCheck=true", 6, 7},
}

// lacks reports whether a release of etcd rejects one of limitedFlags.
func (p Program) lacks(arg string) bool {
	for _, f := range limitedFlags {
		if f.arg == arg && p.Theseus == "" {
			return p.Version.Minor < f.first || f.last < p.Version.Minor
		}
	}
	return false
}

// upgradeFromAnyState lets somebody restart members with any program and flags, and then asks for any release.
func upgradeFromAnyState(w *World) Script {
	at := w.rand.IntN(len(latest))
	w.Bootstrap(Pick(w, 1, 3, 3, 3, 3, 5), latest[at])
	aim := latest[min(at+Pick(w, 1, 1, 1, 2), len(latest)-1)]
	restarts := w.rand.IntN(2*len(w.Hosts) + 1)
	w.faults.left, w.faults.rate = Pick(w, 0, 0, 1, 2, 3), Pick(w, 0.02, 0.05, 0.1) // they meet only the commands
	return w.afterUpgradeByHand(Pick(w, latest...), restarts, func(int) { Pick(w, w.Hosts...).mishandle(aim) })
}

// afterUpgradeByHand returns the script in which one command takes the cluster to a target, after some restarts by hand.
func (w *World) afterUpgradeByHand(target Program, restarts int, restart func(n int)) Script {
	m := w.planMigration(w.Hosts[0].Program, target)
	hops := lists.Map(without(latest, m.to.is), func(p Program) string { return "{image: " + p.Image + "}" })
	w.Inventory += "hops: [" + strings.Join(hops, ", ") + "]\n"
	s := m.script()
	s.Rival, s.NoFaults = "", true
	s.Faults = []Fault{KillCommand, KillCommand, CtrlC, BlockSSH, FillJournal}
	s.MayRefuse = func([]string) bool { return m.needsChoice() }
	s.Work = func(o *Operator) {
		for n := range restarts {
			w.locked(func() {
				restart(n)
				w.settle()
			})
			time.Sleep(recoveryTime / 4)
			w.locked(w.Write)
		}
		time.Sleep(recoveryTime)
		o.pursue(complete(strings.Fields("upgrade apply --yes")))
	}
	s.Check = func(last *Process) {
		if m.check(last); last.Code == 0 && len(w.servers()) < len(w.Hosts) {
			w.Failf(FalseSuccess, "%s has succeeded, but a member is down", last)
		}
	}
	return s
}

// needsChoice reports whether a serving cluster reaches the target only through Theseus or with an outage. That is so
// for a target below 3.5, once the version has risen or a member has skipped one, and beside a member that has
// skipped two.
func (m migration) needsChoice() bool {
	leader := m.w.Leader()
	if leader == nil {
		return false
	}
	at := leader.State().Version
	runs := func(least version.Version) bool {
		return slices.ContainsFunc(m.w.servers(), func(s *Server) bool { return s.Program.Version.AtLeast(least) })
	}
	if m.to.Version.Less(version.V3_5) && (m.to.Version.Less(at) || runs(version.V3_6)) {
		return true
	}
	return at.Less(version.V3_5) && runs(version.V3_7)
}

// mishandle is one step of an upgrade by hand, which may leave the member down.
func (h *Host) mishandle(aim Program) {
	w := h.w
	h.Stop()
	h.Program = Pick(w, aim, aim, aim, aim, aim, aim, Pick(w, latest...), Pick(w, latest...), missingProgram)
	if w.Chance(0.25) {
		name, value, _ := strings.Cut(Pick(w, limitedFlags...).arg[len("--"):], "=")
		h.SetFlag(name, value)
	}
	w.Logf("by hand, %s gets %s and %v", h.Name, h.Program.Image, h.Args[min(7, len(h.Args)):])
	if w.Chance(0.85) {
		_ = h.Start() // it may well fail
	}
}

// Describe implements hostdata.Describer.
func (d *dataDir) Describe(ctx context.Context) (o facts.Offline, v2 facts.V2Disk, err error) {
	err = d.read(ctx, "describe", func() error {
		data := d.data()
		if data == nil || data.Last == nil || data.Wreck != nil {
			o.Damage = "its data cannot be opened"
			return nil
		}
		state := data.Last.State
		o = facts.Offline{ID: data.MemberID, ClusterID: data.ClusterID, Cluster: state.Version, Revision: data.Last.Revision}
		if state.Downgrade.Enabled {
			o.Lowering = state.Downgrade.Target
		}
		o.Log = facts.RaftLog{ID: data.MemberID, ClusterID: data.ClusterID, Last: facts.Position{Term: data.Last.Term, Index: data.Last.Index}}
		for _, m := range state.Members {
			if !m.Learner {
				o.Log.Voters = append(o.Log.Voters, m.ID)
			}
			o.Peers = append(o.Peers, facts.Peer{ID: m.ID, Name: m.Name, Peers: strings.Split(m.PeerURL, ","), Learner: m.Learner})
		}
		slices.SortFunc(o.Peers, func(a, b facts.Peer) int { return strings.Compare(a.Name, b.Name) })
		v2.Read = true
		return nil
	})
	return o, v2, err
}
