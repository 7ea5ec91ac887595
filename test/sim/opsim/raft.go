package opsim

import (
	"maps"
	"slices"
	"time"

	"theseus/internal/etcd/version"
)

// Server is a member's process, from one start to its exit.
type Server struct {
	Host    *Host
	Program Program
	Args    []string
	Data    *Data   // nil until it listens
	Leader  *Server // nil if it knows none

	listeningAt time.Time
	crownedAt   time.Time
	published   bool // it has had a leader; until then, etcd serves no client
	catchingUp  bool
	deciding    bool   // on the cluster version
	started     *blame // nil unless a command started it

	rejected uint64 // a learner that its own --max-learners has kept out of its member list

	filesAtStart map[string]TLSFile
}

var noState = &State{}

// State returns what the member has applied.
func (s *Server) State() *State {
	if s.Data.Last == nil {
		return noState
	}
	return s.Data.Last.State
}

// Propose commits a change on a leader, and reports whether a quorum was there to take it.
func (s *Server) Propose(change func(*State)) bool { return s.commit(s.next(change)) }

func (s *Server) next(change func(*State)) *Entry { return s.Data.Last.Next(s.Data.Term, change) }

// commit appends e on a leader and on the followers that are up to date, if those are a quorum.
func (s *Server) commit(e *Entry) bool {
	takers := slices.DeleteFunc(s.Host.w.servers(), func(f *Server) bool { return !f.follows(s) })
	if !s.State().isQuorum(takers) {
		return false
	}
	for _, f := range takers {
		f.Data.Last = e
	}
	return true
}

func (s *Server) leads() bool { return s.Leader == s }

// follows reports whether s has the whole log of its leader, which may be s itself.
func (s *Server) follows(leader *Server) bool {
	return leader != nil && s.Leader == leader && s.Data.Last == leader.Data.Last
}

func (s *Server) learner() bool {
	m, ok := s.State().Member(s.Data.MemberID)
	return ok && m.Learner
}

// boot opens the data directory and begins to listen, or exits.
func (s *Server) boot() {
	h, dir := s.Host, flagIn(s.Args, "data-dir") // an edit since its start does not reach the process
	d := h.Dirs[dir]
	if d == nil {
		var err error
		if d, err = h.bootstrap(s.Program); err != nil {
			h.exit(err.Error())
			return
		}
		h.Dirs[dir] = d
		h.misstarted = h.misstarted || (d.Last.State.Stray && len(h.w.operators) > 0)
	}
	if slices.Contains(s.Args, FatalFlag) {
		h.exit("the metrics port is in use")
		return
	}
	if s.Program.is(etcd33) {
		h.exit("the cluster cannot be downgraded")
		return
	}
	if d.Wreck != nil {
		h.exit("the write-ahead log is damaged")
		return
	}
	s.Data, s.filesAtStart = d, h.TLSFiles
	d.opened++
	if d.stale {
		s.openStale()
	}
	if slices.Contains(s.Args, ForceFlag) && d.Last != nil {
		d.Last = h.w.Fork(d.Last, []Member{{ID: d.MemberID, PeerURL: h.PeerURL()}})
		d.Last.State.Stray, h.misstarted = true, true
		if h.hiddenFork = nil; s.started == nil || !s.started.couldSee(h) {
			h.hiddenFork = d
		}
	}
	if err := version.CheckServer(s.Program.Version, s.State().Version); err != nil {
		h.exit(err.Error())
		return
	}
	h.w.Logf("%s listens: %s, member %x", h.Name, s.Program.Image, d.MemberID)
	s.listeningAt, h.stopped = time.Now(), nil
	h.Born = h.Born || s.Program.Theseus != ""
}

// isQuorum reports whether servers include a majority of the voters.
func (s *State) isQuorum(servers []*Server) bool {
	n := 0
	for _, server := range servers {
		if s.votes(server.Data.MemberID) {
			n++
		}
	}
	return n > s.Voters()/2
}

// servers returns the members that listen.
func (w *World) servers() []*Server {
	all := make([]*Server, 0, len(w.Hosts))
	for _, h := range w.Hosts {
		if h.Server != nil && h.Server.Data != nil {
			all = append(all, h.Server)
		}
	}
	return all
}

// Accepts reports whether the member of h, if it runs p, takes part in new peer connections.
func (h *Host) Accepts(p Program) bool { return !h.PeersReject && (h.Rejects == nil || !h.Rejects(p)) }

// connect drops the connections between members that are broken, and makes those that are possible.
func (w *World) connect() {
	possible := func(a, b *Server) bool {
		x, y := a.State().Lineage, b.State().Lineage
		related := a.Data.ClusterID == b.Data.ClusterID && (x == y || x == 0 || y == 0)
		return related && a.Host.Server == a && b.Host.Server == b && !a.Host.PeerBlocked && !b.Host.PeerBlocked
	}
	maps.DeleteFunc(w.connections, func(pair [2]*Server, _ bool) bool { return !possible(pair[0], pair[1]) })
	servers := w.servers()
	for _, a := range servers {
		for _, b := range servers {
			if a == b || w.connections[[2]*Server{a, b}] || !possible(a, b) {
				continue
			}
			if a.Host.Accepts(a.Program) && b.Host.Accepts(b.Program) && w.meet(a, b) {
				w.connections[[2]*Server{a, b}] = true
			}
		}
	}
}

// peers returns s and the members to which it has a connection.
func (w *World) peers(s *Server) []*Server {
	return slices.DeleteFunc(w.servers(), func(p *Server) bool { return p != s && !w.connections[[2]*Server{s, p}] })
}

// settle draws the consequences of a change. Those that take time come later, each with its own settle.
func (w *World) settle() {
	w.connect()
	for _, s := range w.servers() {
		rejects := func(p *Server) bool { return slices.Contains(p.State().Removed, s.Data.MemberID) }
		if slices.ContainsFunc(w.peers(s), rejects) {
			s.Host.exit("the member has been permanently removed from the cluster")
		}
	}
	w.connect()
	w.followLeaders()
	for _, s := range w.servers() {
		s.catchUp()
		s.publish()
		s.decideVersion()
	}
	w.campaign()
	w.noteQuorums()
	w.noteHindrances()
	w.readThroughPods()
	w.runBackupService()
	w.set.reconcile()
	w.wake()
}

// followLeaders deposes the leaders that have lost their quorum, and tells members of the others.
func (w *World) followLeaders() {
	servers := w.servers()
	for _, s := range servers {
		peers := w.peers(s)
		newer := slices.ContainsFunc(peers, func(p *Server) bool { return p.leads() && p.Data.Term > s.Data.Term })
		if s.leads() && (newer || !s.State().isQuorum(peers)) {
			w.Logf("%s is no longer the leader", s.Host.Name)
			s.Leader = nil
		}
	}
	for _, s := range servers {
		if s.leads() {
			continue
		}
		s.Leader = nil
		for _, p := range w.peers(s) {
			if _, member := p.State().Member(s.Data.MemberID); p.leads() && member {
				s.Leader, s.Data.Term = p, p.Data.Term
			}
		}
	}
}

// electable reports whether s would win an election. The followers of resigning, which may be nil,
// take part in it.
func (w *World) electable(s, resigning *Server) bool {
	voters := slices.DeleteFunc(w.peers(s), func(p *Server) bool {
		return (p.Leader != nil && p.Leader != resigning) || !s.Data.Last.Contains(p.Data.Last)
	})
	return s.State().votes(s.Data.MemberID) && s.State().isQuorum(voters)
}

func (w *World) candidates() []*Server {
	return slices.DeleteFunc(w.servers(), func(s *Server) bool { return s.Leader != nil || !w.electable(s, nil) })
}

func (w *World) campaign() {
	if w.electing || len(w.candidates()) == 0 {
		return
	}
	w.electing = true
	w.After(w.Between(200*time.Millisecond, 2*time.Second), func() {
		if w.electing = false; len(w.candidates()) > 0 {
			w.crown(Pick(w, w.candidates()...))
		}
	})
}

// crown makes s the leader of a new term. The voters that it reaches get its log at once.
func (w *World) crown(s *Server) {
	peers := w.peers(s)
	for _, p := range peers {
		s.Data.Term = max(s.Data.Term, p.Data.Term)
	}
	s.Data.Term++
	s.crownedAt = time.Now()
	for _, p := range peers {
		if p.Leader = nil; s.State().votes(p.Data.MemberID) && s.Data.Last.Contains(p.Data.Last) {
			p.Leader, p.Data.Term = s, s.Data.Term
			p.copyLog()
		}
	}
	s.Propose(nil)
	w.Logf("%s is the leader", s.Host.Name)
}

func (s *Server) catchUp() {
	leader, w := s.Leader, s.Host.w
	if leader == nil || s.follows(leader) || s.catchingUp {
		return
	}
	s.catchingUp = true
	w.After(w.Between(5*time.Millisecond, 600*time.Millisecond), func() {
		if s.catchingUp = false; s.Host.Server != s || s.Leader != leader {
			return
		}
		if !leader.Data.Last.Contains(s.Data.Last) {
			s.Host.exit("its log conflicts with the leader's")
			return
		}
		s.copyLog()
	})
}

func (s *Server) copyLog() {
	if s.Data.Last == nil && !s.Host.w.Migrated {
		s.Data.Damage = s.Leader.Data.Damage
	}
	s.Data.Last = s.Leader.Data.Last
}

// publish puts the member's name and client URL into the member list.
func (s *Server) publish() {
	if m, ok := s.State().Member(s.Data.MemberID); ok && !s.published && s.follows(s.Leader) {
		m.Name, m.ClientURL = s.Host.Flag("name"), s.advertised()
		s.published = s.Leader.Propose(func(state *State) { state.setMember(m) })
	}
}

// decideVersion lets a leader change the cluster version, by the server's own rules.
func (s *Server) decideVersion() {
	if s.deciding || s.versionChange() == nil {
		return
	}
	s.deciding = true
	s.Host.w.After(s.Host.w.Between(10*time.Millisecond, 4*time.Second), func() {
		s.deciding = false
		if change := s.versionChange(); change != nil && s.Propose(change) {
			s.Host.w.Logf("the cluster version is %s", s.State().Version)
		}
	})
}

// versionChange returns what a leader would propose now, or nil.
func (s *Server) versionChange() func(*State) {
	if !s.leads() || s.Host.Server != s {
		return nil
	}
	state, peers := s.State(), s.Host.w.peers(s)
	f := version.Facts{
		Cluster: state.Version, Downgrade: state.Downgrade, Role: s.Program.Version.Trunc(), UpToDate: true,
		Hold: state.Pinned() && s.Program.Theseus != "",
	}
	for _, m := range state.Members {
		var v version.Version
		if i := slices.IndexFunc(peers, func(p *Server) bool { return p.Data.MemberID == m.ID }); i >= 0 {
			v = peers[i].Program.Version
		}
		f.Servers = append(f.Servers, v)
	}
	if to, ok := version.Decide(f); ok && to.Trunc() != state.Version {
		return func(state *State) { state.Version = to.Trunc() }
	}
	if version.DowngradeDone(f) {
		return func(state *State) { state.Downgrade = version.Downgrade{} }
	}
	return nil
}
