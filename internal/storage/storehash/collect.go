package storehash

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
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

// Collect returns the hashes of members at rev, which all of them must have reached. It reads them side by side.
// A compaction does not affect an open snapshot, and the snapshots are hashed as of the latest one that is seen.
func Collect(ctx context.Context, ask Asker, members []facts.Member, rev int64) []Answer {
	all := make([]Answer, len(members))
	wait.Each(len(members), func(i int) {
		if m := members[i]; streams(ctx, m) {
			all[i].Digest, all[i].Err = ask.Digest(ctx, m.Name)
		} else {
			all[i].Hash, all[i].Err = ask.Hash(ctx, m.Name, rev)
		}
	})
	compacted := lastCompaction(all, rev)
	for i, m := range members {
		switch a := &all[i]; {
		case a.Digest == nil && a.Err == nil && a.Hash.Compacted < compacted && compacted == m.Revision:
			// Until it restarts, etcd responds with the hash that it took before it compacted at rev. In
			// an idle cluster no newer revision will come, but the latest hash is computed afresh.
			if latest, err := ask.Hash(ctx, m.Name, 0); err == nil && latest.Revision == rev {
				a.Hash = latest
			}
		case a.Digest == nil:
		case TooOld(m):
			a.Err = ErrTooOld
		default:
			a.Hash, a.Err = a.Digest.Hash(rev, compacted)
		}
	}
	return all
}

// Overtaken reports whether a compaction has made some answers incomparable. The caller should then
// collect them again, at a newer revision.
func Overtaken(all []Answer) bool {
	compactions := map[int64]bool{}
	for _, a := range all {
		if errors.Is(a.Err, rpctypes.ErrCompacted) {
			return true
		}
		if a.Err == nil {
			compactions[a.Hash.Compacted] = true
		}
	}
	return len(compactions) > 1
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
