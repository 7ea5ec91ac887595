package hostdata

import (
	"strings"
	"time"
)

const (
	// restoreSnapPrefix begins the name of a Raft snapshot of term 1. No leader has that term.
	restoreSnapPrefix = "0000000000000001-"
	// restoreWrites is how long a restore may take between its Raft snapshot and the end of its WAL.
	restoreWrites = 10 * time.Second
)

// restored reports whether the files are as a snapshot restore leaves them, ours or etcd's: the only
// Raft snapshot is of term 1, and the WAL was last written together with it.
func (l listing) restored(walWritten time.Time) (found bool) {
	for _, f := range l.files {
		if !strings.HasSuffix(f.name, ".snap") {
			continue
		}
		at, err := time.Parse(statTime, f.modified)
		if err != nil || !strings.HasPrefix(f.name, restoreSnapPrefix) || walWritten.Sub(at).Abs() > restoreWrites {
			return false
		}
		found = true
	}
	return found
}
