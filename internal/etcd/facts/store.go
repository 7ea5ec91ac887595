package facts

import (
	"slices"
	"time"

	"theseus/internal/etcd/version"
)

// Holdings is the data that a host has, or should have, for its member.
type Holdings struct {
	Unmounted *Volume      // would hold its data or its WAL
	Spares    []SpareStore // sought only if its own store is young or missing
	// Detached means that the WAL which its process has open was deleted, or is hidden by a later mount.
	Detached bool
	// DataHidden means that the login may not read its data directory.
	DataHidden bool
	// NoVolume means that it runs in a container, and that the host shows no volume with its data directory.
	NoVolume bool

	// StrayWAL is the directory in its data directory that has a WAL, while its --wal-dir has none.
	StrayWAL string
	// OnlyDatabase means that it has a database that has been used, but no WAL.
	OnlyDatabase bool
	// Unserved is what its Raft log holds, and no member serves.
	Unserved Unserved

	Swaps  Swaps
	Stored Stored
}

// Unserved is data that a running member has, but does not show.
type Unserved struct {
	V2Keys   int  // keys and directories, while its v2 API is off
	V2Recent bool // some of them were written since its last Raft snapshot
	// Expelled are the members that a start with --force-new-cluster has removed.
	Expelled []Peer
}

// Stored is what the files of a data directory show. What could not be read is zero.
type Stored struct {
	Index     uint64 // of the last entry that it has applied
	MemberIDs []uint64
	Members   []Peer
	Removed   bool // some member has been removed
	// Since is a time, by this machine's clock, from which the database has not changed.
	Since time.Time

	Revision  int64           // of the last write; 0 if there was none
	Records   int64           // an estimate of the number of revisions of keys
	Version   version.Version // of the cluster
	Downgrade bool            // a downgrade is enabled, so the previous minor version may start on it
	Auth      bool            // authentication is enabled
	Lineage
	// DroppedKeys comes from the log instead: the line of an exit with LogKeysDropped, even if it has served since.
	DroppedKeys string
}

// Lineage is what the head of a WAL shows of its history. The IDs cannot tell two histories apart, because members
// that start empty with the same settings get the same ones again.
type Lineage struct {
	Owner uint64 // the ID of the member that has written it
	// FromEmpty means that it starts with an empty store, and not with a restore, a snapshot or a later segment.
	FromEmpty bool
	// FirstRequest is the ID of the first request after that start, which all members and copies of one history share.
	// It is 0 if there is none.
	FirstRequest uint64
	// Age and Idle are the times since its oldest segment was created, and since its last write. Age is 0 if unknown.
	Age, Idle time.Duration
}

// YoungFor is how long a store that was started empty is compared with the other data on its host.
const YoungFor = 7 * 24 * time.Hour

// Young reports whether the store was started empty not long ago.
func (l Lineage) Young() bool { return l.FromEmpty && (l.FirstRequest == 0 || l.Age < YoungFor) }

// SameHistory reports whether two logs are known to begin alike.
func (l Lineage) SameHistory(other Lineage) bool {
	return l.FirstRequest != 0 && l.FirstRequest == other.FirstRequest
}

// Self returns the owner's entry in the member list, or zero.
func (s Stored) Self() Peer {
	if i := slices.IndexFunc(s.Members, func(p Peer) bool { return p.ID == s.Owner }); i >= 0 {
		return s.Members[i]
	}
	return Peer{}
}

// UnusedMarker is the file by which an operator says that a data directory is left unused on purpose.
const UnusedMarker = ".theseus-unused"

// SpareStore is a data directory that no process uses.
type SpareStore struct {
	Dir     string // on the host
	Setting string // as the member would name it; empty if its container does not mount it
	// Launched means that the member's own launcher has used it: the log says so, or it belongs to the same Compose
	// project in another folder.
	Launched bool
	Stored
}

// Volume is a file system that a host is set to mount. It is stored in plans.
type Volume struct {
	Mount  string `json:"mount"`
	Source string `json:"source"`
	Unit   string `json:"unit,omitempty"` // of systemd; empty for an entry of /etc/fstab
	// ByHand means that a boot does not mount it.
	ByHand bool `json:"byHand,omitempty"`
}
