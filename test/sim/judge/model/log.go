package model

import (
	"cmp"
	"math/bits"
	"slices"
)

// Version is one of three consecutive minor versions of etcd.
type Version uint8

// The versions. Old, New and Newer behave like the newest patches of etcd 3.5, 3.6 and 3.7.
const (
	Undecided Version = iota // of a cluster that has never had all its members
	Old
	New
	Newer
)

func (v Version) String() string { return [...]string{"undecided", "old", "new", "newer"}[v] }

// Set is a set of members, by their numbers.
type Set uint8

// Only returns the set of one member.
func Only(i int) Set { return 1 << i }

// First returns the set of the first n members.
func First(n int) Set { return 1<<n - 1 }

// Has reports whether a member is in s.
func (s Set) Has(i int) bool { return s&Only(i) != 0 }

// Len returns the number of members.
func (s Set) Len() int { return bits.OnesCount8(uint8(s)) }

// List returns the members' numbers.
func (s Set) List() (all []int) {
	for i := range bits.Len8(uint8(s)) {
		if s.Has(i) {
			all = append(all, i)
		}
	}
	return all
}

// IsQuorumOf reports whether s has a majority of the voters.
func (s Set) IsQuorumOf(voters Set) bool { return 2*(s&voters).Len() > voters.Len() }

// ClusterID tells clusters apart. Members that are bootstrapped again get the one that they had.
type ClusterID uint8

// Entry is an entry of a Raft log, with the state that it leads to. It never changes, so logs share it.
type Entry struct {
	Cluster     ClusterID
	Term, Index int
	Write       bool // of a client
	Revision    int  // the number of writes so far

	Version   Version // of the cluster
	Lowered   bool    // a downgrade to Version is enabled
	Voters    Set
	Announced Set // the members that have published their client URLs
}

// Log is a Raft log. Its first entry bootstraps the cluster.
type Log []*Entry

// Last returns the last entry of a log that is not empty.
func (l Log) Last() *Entry { return l[len(l)-1] }

// Has reports whether the log has an entry, and so all entries before it.
func (l Log) Has(e *Entry) bool { return e.Index < len(l) && l[e.Index] == e }

// Compare orders logs as an election does: by the term of the last entry, then by length.
func (l Log) Compare(other Log) int {
	return cmp.Or(cmp.Compare(l.Last().Term, other.Last().Term), cmp.Compare(len(l), len(other)))
}

// with returns a longer log. change edits the state of the new entry.
func (l Log) with(term int, change func(*Entry)) Log {
	e := *l.Last()
	e.Term, e.Index, e.Write = term, len(l), false
	change(&e)
	return append(slices.Clip(l), &e)
}

func write(e *Entry) { e.Write, e.Revision = true, e.Revision+1 }

// Value is what a database has for the cluster's first key. That write is older than the first Raft snapshot, so a
// member that lacks it gets the leader's value, whether or not that is right. Zero means that the key is missing.
type Value uint8

// Disk is a member's data directory. The zero value is one that is gone.
type Disk struct {
	Log    Log
	Commit int // the index of the last entry that the member knows to be committed
	Term   int
	Value  Value
}

// Gone reports whether there is no data.
func (d Disk) Gone() bool { return d.Log == nil }

// Applied returns the state of a disk that is not gone.
func (d Disk) Applied() *Entry { return d.Log[d.Commit] }

// Has reports whether the disk has an entry, and knows it to be committed.
func (d Disk) Has(e *Entry) bool { return d.Log.Has(e) && e.Index <= d.Commit }
