package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"theseus/birth"
	"theseus/internal/hexid"
	"theseus/internal/wait"
	"theseus/member"
	"theseus/opening"
)

const (
	// standingTimeout bounds one round of questions, and standingPause lies between two.
	standingTimeout = 2 * time.Second
	standingPause   = time.Second
)

// removedBy stops this member, which a peer reports as removed.
func (s *core) removedBy(peer uint64) {
	s.log.Error("the member has been permanently removed from the cluster", hexid.Field("local-member-id", s.id), hexid.Field("remote-peer-id", peer),
		zap.String("next", "to bring it back as a new member, run "+birth.ReplaceCommand(s.o.Name)))
	s.end(ErrRemoved)
}

// isRemoved reports whether a member was removed, also by a forced start whose entries are not
// applied yet. Such a member may be alive, and must not reach raft or be dialed under this one's ID.
func (s *core) isRemoved(id uint64) bool {
	return s.members().Removed(id) || slices.Contains(s.start.Dropped, id)
}

// foreignCluster asks the given members about this one, and stops it if it was removed. It returns
// the other cluster that most of them belong to, or 0.
func (s *core) foreignCluster(ctx context.Context, members []member.Member) uint64 {
	ctx, cancel := context.WithTimeout(ctx, standingTimeout)
	defer cancel()
	at := s.opener.AskStanding(ctx, opening.Cluster{ID: s.clusterID, Self: s.id, Members: members})
	if at.RemovedBy != 0 {
		s.removedBy(at.RemovedBy)
	}
	return at.Foreign
}

// pollStanding sends each result of foreignCluster until ctx ends.
func (s *core) pollStanding(ctx context.Context, results chan<- uint64) {
	// A member that joined later has its name only in the entries that are being replayed.
	_ = s.state.Applied.Wait(ctx, s.start.Committed) // fails only with ctx
	members := slices.Clone(s.start.Logged)
	for i := range members {
		if m, ok := s.members().Member(members[i].ID); ok {
			members[i].Name = m.Name
		}
	}
	for ; ctx.Err() == nil; wait.Pause(ctx, standingPause) {
		select {
		case results <- s.foreignCluster(ctx, members):
		case <-ctx.Done():
		}
	}
}

// watchStanding stops a serving member that has no leader because another cluster has taken over
// the addresses of its peers. It would serve stale serializable reads for ever.
func (s *Server) watchStanding() {
	for range wait.Every(s.ctx, standingPause, nil) {
		if s.Leader() != 0 {
			continue
		}
		if other := s.foreignCluster(s.ctx, s.members().Members()); other != 0 {
			s.end(errors.New(birth.Superseded(s.o.Name, s.clusterID, other).Error()))
			return
		}
	}
}
