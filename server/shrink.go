package server

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/access"
	"theseus/api"
	"theseus/machine"
	"theseus/node"
	"theseus/replica"
	"theseus/state"
)

// mayShrink tells whether a transaction is refused for want of space, unless it shrinks the store.
func (s *kvService) mayShrink(r *pb.TxnRequest) bool {
	return !s.o.KeepNoSpaceAlarm && len(s.alarms.NoSpace(r)) > 0 && machine.TxnCost(r) > 0
}

// shrink carries out a transaction that makes room in a full store; ok is false, and nothing is done, if
// it makes none. Every member refuses puts under NOSPACE when it applies them, and those that run etcd
// cannot be told otherwise. So the alarms end with the entries before it, and begin again with those after it.
func (s *kvService) shrink(ctx context.Context, r *pb.TxnRequest, body []byte) (o Outcome, ok bool) {
	h, err := s.Identify(ctx, access.CredentialsOf(ctx))
	if err != nil || s.LinearizableReadNotify(ctx) != nil {
		return o, false
	}
	err = s.state.Holding(func(st *state.Store) error {
		ok = st.Machine.CheckTxn(h, r) == nil && st.Machine.Shrinks(r)
		return nil
	})
	if err != nil || !ok {
		return o, false
	}
	c, alarms := newCall(), s.alarms.NoSpace(r)
	p := s.entry(h, api.FieldTxn, body)
	if !s.expect(h.ID, api.FieldTxn, &p, c) {
		return s.await(ctx, 0, c), true
	}
	all := append(s.alarmEntries(pb.AlarmRequest_DEACTIVATE, alarms), p)
	if err := s.node.Propose(append(all, s.alarmEntries(pb.AlarmRequest_ACTIVATE, alarms)...)...); err != nil {
		s.fail(h.ID, err)
	}
	return s.await(ctx, h.ID, c), true
}

// alarmEntries are proposals of the member itself, for which nobody waits.
func (s *kvService) alarmEntries(do pb.AlarmRequest_AlarmAction, members []uint64) (ps []node.Proposal) {
	for _, id := range members {
		h := s.RootHeader()
		p := s.entry(h, api.FieldAlarm, encoded(&pb.AlarmRequest{Action: do, MemberID: id, Alarm: pb.AlarmType_NOSPACE}, nil))
		if s.expect(h.ID, api.FieldAlarm, &p, replica.Nobody{}) {
			ps = append(ps, p)
		}
	}
	return ps
}
