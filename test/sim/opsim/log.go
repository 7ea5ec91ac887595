package opsim

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/version"
)

// Entry is a committed entry of a log, and with its predecessors the log itself. Entries never change,
// so members and copies of their data share them.
type Entry struct {
	Prev     *Entry
	Index    uint64
	Term     uint64
	Revision int64
	Hash     uint32    // of the keys' history
	At       time.Time // when it was committed
	Client   bool      // an acknowledged write of a client
	Key      string    // the key that a command has put
	State    *State    // after this entry
}

// State is what a log has built, apart from the clients' keys. Replace its slices and maps instead of
// changing them, because earlier entries share them.
type State struct {
	// Lineage counts up with every cluster that is bootstrapped, forced or rebuilt.
	Lineage int
	// Stray marks a cluster that a member has started by mistake. Clients do not write to it.
	Stray     bool
	Members   []Member
	Removed   []uint64
	Version   version.Version
	Downgrade version.Downgrade
	Auth      bool
	Password  string // of root; empty if it is the inventory's
	Alarms    []Alarm
	Leases    []Lease
	Keys      map[string]Value // those of commands
	// AppPassword is that of the only other user, or empty if there is none.
	AppPassword string
}

// Member is an entry of the member list.
type Member struct {
	ID        uint64
	Name      string // empty until it has started
	PeerURL   string // several are joined by commas, here and in ClientURL
	ClientURL string
	Learner   bool
}

// Alarm is an active alarm.
type Alarm struct {
	Member uint64
	Type   pb.AlarmType
}

// Lease is a lease. Times are in seconds since 1970, because the version pin outlasts a time.Duration.
type Lease struct{ ID, TTL, Expires int64 }

// Value is the value of a key.
type Value struct {
	Text            string
	Revision, Lease int64
}

// Data is the content of a data directory and its WAL.
type Data struct {
	ClusterID, MemberID uint64
	Term                uint64
	Last                *Entry // nil if it holds only the two IDs
	Damage              uint32 // changes its hash; a new member copies the leader's
	Wreck               *Wreck // nil unless its files are damaged

	opened int  // by members
	stale  bool // it is an older copy that no member has opened
}

// Member returns the member with this ID.
func (s *State) Member(id uint64) (Member, bool) {
	if i := slices.IndexFunc(s.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return s.Members[i], true
	}
	return Member{}, false
}

// Voters returns the number of voters.
func (s *State) Voters() (n int) {
	for _, m := range s.Members {
		if !m.Learner {
			n++
		}
	}
	return n
}

// Pinned reports whether the cluster version is pinned.
func (s *State) Pinned() bool { return s.lease(version.HoldLease) >= 0 }

func (s *State) votes(id uint64) bool {
	m, ok := s.Member(id)
	return ok && !m.Learner
}

func (s *State) lease(id int64) int {
	return slices.IndexFunc(s.Leases, func(l Lease) bool { return l.ID == id })
}

// setMember replaces the member with the ID of m, or adds m.
func (s *State) setMember(m Member) {
	s.Members = slices.Clone(s.Members)
	if i := slices.IndexFunc(s.Members, func(other Member) bool { return other.ID == m.ID }); i >= 0 {
		s.Members[i] = m
	} else {
		s.Members = append(s.Members, m)
	}
}

// Contains reports whether other is in the log that ends with e. Every log contains the empty one.
func (e *Entry) Contains(other *Entry) bool {
	for e != nil && other != nil && e.Index > other.Index {
		e = e.Prev
	}
	return other == nil || e == other
}

// Next returns a successor of e. If change is not nil, it edits a copy of the state.
func (e *Entry) Next(term uint64, change func(*State)) *Entry {
	next := &Entry{
		Prev: e, Index: e.Index + 1, Term: term, Revision: e.Revision, Hash: e.Hash, At: time.Now(), State: e.State,
	}
	if change != nil {
		state := *e.State
		change(&state)
		next.State = &state
	}
	return next
}

// revise makes a new entry one that changes a key.
func (e *Entry) revise() *Entry {
	e.Revision++
	e.Hash = uint32(mix(uint64(e.Hash) ^ uint64(e.At.UnixNano())))
	return e
}

// atRevision returns the last entry at or before a revision.
func (e *Entry) atRevision(revision int64) *Entry {
	for e.Prev != nil && e.Revision > revision {
		e = e.Prev
	}
	return e
}

// without returns a copy of all that lacks the elements for which drop is true.
func without[T any](all []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), drop)
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func hashText(h uint64, text string) uint64 {
	for i := range len(text) {
		h = h*131 + uint64(text[i])
	}
	return mix(h)
}
