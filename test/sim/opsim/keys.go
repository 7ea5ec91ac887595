package opsim

import (
	"maps"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func inRange(key string, from, end []byte) bool {
	if len(end) == 0 {
		return key == string(from)
	}
	return key >= string(from) && (string(end) == "\x00" || key < string(end))
}

func (v Value) keyValue(key string) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(key), Value: []byte(v.Text), ModRevision: v.Revision, Lease: v.Lease}
}

// get returns the keys of commands. Clients' keys add to the count, and one key stands for their content.
func (s *Server) get(q *pb.RangeRequest, r *pb.RangeResponse) error {
	e := s.Data.Last
	switch {
	case e == nil, !q.Serializable && !s.follows(s.Leader):
		return errWait
	case q.Revision > e.Revision:
		return rpctypes.ErrGRPCFutureRev
	case q.Revision > 0:
		e = e.atRevision(q.Revision)
	}
	r.Header = s.header()
	for _, key := range slices.Sorted(maps.Keys(e.State.Keys)) {
		if inRange(key, q.Key, q.RangeEnd) {
			r.Kvs, r.Count = append(r.Kvs, e.State.Keys[key].keyValue(key)), r.Count+1
		}
	}
	if inRange("client", q.Key, q.RangeEnd) {
		content := Value{Text: strconv.Itoa(int(e.Hash ^ s.Data.Damage))}
		r.Kvs, r.Count = slices.Insert(r.Kvs, 0, content.keyValue("client")), r.Count+e.Revision
	}
	return nil
}

// writable returns the error of a write while an alarm is active.
func (s *State) writable() error {
	switch {
	case len(s.Alarms) == 0:
		return nil
	case s.Alarms[0].Type == pb.AlarmType_CORRUPT:
		return rpctypes.ErrGRPCCorrupt
	}
	return rpctypes.ErrGRPCNoSpace
}

func (s *Server) put(q *pb.PutRequest, r *pb.PutResponse) error {
	if err := s.State().writable(); err != nil {
		return err
	}
	if q.Lease != 0 && s.State().lease(q.Lease) < 0 {
		return rpctypes.ErrGRPCLeaseNotFound
	}
	e := s.next(func(state *State) {
		keys := map[string]Value{}
		maps.Copy(keys, state.Keys)
		keys[string(q.Key)] = Value{Text: string(q.Value), Revision: s.Data.Last.Revision + 1, Lease: q.Lease}
		state.Keys = keys
	}).revise()
	if e.Key = string(q.Key); !s.Leader.commit(e) {
		return errWait
	}
	w := s.Host.w
	close(w.written)
	w.written, r.Header = make(chan struct{}), s.header()
	return nil
}

func (s *State) dropKeys(drop func(string, Value) bool) {
	s.Keys = maps.Clone(s.Keys)
	maps.DeleteFunc(s.Keys, drop)
}

func (s *Server) deleteRange(q *pb.DeleteRangeRequest, r *pb.DeleteRangeResponse) error {
	r.Header = s.header()
	return s.propose(func(state *State) {
		state.dropKeys(func(key string, _ Value) bool { return inRange(key, q.Key, q.RangeEnd) })
	})
}

// txn serves transactions that test revisions for equality.
func (c *connection) txn(s *Server, q *pb.TxnRequest, r *pb.TxnResponse) (err error) {
	r.Header, r.Succeeded = s.header(), true
	for _, test := range q.Compare {
		if test.Target != pb.Compare_MOD || test.Result != pb.Compare_EQUAL {
			return c.p.unmodelled("the comparison " + test.String())
		}
		r.Succeeded = r.Succeeded && s.State().Keys[string(test.Key)].Revision == test.GetModRevision()
	}
	ops := q.Failure
	if r.Succeeded {
		ops = q.Success
	}
	for _, op := range ops {
		got := &pb.RangeResponse{}
		switch {
		case op.GetRequestPut() != nil:
			err = s.put(op.GetRequestPut(), &pb.PutResponse{})
		case op.GetRequestDeleteRange() != nil:
			err = s.deleteRange(op.GetRequestDeleteRange(), &pb.DeleteRangeResponse{})
		default:
			err = s.get(op.GetRequestRange(), got)
		}
		if err != nil {
			return err
		}
		r.Responses = append(r.Responses, &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: got}})
	}
	return nil
}

func (s *Server) grant(q *pb.LeaseGrantRequest, r *pb.LeaseGrantResponse) error {
	if err := s.State().writable(); err != nil {
		return err
	}
	if s.State().lease(q.ID) >= 0 {
		return rpctypes.ErrGRPCLeaseExist
	}
	if r.Header, r.ID, r.TTL = s.header(), q.ID, q.TTL; r.ID == 0 {
		r.ID = int64(s.Data.Last.Index)
	}
	return s.setLease(r.ID, r.TTL)
}

// setLease grants or renews a lease.
func (s *Server) setLease(id, ttl int64) error {
	return s.propose(func(state *State) {
		others := without(state.Leases, func(l Lease) bool { return l.ID == id })
		state.Leases = append(others, Lease{ID: id, TTL: ttl, Expires: time.Now().Unix() + ttl})
	})
}

func (s *Server) revoke(id int64) error {
	if s.State().lease(id) < 0 {
		return rpctypes.ErrGRPCLeaseNotFound
	}
	err := s.propose(func(state *State) {
		state.Leases = without(state.Leases, func(l Lease) bool { return l.ID == id })
		state.dropKeys(func(_ string, v Value) bool { return v.Lease == id })
	})
	s.Leader.decideVersion() // the lease may have been the version pin
	return err
}

func (s *Server) timeToLive(id int64, r *pb.LeaseTimeToLiveResponse) {
	r.Header, r.ID, r.TTL = s.header(), id, -1
	if i := s.State().lease(id); i >= 0 {
		l := s.State().Leases[i]
		r.TTL, r.GrantedTTL = max(l.Expires-time.Now().Unix(), 0), l.TTL
	}
}

func (s *Server) expireLeases() {
	for _, l := range s.State().Leases {
		if l.Expires < time.Now().Unix() {
			_ = s.revoke(l.ID) // tried again at the next write
		}
	}
}
