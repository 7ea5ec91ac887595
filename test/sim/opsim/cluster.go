package opsim

import (
	"fmt"
	"strings"
	"time"

	"theseus/internal/etcd/version"
)

// Bootstrap adds the hosts m1 to mN, each with one of the programs in turn, and makes them a healthy
// cluster that has a leader and some data.
func (w *World) Bootstrap(size int, programs ...Program) {
	w.bootstrapNamed(size, func(i int) string { return fmt.Sprintf("m%d", i+1) }, programs...)
}

func (w *World) bootstrapNamed(size int, name func(i int) string, programs ...Program) {
	var initial []string
	var versions []version.Version
	for i := range size {
		h := w.AddHost(name(i), programs[i%len(programs)])
		initial, versions = append(initial, h.Name+"="+h.PeerURL()), append(versions, h.Program.Version.Trunc())
	}
	flag := strings.Join(initial, ",")
	first := w.firstEntry(flag)
	first.State.Version, _ = version.Lowest(versions)
	for _, h := range w.Hosts {
		h.SetFlag("initial-cluster", flag)
		h.Dirs[h.Flag("data-dir")] = &Data{
			ClusterID: hashText(0, flag), MemberID: hashText(0, h.PeerURL()), Term: first.Term, Last: first,
		}
		h.wanted, h.Server = true, &Server{Host: h, Program: h.Program, Args: h.Args}
		h.Server.boot()
		h.Server.listeningAt = time.Now().Add(-time.Hour)
	}
	w.connect()
	w.crown(Pick(w, w.Hosts...).Server)
	w.settle()
	w.Write()
}

// RandomCluster is Bootstrap with a size of 1 to 5, etcd, Theseus or both, and sometimes authentication.
func (w *World) RandomCluster() {
	mixes := [][]Program{{Theseus}, {Theseus}, {Etcd35}, {Etcd34}, {Etcd36}, {Etcd35, Theseus, Theseus}}
	w.Bootstrap(Pick(w, 3, 3, 3, 3, 3, 3, 5, 4, 2, 1), Pick(w, mixes...)...)
	if w.Chance(0.15) {
		w.EnableAuth()
	}
}

// EnableAuth turns authentication on, and gives the inventory a login.
func (w *World) EnableAuth() {
	w.Login = true
	w.Leader().Propose(func(s *State) { s.Auth = true })
}

// AddLearner adds a host whose member is a running learner that has caught up.
func (w *World) AddLearner(name string, p Program) *Host {
	h, leader := w.AddHost(name, p), w.Leader()
	id := w.rand.Uint64()
	leader.Propose(func(s *State) { s.setMember(Member{ID: id, PeerURL: h.PeerURL(), Learner: true}) })
	h.Dirs[h.Flag("data-dir")] = &Data{ClusterID: leader.Data.ClusterID, MemberID: id, Last: leader.Data.Last}
	h.wanted, h.Server = true, &Server{Host: h, Program: p, Args: h.Args}
	h.Server.boot()
	w.settle()
	return h
}

// Leader returns the leader of the newest cluster that is not stray, or nil.
func (w *World) Leader() (leader *Server) {
	for _, s := range w.servers() {
		if s.leads() && !s.State().Stray && (leader == nil || s.State().Lineage > leader.State().Lineage) {
			leader = s
		}
	}
	return leader
}

// Fork returns the log of a new cluster that has the data of from, and these members.
func (w *World) Fork(from *Entry, members []Member) *Entry {
	w.lineages++
	return from.Next(from.Term, func(s *State) { s.Lineage, s.Members, s.Removed = w.lineages, members, nil })
}

// firstEntry returns the log of a new cluster with a value of --initial-cluster.
func (w *World) firstEntry(initial string) *Entry {
	w.lineages++
	state := &State{Lineage: w.lineages}
	for pair := range strings.SplitSeq(initial, ",") {
		_, url, _ := strings.Cut(pair, "=")
		state.Members = append(state.Members, Member{ID: hashText(0, url), PeerURL: url})
	}
	return &Entry{Index: 1, Term: 1, Revision: 1, At: time.Now(), State: state}
}

// writeEvery is how often clients write, as long as a command calls the model.
const writeEvery = 250 * time.Millisecond

// Write lets a client write to every cluster that serves.
func (w *World) Write() {
	w.wroteAt = time.Now()
	for _, s := range w.servers() {
		if !s.leads() || s.State().Stray || len(s.State().Alarms) > 0 {
			continue
		}
		s.expireLeases()
		e := s.next(nil).revise()
		if e.Client = true; !s.commit(e) {
			continue
		}
		w.acknowledged = append(without(w.acknowledged, e.Contains), e)
	}
}
