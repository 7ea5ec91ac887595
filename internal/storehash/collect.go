package storehash

import (
	"context"
	"sync"
	"time"

	"theseus/internal/facts"
	"theseus/internal/pace"
)

// Asker reaches members by name. Its methods do what those of [Member] do.
type Asker interface {
	Hash(ctx context.Context, name string, rev int64) (facts.Hash, error)
	Digest(ctx context.Context, name string) (*Digest, error)
}

// Answer is the hash of one member, or why there is none.
type Answer struct {
	Hash   facts.Hash
	Err    error
	Digest *Digest // nil unless a snapshot was read
}

// Collect returns the hashes of members at rev, which all of them must have reached. Large members
// take turns, because they may share a disk. A compaction between two turns does no harm unless it
// passes rev: the snapshots are read first, and hashed as of the latest compaction that is seen.
func Collect(ctx context.Context, ask Asker, members []facts.Member, rev int64) []Answer {
	all := make([]Answer, len(members))
	for i, m := range members {
		if Stalls(m) {
			all[i].Digest, all[i].Err = ask.Digest(ctx, m.Name)
		}
	}
	var small sync.WaitGroup
	for i, m := range members {
		hash := func() { all[i].Hash, all[i].Err = ask.Hash(ctx, m.Name, rev) }
		switch {
		case !Large(m):
			small.Go(hash)
		case !Stalls(m):
			hash()
		}
	}
	small.Wait()
	compacted := lastCompaction(all, rev)
	for i, m := range members {
		switch a := &all[i]; {
		case a.Digest == nil:
		case TooOld(m):
			a.Err = ErrTooOld
		default:
			a.Hash, a.Err = a.Digest.Hash(rev, compacted)
		}
	}
	return all
}

// ReadTime returns how long Collect needs at least for the snapshots of members, in whole seconds.
func ReadTime(members []facts.Member) time.Duration {
	var bytes int64
	for _, m := range members {
		if Stalls(m) {
			bytes += m.DBSize
		}
	}
	return time.Duration(bytes/pace.BytesPerSecond) * time.Second
}

// lastCompaction returns the latest compaction up to rev that any member has reported.
func lastCompaction(all []Answer, rev int64) (last int64) {
	for _, a := range all {
		compacted := a.Hash.Compacted
		if a.Digest != nil {
			compacted = a.Digest.Compacted
		}
		if compacted <= rev {
			last = max(last, compacted)
		}
	}
	return last
}
