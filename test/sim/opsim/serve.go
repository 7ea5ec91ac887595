package opsim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"theseus/internal/etcd/version"
)

// serve answers a unary request. It returns errWait where a member would wait for its leader.
func (c *connection) serve(s *Server, request, response any) error {
	if err := c.admit(s, request); err != nil {
		return err
	}
	switch q := request.(type) {
	case *pb.StatusRequest:
		s.status(response.(*pb.StatusResponse))
		return nil
	case *pb.HashKVRequest:
		return s.hashKV(q, response.(*pb.HashKVResponse))
	case *pb.RangeRequest:
		return s.get(q, response.(*pb.RangeResponse))
	case *emptypb.Empty, *wrapperspb.StringValue: // the calls that only later releases of Theseus have
		return status.Error(codes.Unimplemented, "unknown method")
	case *pb.MoveLeaderRequest:
		return s.moveLeader(q.TargetID)
	case *pb.MemberListRequest:
		if q.Linearizable && !s.follows(s.Leader) {
			return errWait
		}
		r := response.(*pb.MemberListResponse)
		r.Header, r.Members = s.header(), s.State().memberList()
		r.Members = slices.DeleteFunc(r.Members, func(m *pb.Member) bool { return m.ID == s.rejected })
		return nil
	case *pb.AuthenticateRequest:
		if s.follows(s.Leader) && !s.State().Auth {
			return rpctypes.ErrGRPCAuthNotEnabled
		}
	}
	if !s.follows(s.Leader) {
		return errWait
	}
	return c.serveWithLeader(s, request, response)
}

func (c *connection) serveWithLeader(s *Server, request, response any) error {
	switch q := request.(type) {
	case *pb.AuthenticateRequest:
		if password := s.State().passwordOf(q.Name); password != "" && password != q.Password {
			return rpctypes.ErrGRPCAuthFailed
		}
		response.(*pb.AuthenticateResponse).Token = "token"
		return nil
	case *pb.AuthUserListRequest:
		return nil
	case *pb.MemberAddRequest:
		return s.addMember(q, response.(*pb.MemberAddResponse))
	case *pb.MemberRemoveRequest:
		return s.removeMember(q.ID)
	case *pb.MemberUpdateRequest:
		return s.updateMember(q)
	case *pb.MemberPromoteRequest:
		return s.Leader.promote(q.ID)
	case *pb.DowngradeRequest:
		return s.downgrade(q)
	case *pb.AlarmRequest:
		return s.alarm(q, response.(*pb.AlarmResponse))
	case *pb.PutRequest:
		return s.put(q, response.(*pb.PutResponse))
	case *pb.TxnRequest:
		return c.txn(s, q, response.(*pb.TxnResponse))
	case *pb.DeleteRangeRequest:
		return s.deleteRange(q, response.(*pb.DeleteRangeResponse))
	case *pb.LeaseGrantRequest:
		return s.grant(q, response.(*pb.LeaseGrantResponse))
	case *pb.LeaseRevokeRequest:
		response.(*pb.LeaseRevokeResponse).Header = s.header()
		return s.revoke(q.ID)
	case *pb.LeaseTimeToLiveRequest:
		s.timeToLive(q.ID, response.(*pb.LeaseTimeToLiveResponse))
		return nil
	case *pb.LeaseLeasesRequest:
		r := response.(*pb.LeaseLeasesResponse)
		for _, l := range s.State().Leases {
			r.Leases = append(r.Leases, &pb.LeaseStatus{ID: l.ID})
		}
		return nil
	}
	return c.serveAuth(s, request, response)
}

// admit rejects what a learner does not serve, and what needs a login.
func (c *connection) admit(s *Server, request any) error {
	forLearner, open := false, false
	switch q := request.(type) {
	case *pb.StatusRequest:
		forLearner = true
		open = !c.p.w.slowLogin // only releases that want a login here show a slow one to top
	case *pb.RangeRequest:
		forLearner = q.Serializable
	case *pb.AuthenticateRequest, *pb.MemberListRequest:
		open = true
	}
	switch {
	case s.learner() && !forLearner:
		return rpctypes.ErrGRPCNotSupportedForLearner
	case s.State().Auth && !c.root && !open:
		return rpctypes.ErrGRPCUserEmpty
	}
	return nil
}

// propose commits a change through the member's leader.
func (s *Server) propose(change func(*State)) error {
	if !s.Leader.Propose(change) {
		return errWait
	}
	return nil
}

func (s *Server) header() *pb.ResponseHeader {
	h := &pb.ResponseHeader{ClusterId: s.Data.ClusterID, MemberId: s.Data.MemberID, RaftTerm: s.Data.Term, Revision: 1}
	if s.Data.Last != nil {
		h.Revision = s.Data.Last.Revision
	}
	return h
}

func (s *Server) status(r *pb.StatusResponse) {
	r.Header, r.Version, r.RaftTerm, r.IsLearner = s.header(), s.Program.Version.String(), s.Data.Term, s.learner()
	r.DbSize, r.DbSizeInUse = dbBytes, dbBytes
	if e := s.Data.Last; e != nil {
		r.RaftIndex, r.RaftAppliedIndex = e.Index, e.Index
	}
	if s.Leader != nil {
		r.Leader = s.Leader.Data.MemberID
	} else {
		r.Errors = append(r.Errors, "etcdserver: no leader")
	}
	state := s.State()
	for _, a := range state.Alarms {
		r.Errors = append(r.Errors, fmt.Sprintf("memberID:%d alarm:%s ", a.Member, a.Type))
	}
	if state.Downgrade.Enabled && s.Program.Version.AtLeast(version.V3_6) {
		r.DowngradeInfo = &pb.DowngradeInfo{Enabled: true, TargetVersion: state.Downgrade.Target.String()}
	}
}

func (s *Server) hashKV(q *pb.HashKVRequest, r *pb.HashKVResponse) error {
	e := s.Data.Last
	if e == nil || q.Revision > e.Revision {
		return rpctypes.ErrGRPCFutureRev
	}
	if q.Revision > 0 {
		e = e.atRevision(q.Revision)
	}
	r.Header, r.Hash, r.HashRevision, r.CompactRevision = s.header(), e.Hash^s.Data.Damage, e.Revision, -1
	return nil
}

func (s *Server) alarm(q *pb.AlarmRequest, r *pb.AlarmResponse) error {
	if alarm := (Alarm{q.MemberID, q.Alarm}); q.Action != pb.AlarmRequest_GET {
		return s.propose(func(state *State) {
			state.Alarms = without(state.Alarms, func(a Alarm) bool { return a == alarm })
			if q.Action == pb.AlarmRequest_ACTIVATE {
				state.Alarms = append(state.Alarms, alarm)
			}
		})
	}
	for _, a := range s.State().Alarms {
		r.Alarms = append(r.Alarms, &pb.AlarmMember{MemberID: a.Member, Alarm: a.Type})
	}
	return nil
}

func (s *State) memberList() (all []*pb.Member) {
	for _, m := range s.Members {
		one := &pb.Member{ID: m.ID, Name: m.Name, PeerURLs: strings.Split(m.PeerURL, ","), IsLearner: m.Learner}
		if m.ClientURL != "" {
			one.ClientURLs = strings.Split(m.ClientURL, ",")
		}
		all = append(all, one)
	}
	return all
}

// peer returns the member with this ID if s has a connection to it, or is that member.
func (s *Server) peer(id uint64) *Server {
	for _, p := range s.Host.w.peers(s) {
		if p.Data.MemberID == id {
			return p
		}
	}
	return nil
}

func (s *Server) moveLeader(id uint64) error {
	switch heir := s.peer(id); {
	case !s.leads():
		return rpctypes.ErrGRPCNotLeader
	case !s.State().votes(id):
		return rpctypes.ErrGRPCBadLeaderTransferee
	case heir == nil || !heir.follows(s) || !s.Host.w.electable(heir, s):
		return errWait
	case heir != s:
		s.Host.w.crown(heir)
	}
	return nil
}

// steadyAfter is how long a peer must have been connected to count in a change of the membership.
const steadyAfter = 5 * time.Second

// steadyVoters counts the voters, apart from one, that s has been connected to for long enough.
func (s *Server) steadyVoters(except uint64) (n int) {
	for _, p := range s.Host.w.peers(s) {
		steady := p == s || min(time.Since(p.listeningAt), time.Since(s.listeningAt)) >= steadyAfter
		if id := p.Data.MemberID; steady && id != except && s.State().votes(id) {
			n++
		}
	}
	return n
}

func (s *Server) addMember(q *pb.MemberAddRequest, r *pb.MemberAddResponse) error {
	state := s.State()
	switch {
	case s.steadyVoters(0) < state.Voters():
		return rpctypes.ErrGRPCUnhealthy
	case slices.ContainsFunc(state.Members, func(m Member) bool { return m.PeerURL == q.PeerURLs[0] }):
		return rpctypes.ErrGRPCPeerURLExist
	case q.IsLearner && len(state.Members)-state.Voters() >= s.maxLearners():
		return rpctypes.ErrGRPCTooManyLearners
	}
	m := Member{ID: s.Host.w.rand.Uint64(), PeerURL: q.PeerURLs[0], Learner: q.IsLearner}
	err := s.propose(func(state *State) { state.setMember(m) })
	r.Header, r.Members = s.header(), s.State().memberList()
	r.Member = &pb.Member{ID: m.ID, PeerURLs: q.PeerURLs, IsLearner: m.Learner}
	return err
}

func (s *Server) removeMember(id uint64) error {
	m, ok := s.State().Member(id)
	switch {
	case !ok:
		return rpctypes.ErrGRPCMemberNotFound
	case !m.Learner && s.peer(id) != nil && s.steadyVoters(id) <= (s.State().Voters()-1)/2:
		return rpctypes.ErrGRPCUnhealthy
	}
	return s.propose(func(state *State) {
		state.Members = without(state.Members, func(m Member) bool { return m.ID == id })
		state.Removed = append(slices.Clone(state.Removed), id)
	})
}

func (s *Server) promote(id uint64) error {
	m, ok := s.State().Member(id)
	switch learner := s.peer(id); {
	case !ok:
		return rpctypes.ErrGRPCMemberNotFound
	case !m.Learner:
		return rpctypes.ErrGRPCMemberNotLearner
	case learner == nil || !learner.follows(s):
		return rpctypes.ErrGRPCLearnerNotReady
	}
	m.Learner = false
	return s.propose(func(state *State) { state.setMember(m) })
}
