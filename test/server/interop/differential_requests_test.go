package interop

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"theseus/test/harness/encodings"
)

// The requests of TestDifferential. These are left out, because they crash the real release
// or split a cluster of nothing but that release:
//
//   - Fields that the release does not have: ignore_value and ignore_lease before 3.2; nested
//     transactions, compares of leases and of ranges, and the CORRUPT alarm before 3.3.
//   - At an etcd member up to 3.6, a writing transaction with a top-level range that fails,
//     by its revision or for lack of permission. Only the member that was asked evaluates it.
//   - ignore_value or ignore_lease in a transaction that can delete the key first, which the
//     check for duplicate keys misses for open-ended and nested deletes. etcd panics.
//   - The alarm type NONE, and empty names and permissions. Older releases exit.
//   - A restart of an etcd member. Up to 3.5 it changes which checks apply under an alarm.
//
// Leases do not expire, since that would make a seed's run depend on the clock.

// diffKeys has at most 12 keys: up to that length Go's sort, and so etcd's, keeps ties in order.
var diffKeys = []string{"a", "a1", "a2", "b", "b1", "b2", "c", "c1", "d"}

const diffLeases = 3 // with the ids 1, 2 and 3

// diffGrants are the permissions that each user starts with, through a role of its name.
var diffGrants = []struct {
	user     string
	kind     authpb.Permission_Type
	key, end string
}{
	{"alice", authpb.READWRITE, "a", "b"},
	{"alice", authpb.READ, "b", "c"},
	{"bob", authpb.READWRITE, "b", "c"},
	{"bob", authpb.READWRITE, "c", "d"},
	{"bob", authpb.WRITE, "a1", ""},
	{"reader", authpb.READ, "a", "\x00"},
	{"writer", authpb.WRITE, "a", "e"},
}

var diffUsers = []string{"alice", "bob", "reader", "writer"}

// diffRequest is a call, who makes it, and where.
type diffRequest struct {
	call
	user string // empty: no token
	at   int    // the member
	// encoded is sent in place of the request's canonical encoding, unless it is nil.
	encoded []byte
}

func (r diffRequest) message() proto.Message {
	if r.encoded == nil {
		return r.req
	}
	return verbatim(r.encoded)
}

// verbatim returns a message whose encoding is b.
func verbatim(b []byte) proto.Message {
	m := &emptypb.Empty{}
	m.ProtoReflect().SetUnknown(b)
	return m
}

// diffSource makes random requests that one release understands.
type diffSource struct {
	*rand.Rand
	minor     int
	members   []uint64
	rev       int64 // the current revision
	compacted int64 // the highest revision that a compaction may have been applied at
	authOn    bool
	alarms    []*pb.AlarmRequest // that were raised and not cleared
	values    int
}

// txnLimits say what a transaction must not contain.
type txnLimits struct {
	readOnly      bool
	noTopRange    bool
	noTopRevision bool
	// keepsValues allows ignore_value and ignore_lease, and in turn no delete that could precede them.
	keepsValues bool
}

func pickOne[T any](s *diffSource, of ...T) T { return of[s.IntN(len(of))] }

func (s *diffSource) oneIn(n int) bool { return s.IntN(n) == 0 }

// next returns a request that may change the state. Member 0 is Theseus.
func (s *diffSource) next() diffRequest {
	r := diffRequest{at: s.IntN(len(s.members))}
	if s.authOn {
		r.user = pickOne(s, "root", "root", "root", "alice", "alice", "alice", "bob", "bob", "bob", "writer", "writer", "reader", "")
	}
	n := s.IntN(100)
	if len(s.alarms) > 0 && s.oneIn(8) {
		n = 99 // most writes fail under an alarm, so keep those periods short
	} else if len(s.alarms) > 0 && s.oneIn(4) {
		n = 24 // a delete passes NOSPACE, and so shows which other checks the alarm has left on
	}
	switch {
	case n < 24:
		r.call = call{method: "KV/Put", req: s.put(true)}
	case n < 31:
		r.call = call{method: "KV/DeleteRange", req: s.deleteRange(true)}
	case n < 76:
		strips := r.at != 0 && s.minor < 7
		limits := txnLimits{noTopRevision: strips, noTopRange: strips && s.authOn && r.user != "root", keepsValues: s.oneIn(3)}
		r.call = call{method: "KV/Txn", req: s.txn(limits, 0)}
	case n < 84:
		r.call = call{method: "Lease/LeaseGrant", req: &pb.LeaseGrantRequest{ID: 1 + s.Int64N(diffLeases), TTL: 3600 + s.Int64N(100)}}
	case n < 88:
		r.call = call{method: "Lease/LeaseRevoke", req: &pb.LeaseRevokeRequest{ID: 1 + s.Int64N(diffLeases)}}
	case n < 91:
		rev := max(1, s.rev+1-s.Int64N(10))
		s.compacted = max(s.compacted, min(rev, s.rev))
		r.call = call{method: "KV/Compact", req: &pb.CompactionRequest{Revision: rev, Physical: s.oneIn(2)}}
	case n < 96:
		r.call = s.authChange()
	default:
		r.call = call{method: "Maintenance/Alarm", req: s.alarm()}
		if s.authOn {
			r.user = "root"
		}
	}
	// etcd stores the unknown fields of a permission and returns them. Theseus drops them.
	if s.oneIn(2) && (r.at == 0 || !strings.HasPrefix(r.method, "Auth/")) {
		r.encoded = encodings.Unusual(s.Rand, r.req)
	}
	return r
}

func (s *diffSource) key() []byte { return []byte(pickOne(s, diffKeys...)) }

// span returns one key, a prefix, any two keys (inverted and empty ranges too), or an open range.
func (s *diffSource) span(open bool) (key, end []byte) {
	key = s.key()
	switch n := s.IntN(10); {
	case n < 4:
		return key, nil
	case n < 7:
		return key[:1], []byte{key[0] + 1}
	case n < 9 || !open:
		return key, s.key()
	}
	return pickOne(s, key, []byte{0}), []byte{0}
}

// revision returns one near the present, sometimes compacted or in the future.
func (s *diffSource) revision() int64 { return max(0, s.rev+1-s.Int64N(12)) }

func (s *diffSource) sometimesRevision() int64 {
	if s.oneIn(5) {
		return s.revision()
	}
	return 0
}

func (s *diffSource) put(mayKeep bool) *pb.PutRequest {
	s.values++
	r := &pb.PutRequest{Key: s.key(), Value: fmt.Appendf(nil, "%d.%d", s.IntN(4), s.values), PrevKv: s.oneIn(3)}
	if s.oneIn(10) {
		r.Value = nil
	}
	if s.oneIn(3) {
		r.Lease = 1 + s.Int64N(diffLeases)
	}
	if mayKeep && s.minor >= 2 && s.oneIn(5) {
		r.Value, r.IgnoreValue = nil, true
	}
	if mayKeep && s.minor >= 2 && s.oneIn(5) {
		r.Lease, r.IgnoreLease = 0, true
	}
	return r
}

func (s *diffSource) deleteRange(open bool) *pb.DeleteRangeRequest {
	key, end := s.span(open)
	return &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: s.oneIn(3)}
}

func (s *diffSource) rangeKeys() *pb.RangeRequest {
	key, end := s.span(true)
	r := &pb.RangeRequest{
		Key: key, RangeEnd: end, Revision: s.sometimesRevision(), Serializable: true, KeysOnly: s.oneIn(4), CountOnly: s.oneIn(8),
		MinModRevision: s.sometimesRevision(), MaxModRevision: s.sometimesRevision(),
		MinCreateRevision: s.sometimesRevision(), MaxCreateRevision: s.sometimesRevision(),
	}
	if s.oneIn(2) {
		r.Limit = s.Int64N(4)
	}
	if s.oneIn(2) {
		r.SortOrder, r.SortTarget = pb.RangeRequest_SortOrder(s.IntN(3)), pb.RangeRequest_SortTarget(s.IntN(5))
	}
	if s.minor == 0 { // it ignores these options, and Theseus does not
		r.MinModRevision, r.MaxModRevision, r.MinCreateRevision, r.MaxCreateRevision = 0, 0, 0, 0
		if r.SortOrder == pb.RangeRequest_NONE {
			r.SortTarget = pb.RangeRequest_KEY
		}
	}
	return r
}

func (s *diffSource) compare(l txnLimits) *pb.Compare {
	c := &pb.Compare{Key: s.key(), Result: pb.Compare_CompareResult(s.IntN(4)), Target: pb.Compare_CompareTarget(s.IntN(4))}
	if s.minor == 0 && l.readOnly && c.Result == pb.Compare_NOT_EQUAL { // 3.0 misreads it, and Theseus refuses it
		c.Result = pb.Compare_EQUAL
	}
	if s.minor >= 3 {
		c.Key, c.RangeEnd = s.span(true)
		c.Target = pb.Compare_CompareTarget(s.IntN(5))
	}
	switch {
	case s.oneIn(12) && (!l.readOnly || s.minor >= 3):
		// No operand. Before 3.3 that counts as equal, which Theseus imitates only for writes.
	case c.Target == pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: s.Int64N(3)}
	case c.Target == pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: pickOne(s, 0, s.revision())}
	case c.Target == pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: pickOne(s, 0, s.revision())}
	case c.Target == pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: []byte(pickOne(s, "", "1", "2"))}
	default:
		c.TargetUnion = &pb.Compare_Lease{Lease: s.Int64N(diffLeases + 1)}
	}
	return c
}

func (s *diffSource) txn(l txnLimits, depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{}
	for range pickOne(s, 0, 0, 1, 1, 2) {
		r.Compare = append(r.Compare, s.compare(l))
	}
	for range pickOne(s, 1, 1, 2, 3) {
		r.Success = append(r.Success, s.op(l, depth))
	}
	for range pickOne(s, 0, 0, 1, 2) {
		r.Failure = append(r.Failure, s.op(l, depth))
	}
	return r
}

func (s *diffSource) op(l txnLimits, depth int) *pb.RequestOp {
	for {
		switch n := s.IntN(10); {
		case n < 4 && !l.readOnly:
			return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: s.put(l.keepsValues)}}
		case n >= 4 && n < 6 && !l.readOnly && (!l.keepsValues || depth == 0):
			return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: s.deleteRange(!l.keepsValues)}}
		case n >= 6 && n < 8 && (!l.noTopRange || depth > 0):
			r := s.rangeKeys()
			if l.noTopRevision && depth == 0 {
				r.Revision = 0
			}
			return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
		case n >= 8 && s.minor >= 3 && depth < 2:
			return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: s.txn(l, depth+1)}}
		}
	}
}

// authChange changes what a user may do. Each key has one range only, because the order of
// permissions with equal keys depends on the Go release that built etcd.
func (s *diffSource) authChange() call {
	name, role := pickOne(s, diffUsers...), pickOne(s, diffUsers...)
	span := pickOne(s, [2]string{"a2", "b1"}, [2]string{"b2", ""}, [2]string{"c1", "\x00"})
	key, end := []byte(span[0]), []byte(span[1])
	switch n := s.IntN(6); {
	case n < 2:
		perm := &authpb.Permission{PermType: authpb.Permission_Type(s.IntN(3)), Key: key, RangeEnd: end}
		return call{method: "Auth/RoleGrantPermission", req: &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: perm}}
	case n < 4:
		return call{method: "Auth/RoleRevokePermission", req: &pb.AuthRoleRevokePermissionRequest{Role: role, Key: key, RangeEnd: end}}
	case n < 5 || name == role:
		return call{method: "Auth/UserGrantRole", req: &pb.AuthUserGrantRoleRequest{User: name, Role: role}}
	}
	return call{method: "Auth/UserRevokeRole", req: &pb.AuthUserRevokeRoleRequest{Name: name, Role: role}}
}

// alarm clears an alarm that is raised, or raises one for a member or for an unknown id.
func (s *diffSource) alarm() *pb.AlarmRequest {
	if len(s.alarms) > 0 && (len(s.alarms) > 2 || !s.oneIn(3)) {
		i := s.IntN(len(s.alarms))
		raised := s.alarms[i]
		s.alarms = slices.Delete(s.alarms, i, i+1)
		return &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: raised.MemberID, Alarm: raised.Alarm}
	}
	r := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: pickOne(s, append([]uint64{7}, s.members...)...), Alarm: pb.AlarmType_NOSPACE}
	if s.minor >= 3 && s.oneIn(3) {
		r.Alarm = pb.AlarmType_CORRUPT
	}
	s.alarms = append(s.alarms, r)
	return r
}
