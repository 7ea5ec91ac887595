package facts

import (
	"slices"

	"theseus/internal/etcd/memberurl"
)

// Quorum returns how many of a number of voters are a majority.
func Quorum(voters int) int { return voters/2 + 1 }

// MemberList returns the cluster's member list, or nil if no view has one.
//
// Members can disagree: one may lag, have wrong data, or have been forced into a cluster of its own. A healthy
// member has served a linearizable read, so its list is current, and the list of most such members wins. Without
// that evidence, the newest list wins: that of the latest leader or its followers, or else of the furthest log.
func MemberList(views []Member) []Peer {
	var best []Peer
	var bestRank []uint64
	for _, v := range views {
		if v.Err != "" || len(v.Sees) == 0 || ForcedCopy(v, views) {
			continue
		}
		healthy, all := agreeing(v, views)
		var term, leads uint64
		if v.Leader != 0 { // a member without a leader may have raised its term alone
			term = v.Term + 1
		}
		if v.Leader != 0 && v.Leader == v.ID {
			leads = 1
		}
		if rank := []uint64{healthy, term, leads, Level(v), all}; slices.Compare(rank, bestRank) > 0 {
			best = v.Sees
			bestRank = rank
		}
	}
	return best
}

// agreeing counts the members that have the list of v. One that has several views counts once.
func agreeing(v Member, views []Member) (healthy, all uint64) {
	counted := map[uint64]bool{}
	for _, w := range views {
		if counted[w.ID] || !slices.EqualFunc(w.Sees, v.Sees, Peer.equal) {
			continue
		}
		counted[w.ID] = true
		all++
		if Fine(w) {
			healthy++
		}
	}
	return healthy, all
}

func (p Peer) equal(q Peer) bool {
	return p.ID == q.ID && p.Name == q.Name && p.Learner == q.Learner &&
		slices.Equal(p.Peers, q.Peers) && slices.Equal(p.Clients, q.Clients) && slices.Equal(p.Malformed, q.Malformed)
}

// ForcedCopy reports whether v has the ID of a healthy member that lists more members, as a copy does that was
// started with --force-new-cluster.
func ForcedCopy(v Member, views []Member) bool {
	original := func(w Member) bool { return w.ID == v.ID && Fine(w) && len(w.Sees) > len(v.Sees) }
	return len(v.Sees) > 0 && slices.ContainsFunc(views, original)
}

// At returns a test for the view of an endpoint.
func At(endpoint string) func(Member) bool {
	return func(v Member) bool { return memberurl.Equal(v.Endpoint, endpoint) }
}

// Named returns the view of one member.
func Named(views []Member, name string) Member {
	for _, v := range views {
		if v.Name == name {
			return v
		}
	}
	return Member{Name: name, Err: "is not in the inventory"}
}
