package service

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// V2 is the read-only part of the v2 API. [V2.API] returns the rest.
type V2 struct{ s *Service }

// V2 is for the listener that serves the v2 API.
func (v *Service) V2() V2 { return V2{v} }

// Header has the cluster's id and the term.
func (v V2) Header() *pb.ResponseHeader { return v.s.m.Header(0) }

// Index is the last applied entry.
func (v V2) Index() uint64 { return v.s.o.State.Applied.Current() }

// Leader is the leader's id, 0 if there is none, and since when this member follows it.
func (v V2) Leader() (id uint64, since time.Time) {
	now := v.s.o.Lead.Now()
	return now.Lead, now.Since
}

// ActiveSince is since when this member is connected to another; zero if it is not.
func (v V2) ActiveSince(id uint64) time.Time { return v.s.m.ActiveSince(id) }

// Members are those of the cluster, as this member knows them.
func (v V2) Members() []*pb.Member {
	var all []*pb.Member
	for _, m := range v.s.o.State.Members().Members() {
		all = append(all, &pb.Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsLearner: m.IsLearner})
	}
	return all
}

// Key is member.V2Tree.Show, with the v2 index.
func (v V2) Key(key string, recursive bool) (body []byte, code int, index uint64, err error) {
	if err := v.s.m.Fenced(); err != nil {
		return nil, 0, 0, err
	}
	found, code := v.s.o.State.Members().V2().Show(key, recursive, time.Now())
	return found.JSON(), code, found.Index, nil
}
