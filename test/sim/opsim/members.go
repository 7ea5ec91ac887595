package opsim

import (
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/cli/command"
)

// WriteIdentity puts a data directory with only the two IDs on the operator's machine.
func (p *Process) WriteIdentity(dir string, cluster, member uint64) error {
	return p.change(func() error {
		p.Operator.Copies[dir] = &Data{ClusterID: cluster, MemberID: member}
		return nil
	})
}

// replace replaces or moves a member that is healthy, dead, wiped or corrupt.
func replace(w *World) Script {
	old := subject(w)
	line, oldID := "cluster replace "+old.Name, old.Data().MemberID
	if w.Chance(0.05) {
		return withPeerTLS(w, line)
	}
	if len(w.Hosts) >= 3 && mix(w.seed)%12 == 0 {
		return besideEmptyMajority(w, old, line)
	}
	sometimesMigrated(w)
	sometimesDamaged(w, old)
	successor := old
	if w.Chance(0.25) {
		successor, old.Unlisted = w.AddHost("new", old.Program), true
		successor.SetFlag("name", old.Name)
	}
	return membershipScript(w, line, func(state *State) bool {
		_, stays := state.Member(oldID)
		return !stays && votes(state, successor)
	})
}

// besideEmptyMajority stops the only member that keeps its data. The others serve a history of their
// own under the old IDs, which is shorter or longer than the real one.
func besideEmptyMajority(w *World, survivor *Host, line string) Script {
	kept := survivor.Data().Last
	e := w.firstEntry(survivor.Flag("initial-cluster"))
	e.State.Stray, e.State.Version, e.State.Auth = true, kept.State.Version, kept.State.Auth
	e.State.Members = kept.State.Members
	for range Pick(w, 0, 40) {
		e = e.Next(9, nil).revise()
	}
	for _, h := range w.Hosts {
		h.Stop()
	}
	survivor.Enabled = false
	others := without(w.Hosts, func(h *Host) bool { return h == survivor })
	for _, h := range others {
		h.Data().Last, h.Data().Term = e, 9
		h.wanted, h.Server = true, &Server{Host: h, Program: h.Program, Args: h.Args}
		h.Server.boot()
		h.Server.listeningAt = time.Now().Add(-time.Hour)
	}
	w.connect()
	w.crown(others[0].Server)
	return Script{Commands: []string{line}, NoFaults: true, MayRefuse: always, Check: func(*Process) {
		p := w.operators[0].History[0]
		if p.Code != command.CodeBlocked || p.Acted || !strings.Contains(p.Output(), "recover --from "+survivor.Name) {
			w.Failf(WrongResult, "%s has not refused to give up the only copy of the data", p)
		}
	}}
}

// add adds a member, whose definition may have another member's WAL directory.
func add(w *World) Script {
	w.RandomCluster()
	neighbor := Pick(w, w.Hosts...)
	h := w.AddHost("new", Pick(w, neighbor.Program, neighbor.Program, Theseus, Etcd35))
	if w.Chance(0.05) {
		h.SharesWAL = neighbor
		return refusedAtOnce(w, "cluster add new")
	}
	sometimesMigrated(w)
	return membershipScript(w, "cluster add new", func(state *State) bool { return votes(state, h) })
}

// remove removes a voter or a learner.
func remove(w *World) Script {
	h := subject(w)
	if len(w.Hosts) >= 3 && mix(w.seed)%12 == 0 {
		return besideEmptyMajority(w, h, "cluster remove "+h.Name)
	}
	if w.Chance(0.1) {
		h = w.AddLearner("learner", h.Program)
	}
	id := h.Data().MemberID
	sometimesDamaged(w, h)
	return membershipScript(w, "cluster remove "+h.Name, func(state *State) bool {
		_, stays := state.Member(id)
		return !stays
	})
}

// subject builds a cluster and picks a member, which is often the last that runs etcd.
func subject(w *World) *Host {
	if w.Chance(0.2) {
		w.Bootstrap(3, Pick(w, Etcd34, Etcd35, Etcd36), Theseus, Theseus)
		return w.Hosts[0]
	}
	w.RandomCluster()
	return Pick(w, w.Hosts...)
}

// sometimesDamaged gives a reason to replace or remove h, if the cluster can do without it.
func sometimesDamaged(w *World, h *Host) {
	if w.Leader().State().Voters() < 3 {
		return
	}
	switch id := h.Data().MemberID; w.rand.IntN(8) {
	case 0:
		h.Stop()
	case 1:
		h.Stop()
		h.Wipe()
	case 2:
		w.Inject(Point{Kind: BetweenRuns}, PowerOff, h)
	case 3:
		h.Data().Damage++
		w.Leader().Propose(func(s *State) { s.Alarms = []Alarm{{id, pb.AlarmType_CORRUPT}} })
	}
}

// sometimesMigrated gives all members data that is not in the log, as `etcdctl migrate` does.
func sometimesMigrated(w *World) {
	if w.Migrated = w.Chance(0.05); w.Migrated {
		for _, s := range w.servers() {
			s.Data.Damage = 1 << 16
		}
	}
}

// votes reports whether h has the data of a voter, in whichever directory its definition named then.
func votes(state *State, h *Host) bool {
	for _, d := range h.Dirs {
		if state.votes(d.MemberID) {
			return true
		}
	}
	return false
}

// membershipScript runs a command that changes the membership. reached tells whether it has had its effect.
func membershipScript(w *World, line string, reached func(*State) bool) Script {
	before, sound := w.servers()[0].State(), w.soundDamage()
	cluster := w.servers()[0].Data.ClusterID
	w.SometimesBroken()
	return Script{
		Commands: []string{line}, Rival: "cluster restart " + Pick(w, w.Hosts...).Flag("name"),
		Instead: []string{"cluster abandon"}, Announced: warnedOfOutage,
		MayRefuse: func(goal []string) bool {
			tooOld := func(h *Host) bool { return h.Program.Version.Less(before.Version) }
			onlyVoter := goal[1] != "add" && before.Voters() == 1
			return w.Migrated || onlyVoter || slices.ContainsFunc(w.Hosts, tooOld)
		},
		// A new host that boots too early starts an empty cluster of its own, which must not come back.
		MayStayDown: func(h *Host) bool { return undoFailed(h) || h.Data().ClusterID != cluster },
		Check: func(last *Process) {
			leader := w.Leader()
			if leader == nil {
				return
			}
			state := leader.State()
			if last.Code == 0 && strings.HasPrefix(strings.Join(last.Args, " "), line+" ") && !reached(state) {
				w.Failf(WrongResult, "%s succeeded without its effect", last)
			}
			checkVersion(w, before.Version, state.Version)
			for _, s := range w.peers(leader) {
				_, founder := before.Member(s.Data.MemberID)
				if !founder && state.votes(s.Data.MemberID) && s.Data.Damage != sound {
					w.Failf(WrongResult, "%s has become a voter with other data", s.Host.Name)
				}
			}
		},
	}
}

// soundDamage returns the lowest Damage of any member, which is that of the good data.
func (w *World) soundDamage() uint32 {
	var all []uint32
	for _, s := range w.servers() {
		all = append(all, s.Data.Damage)
	}
	return slices.Min(all)
}

// checkVersion fails if the cluster version has risen without a warning in a plan.
func checkVersion(w *World, before, after version.Version) {
	warned := slices.ContainsFunc(w.operators[0].History, func(p *Process) bool { return p.accepts.VersionRises })
	if before.Less(after) && !warned {
		w.Failf(WrongResult, "the cluster version has risen from %s to %s", before, after)
	}
}

// withPeerTLS changes the peer URLs in all definitions to https, while the cluster has stored http.
func withPeerTLS(w *World, line string) Script {
	for _, h := range w.Hosts {
		url := strings.Replace(h.PeerURL(), "http:", "https:", 1)
		h.SetFlag("listen-peer-urls", url)
		h.SetFlag("initial-advertise-peer-urls", url)
	}
	if w.Leader().State().Voters() == 1 && !strings.HasSuffix(line, " learner") { // no other voter has to accept it
		onlyVoter := func(goal []string) bool { return goal[1] == "replace" }
		return Script{Commands: []string{line + " --dry-run"}, NoFaults: true, MayRefuse: onlyVoter}
	}
	return refusedAtOnce(w, line)
}

// refusedAtOnce runs a command that must refuse before it changes anything.
func refusedAtOnce(w *World, line string) Script {
	return Script{Commands: []string{line}, NoFaults: true, MayRefuse: always, Check: func(*Process) {
		if p := w.operators[0].History[0]; p.Code != command.CodeBlocked || p.Acted {
			w.Failf(WrongResult, "%s has changed something, or has not refused", p)
		}
	}}
}
