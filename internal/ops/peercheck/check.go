package peercheck

import (
	"context"
	"slices"

	"theseus/internal/facts"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/quorum"
	"theseus/internal/ops/runner"
)

// Checker asks about the members of one inventory. Its methods take fresh views of the members.
type Checker struct {
	Inventory *inventory.Inventory
	Hosts     map[string]executor.Executor // by member name; may lack members
	// Undo accepts a pair of which only one member reaches the other. Raft works over such a pair,
	// and a rollback must be able to leave that state.
	Undo bool
}

// Release is the program that a member runs.
type Release = facts.Release

// Start is a member that will start from its current definition.
type Start struct {
	Name     string
	PeerURLs []string // at which the others will dial it; empty means the stored ones
	Release  Release  // zero means the one that it runs now
	// Definition is the one that it will have by then; nil means the current one.
	Definition *executor.Definition
}

// Remain answers whether, without the member named stopped, a quorum of voters accept each other.
// If too few voters are up for that, the answer is yes: package quorum decides that case.
func (c Checker) Remain(ctx context.Context, views []facts.Member, stopped string) error {
	return c.remain(ctx, views, stopped, false)
}

// RemainAfterRemoval is Remain for a member that leaves the cluster, which may lower the quorum.
func (c Checker) RemainAfterRemoval(ctx context.Context, views []facts.Member, removed string) error {
	return c.remain(ctx, views, removed, true)
}

func (c Checker) remain(ctx context.Context, views []facts.Member, name string, removed bool) error {
	list := memberList(views)
	if len(list) == 0 {
		return runner.Unknown("no member returned the member list",
			"check the endpoints in the inventory, and try again")
	}
	leaving, _ := entryOf(list, views, name)
	voters := 0
	for _, p := range list {
		if !p.Learner && (!removed || p.ID != leaving.ID) {
			voters++
		}
	}
	others := slices.DeleteFunc(roster(views, nil), func(m *member) bool {
		return m.name == name || m.id == leaving.ID
	})
	need := quorum.Size(voters)
	if len(others) < need || need < 2 {
		return nil
	}
	return c.gather(ctx, others, allPairs(others)).quorum(others, need).answer()
}

// Accept answers whether the starting members, and each of them and the voters that are up, will
// accept each other. Leave a member that is being replaced out of views. Without views, the
// starting members form a cluster of their own.
func (c Checker) Accept(ctx context.Context, views []facts.Member, starts ...Start) error {
	members := roster(views, starts)
	pairs := slices.DeleteFunc(allPairs(members), func(p pair) bool { return !p.a.starts && !p.b.starts })
	e := c.gather(ctx, members, pairs)
	var worst verdict
	for _, p := range pairs {
		worst = worst.orWorse(e.pair(end{p.a, p.a.starts}, end{p.b, p.b.starts}))
	}
	return worst.answer()
}

// Rolling returns the problems of restarting members one at a time, in any order: at most one for
// each pair.
func (c Checker) Rolling(ctx context.Context, views []facts.Member, starts ...Start) []facts.PeerProblem {
	members := roster(views, starts)
	pairs := allPairs(members)
	e := c.gather(ctx, members, pairs)
	var problems []facts.PeerProblem
	for _, p := range pairs {
		var worst verdict
		for _, a := range p.a.stages() {
			for _, b := range p.b.stages() {
				worst = worst.orWorse(e.pair(a, b))
			}
		}
		if worst.state != works {
			problems = append(problems, worst.problem())
		}
	}
	return problems
}

// roster returns the starting members, and then the other voters that are up.
func roster(views []facts.Member, starts []Start) []*member {
	list := memberList(views)
	var members []*member
	for _, s := range starts {
		m := &member{name: s.Name}
		entry, _ := entryOf(list, views, s.Name)
		if i := slices.IndexFunc(views, func(v facts.Member) bool { return v.Name == s.Name }); i >= 0 {
			m = newMember(views[i], entry)
		}
		m.starts, m.next, m.edited = true, m.now, s.Definition
		if s.Release != (Release{}) {
			m.next = s.Release
		}
		if len(s.PeerURLs) > 0 && !slices.Equal(s.PeerURLs, m.urls) {
			m.urls, m.up = s.PeerURLs, false
		}
		members = append(members, m)
	}
	for _, v := range views {
		entry, listed := entryOf(list, views, v.Name)
		taken := slices.ContainsFunc(members, func(m *member) bool { return m.name == v.Name || m.id == v.ID })
		if m := newMember(v, entry); listed && m.up && !entry.Learner && !taken {
			members = append(members, m)
		}
	}
	return members
}

func newMember(v facts.Member, entry facts.Peer) *member {
	up := v.Err == "" && v.Leader != 0 && v.ID == entry.ID
	return &member{name: v.Name, id: entry.ID, endpoint: v.Endpoint, urls: entry.Peers, up: up, now: facts.ReleaseOf(v)}
}

// memberList returns the list of the member with the highest term among those that have a leader,
// or else that of any member.
func memberList(views []facts.Member) []facts.Peer {
	var best facts.Member
	for _, v := range views {
		newer := v.Leader != 0 && (best.Leader == 0 || v.Term > best.Term)
		if v.Err == "" && len(v.Sees) > 0 && (best.Sees == nil || newer) {
			best = v
		}
	}
	return best.Sees
}

// entryOf finds the entry of the member that has the given name in views.
func entryOf(list []facts.Peer, views []facts.Member, name string) (facts.Peer, bool) {
	var v facts.Member
	if i := slices.IndexFunc(views, func(v facts.Member) bool { return v.Name == name }); i >= 0 {
		v = views[i]
	}
	i := slices.IndexFunc(list, func(p facts.Peer) bool {
		if v.ID != 0 {
			return p.ID == v.ID
		}
		return p.Name == name || slices.Contains(p.Clients, v.Endpoint)
	})
	if i < 0 {
		return facts.Peer{}, false
	}
	return list[i], true
}

type pair struct{ a, b *member }

func allPairs(members []*member) []pair {
	var pairs []pair
	for i, a := range members {
		for _, b := range members[i+1:] {
			pairs = append(pairs, pair{a, b})
		}
	}
	return pairs
}
