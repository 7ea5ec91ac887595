package logpeek

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/observe/dbpeek"
	"theseus/internal/statemachine/member"
	v2store "theseus/internal/statemachine/v2/store"
	"theseus/internal/storage/wal"
)

const (
	v2VersionPath = v2store.ClusterDir + "/version"
	v2MembersPath = v2store.ClusterDir + "/members/"
)

// Cluster is what a member's Raft snapshot and the log behind it say about its cluster. The database may be
// behind them: a member that dies on an entry never stores it.
type Cluster struct {
	ids    wal.Metadata
	commit uint64
	peers  []facts.Peer
	// Expelled are the members that a start with --force-new-cluster has removed, and that are still out.
	Expelled []facts.Peer
	// listless means that the snapshot has no member list, so that only the database has a whole one.
	listless bool
	// needs is the oldest etcd that does not exit on an entry of the log: the start of an etcd 3.6, or an AuthStatus.
	needs version.Version

	inSnapshot version.Version
	committed  version.Version // the last that the log sets; zero if there is none
	proposed   version.Version // the highest that it sets beyond the commit index
	lowering   *version.Version
}

func newLoggedCluster(log wal.Contents, snapshot raftpb.Snapshot) (c Cluster, err error) {
	c.commit = log.State.Commit
	if c.ids, err = wal.ParseMetadata(log.Metadata); err != nil || snapshot.Data == nil {
		return c, err
	}
	tree, err := member.ParseV2(snapshot.Data)
	if err != nil {
		return c, err
	}
	members, _, err := tree.Membership()
	for _, m := range members {
		c.peers = append(c.peers, peerOf(m))
	}
	if c.listless = len(members) == 0; c.listless { // the IDs are enough to count votes
		state := snapshot.Metadata.ConfState
		for _, id := range slices.Concat(state.Voters, state.Learners) {
			c.peers = append(c.peers, facts.Peer{ID: id, Learner: !slices.Contains(state.Voters, id)})
		}
	}
	text, _ := tree.Get(v2VersionPath)
	c.inSnapshot, _ = version.Parse(text) // a restored store has none
	return c, err
}

func peerOf(m member.Member) facts.Peer {
	return facts.Peer{ID: m.ID, Name: m.Name, Peers: m.PeerURLs, Clients: m.ClientURLs, Learner: m.IsLearner}
}

func (c *Cluster) replay(e raftpb.Entry) error {
	if e.Type == raftpb.EntryConfChange {
		return c.changeMembers(e)
	}
	var legacy api.LegacyRequest
	var r pb.InternalRaftRequest
	switch kind, err := api.Classify(e.Data); {
	case err != nil || e.Type != raftpb.EntryNormal:
	case kind == api.LegacyBare || kind == api.LegacyWrapped:
		if legacy.UnmarshalEntry(e.Data) == nil && legacy.Method == "PUT" {
			c.putV2(e.Index, legacy.Path, legacy.Val)
		}
	case api.Unmarshal(e.Data, &r) != nil: // a client's request, with text that is not UTF-8
	case r.ClusterVersionSet != nil:
		c.setVersion(e.Index, r.ClusterVersionSet.Ver)
	case r.AuthStatus != nil:
		c.needs = cmp.Or(c.needs, version.V(3, 4, 31))
	case r.ClusterMemberAttrSet != nil:
		c.needs = version.V3_5
		set := r.ClusterMemberAttrSet
		c.publish(set.Member_ID, set.MemberAttributes.GetName(), set.MemberAttributes.GetClientUrls())
	case r.DowngradeInfoSet != nil && (e.Index <= c.commit || !r.DowngradeInfoSet.Enabled):
		c.lowering = new(version.Version)
		if r.DowngradeInfoSet.Enabled {
			*c.lowering, _ = version.Parse(r.DowngradeInfoSet.Ver) // zero is no downgrade
		}
	}
	return nil
}

func (c *Cluster) putV2(index uint64, path, value string) {
	if path == v2VersionPath {
		c.setVersion(index, value)
		return
	}
	id, err := hexid.Parse(strings.TrimSuffix(strings.TrimPrefix(path, v2MembersPath), "/attributes"))
	if err != nil {
		return
	}
	if name, clients, err := member.ParseAttributes(value); err == nil {
		c.publish(id, name, clients)
	}
}

func (c *Cluster) setVersion(index uint64, text string) {
	switch v, err := version.Parse(text); {
	case err != nil:
	case index <= c.commit:
		c.committed = v
	case c.proposed.Less(v):
		c.proposed = v
	}
}

func (c *Cluster) publish(id uint64, name string, clients []string) {
	if i := c.find(id); i >= 0 {
		c.peers[i].Name, c.peers[i].Clients = name, clients
	}
}

func (c *Cluster) find(id uint64) int {
	return slices.IndexFunc(c.peers, func(p facts.Peer) bool { return p.ID == id })
}

func (c *Cluster) changeMembers(e raftpb.Entry) error {
	var change raftpb.ConfChange
	if err := change.Unmarshal(e.Data); err != nil || e.Index > c.commit {
		return err
	}
	i := c.find(change.NodeID)
	if change.Type == raftpb.ConfChangeRemoveNode {
		if change.ID == 0 && i >= 0 { // a removal on request has the ID of that request
			c.Expelled = append(c.Expelled, c.peers[i])
		}
		c.peers = slices.DeleteFunc(c.peers, func(p facts.Peer) bool { return p.ID == change.NodeID })
		return nil
	}
	var m member.Member
	if err := json.Unmarshal(change.Context, &m); err != nil {
		return fmt.Errorf("entry %d: %w", e.Index, err)
	}
	taken := slices.ContainsFunc(c.peers, func(p facts.Peer) bool {
		return p.ID != m.ID && slices.ContainsFunc(m.PeerURLs, func(u string) bool { return slices.Contains(p.Peers, u) })
	})
	switch {
	case taken: // the members have rejected it
	case i < 0 && change.Type != raftpb.ConfChangeUpdateNode && !promotes(change):
		c.peers = append(c.peers, peerOf(m))
		c.Expelled = slices.DeleteFunc(c.Expelled, func(p facts.Peer) bool { return memberurl.Overlap(p.Peers, m.PeerURLs) })
	case i < 0:
	case promotes(change):
		c.peers[i].Learner = false
	case change.Type == raftpb.ConfChangeUpdateNode:
		c.peers[i].Peers = m.PeerURLs
	}
	return nil
}

// raftLog sums up the log that c has replayed.
func (c *Cluster) raftLog(from wal.Snapshot, entries []raftpb.Entry) facts.RaftLog {
	log := facts.RaftLog{ID: c.ids.NodeID, ClusterID: c.ids.ClusterID}
	for _, p := range c.peers {
		if !p.Learner {
			log.Voters = append(log.Voters, p.ID)
		}
	}
	log.Append(facts.Position{Term: from.Term, Index: from.Index}, true)
	for _, e := range entries {
		log.Append(facts.Position{Term: e.Term, Index: e.Index}, e.Index <= c.commit)
	}
	return log
}

// IndexesAllEntries reports whether the database's index must have reached that of the snapshot.
func (c *Cluster) IndexesAllEntries() bool { return c.inSnapshot.AtLeast(version.V3_5) }

// With returns the facts of the log, completed from the database. A rise of the version that may yet be committed
// counts, and a fall does not.
func (c *Cluster) With(db dbpeek.Stored) facts.Offline {
	o := facts.Offline{ID: c.ids.NodeID, ClusterID: c.ids.ClusterID, Peers: c.peers, Storage: db.Storage,
		Revision: db.Revision}
	if c.listless {
		o.Peers = nil
		for _, m := range db.Members {
			o.Peers = append(o.Peers, facts.Peer{
				ID: m.ID, Name: m.Name, Peers: m.PeerURLs, Clients: m.ClientURLs, Learner: m.IsLearner,
			})
		}
	}
	stored := []version.Version{c.committed, c.proposed}
	if c.committed.IsZero() {
		stored = append(stored, c.inSnapshot, db.Version)
	}
	for _, v := range stored {
		if o.Cluster.Less(v) {
			o.Cluster = v
		}
	}
	if !o.Cluster.IsZero() && o.Cluster.Less(c.needs) {
		o.Entries = c.needs
	}
	o.Lowering, _ = version.Parse(db.Downgrade) // zero without one
	if c.lowering != nil {
		o.Lowering = *c.lowering
	}
	return o
}
