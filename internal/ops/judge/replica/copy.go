package replica

import (
	"cmp"
	"slices"

	"theseus/internal/etcd/facts"
)

// TermGap makes every log of a rebuilt cluster newer than every log of the old one.
const TermGap = 1_000_000

// Log describes a member's Raft log.
type Log struct {
	ClusterID, MemberID uint64
	Term                uint64 // the highest that the member has seen
	LastTerm, LastIndex uint64 // of the last entry
	Commit              uint64 // the last entry that the member knew to be committed
	Unused              bool   // it is as a rebuild writes it: one snapshot, and no entry
	NoCommit            bool   // it has one snapshot too, and no entry after that is known to be committed
	Reconfiguring       bool   // an entry beyond Commit changes the membership
}

// Compare orders logs as a Raft election does: by the term of the last entry, then by its index.
func (l Log) Compare(other Log) int { return l.last().Compare(other.last()) }

func (l Log) last() facts.Position { return facts.Position{Term: l.LastTerm, Index: l.LastIndex} }

// NeverLed reports whether the log has only the entries of term 1, which bootstrap a cluster.
func (l Log) NeverLed() bool { return l.LastTerm <= 1 }

// Point is how far the changes to a store have got.
type Point struct {
	Revision     int64
	AuthRevision uint64 // counts the changes to users and roles
}

// After reports whether p has changes that an earlier point of its history lacks.
func (p Point) After(other Point) bool {
	return cmp.Or(cmp.Compare(p.Revision, other.Revision), cmp.Compare(p.AuthRevision, other.AuthRevision)) > 0
}

// Copy is a member's data after its whole log was applied.
type Copy struct {
	Name string
	Log
	Point
	History         History
	Values          Values
	Voters, Removed []uint64
	HasV2           bool

	Doubt    string // why it must not become the source unless the operator names it, or ""
	Salvaged bool   // it is what could be read of damaged files, so the member may have had more entries
	Live     bool   // its member ran, so it may have got more entries since
}

// replaces reports whether other is of a member that has left the cluster of c, as all do in a rebuild.
func (c Copy) replaces(other Copy) bool { return slices.Contains(c.Removed, other.MemberID) }

// Comparable reports whether two copies may have one history, in which a revision has one meaning.
func (c Copy) Comparable(other Copy) bool {
	return c.ClusterID == other.ClusterID && !c.replaces(other) && !other.replaces(c)
}

func compareLogs(a, b Copy) int { return a.Log.Compare(b.Log) }
