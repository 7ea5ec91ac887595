package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"theseus/api"
	"theseus/mvcc"
)

// Hashes at one revision cannot show a member that has applied one write more, or one fewer, than
// the others at the end of the log: the shorter side has no hash at the longer side's revision, and
// the hashes at the shorter side's revision may be equal. A linearizable read separates that case
// from ordinary lag. After one, a member has applied every entry that any member had applied before
// it, so a revision that is still lower proves that the data differs.

// compareRevisions finds the peers whose revision provably differs from this member's. It replaces
// their answers by hashes at a revision of their own, so that the poll groups them with each other
// and not with this member.
func (s *Healing) compareRevisions(ctx context.Context, mine mvcc.Hash, peers []peerHash) []peerHash {
	peers = slices.Clone(peers)
	s.rehash(ctx, s.shorterPeers(ctx, mine, peers))
	s.rehash(ctx, s.longerPeers(ctx, mine, peers))
	return peers
}

// shorterPeers returns the peers that lack the revision of mine although they have caught up. A
// peer that only lagged gets its answer updated. Before 3.5, etcd cannot be asked to catch up, and
// stays unknown.
func (s *Healing) shorterPeers(ctx context.Context, mine mvcc.Hash, peers []peerHash) (shorter []*peerHash) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i := range peers {
		x := &peers[i]
		if !errors.Is(x.err, api.ErrFutureRev) {
			continue
		}
		wg.Go(func() {
			if !s.caughtUp(ctx, x.member.PeerURLs) {
				return
			}
			if *x = s.peerHash(ctx, x.member, x.route, mine.HashRevision, hashPatience); errors.Is(x.err, api.ErrFutureRev) {
				mu.Lock()
				defer mu.Unlock()
				shorter = append(shorter, x)
			}
		})
	}
	wg.Wait()
	return shorter
}

// caughtUp reports whether a peer has completed a linearizable read.
func (s *Healing) caughtUp(ctx context.Context, urls []string) bool {
	return slices.ContainsFunc(urls, func(u string) bool {
		ctx, cancel := context.WithTimeout(ctx, hashTimeout)
		defer cancel()
		return s.o.Client.CatchUp(ctx, u) == nil
	})
}

// longerPeers returns the peers that agree with mine but reported a revision that this member lacks
// although it has caught up. If it cannot catch up, those peers become unknown.
func (s *Healing) longerPeers(ctx context.Context, mine mvcc.Hash, peers []peerHash) (longer []*peerHash) {
	notLonger := func(x *peerHash) bool {
		return x.err != nil || x.hash.Hash != mine.Hash || x.hash.Revision <= s.o.State.Revision()
	}
	for i := range peers {
		if !notLonger(&peers[i]) {
			longer = append(longer, &peers[i])
		}
	}
	if len(longer) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hashTimeout)
	defer cancel()
	if err := s.m.LinearizableReadNotify(ctx); err != nil {
		for _, x := range longer {
			x.err = err
		}
		return nil
	}
	return slices.DeleteFunc(longer, notLonger)
}

// rehash asks peers for their hashes at one revision: the current one of the first that responds.
func (s *Healing) rehash(ctx context.Context, peers []*peerHash) {
	var rev int64
	for _, x := range peers {
		if *x = s.peerHash(ctx, x.member, x.route, rev, hashPatience); x.err == nil && rev == 0 {
			rev = cmp.Or(x.hash.HashRevision, x.hash.Revision) // etcd 3.5 reports only the latter
		}
	}
}
