package facts

import (
	"cmp"
	"fmt"
	"slices"
)

// Position identifies an entry of a Raft log.
type Position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// Compare orders the last entries of two logs as an election does: by term, then by index.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Term, other.Term), cmp.Compare(p.Index, other.Index))
}

func (p Position) String() string { return fmt.Sprintf("entry %d of term %d", p.Index, p.Term) }

// RaftLog is what a member's log on disk counts for in an election. The zero value is a log that is missing or unread.
type RaftLog struct {
	ID        uint64   `json:"id"`
	ClusterID uint64   `json:"clusterID"`
	Voters    []uint64 `json:"voters,omitempty"`
	Last      Position `json:"last"`
	// Committed is known to be committed. Later entries may be too, because Raft does not sync the commit index.
	Committed Position `json:"committed,omitzero"`
	// Terms has the first entry of each term, from the newest Raft snapshot on.
	Terms []Position `json:"terms,omitempty"`
}

// Known reports whether the log was read.
func (l RaftLog) Known() bool { return l.ID != 0 }

// Append extends the log by a snapshot or an entry.
func (l *RaftLog) Append(p Position, committed bool) {
	if len(l.Terms) == 0 || l.Last.Term != p.Term {
		l.Terms = append(l.Terms, p)
	}
	if l.Last = p; committed {
		l.Committed = p
	}
}

// Lacks reports whether the log is known not to have an entry. It says nothing of those before its snapshot.
func (l RaftLog) Lacks(p Position) bool {
	for _, first := range slices.Backward(l.Terms) {
		if first.Index <= p.Index {
			return first.Term != p.Term || l.Last.Index < p.Index
		}
	}
	return false
}
