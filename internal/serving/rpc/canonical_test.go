package rpc

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/serving/server"
	"theseus/internal/storage/wal"
	"theseus/test/harness/encodings"
)

type loggedCall struct {
	method string
	req    proto.Message
}

// loggedCalls are calls that write an entry each, and can be repeated in this order.
func loggedCalls() []loggedCall {
	key := []byte("k")
	txn := &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key, TargetUnion: &pb.Compare_Version{}}},
		Success: []*pb.RequestOp{opDelete(&pb.DeleteRangeRequest{Key: key})},
	}
	nested := &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}}}
	perm := &authpb.Permission{Key: key}
	return []loggedCall{
		{pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{ID: 7, TTL: 600}},
		{pb.KV_Put_FullMethodName, &pb.PutRequest{Key: key, Lease: 7, PrevKv: true}},
		{pb.KV_DeleteRange_FullMethodName, &pb.DeleteRangeRequest{Key: key}},
		{pb.KV_Txn_FullMethodName, txn},
		{pb.KV_Txn_FullMethodName, nested},
		{pb.Lease_LeaseRevoke_FullMethodName, &pb.LeaseRevokeRequest{ID: 7}},
		{pb.Auth_RoleAdd_FullMethodName, &pb.AuthRoleAddRequest{Name: "r"}},
		{pb.Auth_RoleGrantPermission_FullMethodName, &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: perm}},
		{pb.Auth_RoleRevokePermission_FullMethodName, &pb.AuthRoleRevokePermissionRequest{Role: "r", Key: key}},
		{pb.Auth_RoleDelete_FullMethodName, &pb.AuthRoleDeleteRequest{Role: "r"}},
	}
}

// TestLogHoldsOnlyCanonicalEntries sends unusual encodings on each path to the log, and reads the WAL.
func TestLogHoldsOnlyCanonicalEntries(t *testing.T) {
	var walDir string
	m := newMember(t, func(o *server.Options, _ *Options) {
		walDir = t.TempDir() + "/wal"
		o.WALDir = walDir
	})
	conn, ctx, r := m.conn(), short10(t), rand.New(rand.NewPCG(1, 2))
	must := func(_ proto.Message, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const rounds = 40
	for round := range rounds {
		if round == rounds/2 { // any alarm moves writes from the fast path to the blocking one
			must(m.srv.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: 9}))
		}
		for _, c := range loggedCalls() {
			sent := &emptypb.Empty{}
			sent.ProtoReflect().SetUnknown(encodings.Unusual(r, c.req))
			must(nil, conn.Invoke(ctx, c.method, sent, &emptypb.Empty{}))
		}
	}

	// An in-process caller can pass bytes of its own, and a request with unknown fields.
	must(m.srv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("k")}, []byte("\x0a\x01k\x12\x00")))
	role := &pb.AuthRoleAddRequest{Name: "r"}
	role.ProtoReflect().SetUnknown([]byte("\x08\x01")) // the name as a number, on which etcd 3.5 panics
	must(m.srv.RoleAdd(ctx, role))

	m.stop()
	log, err := wal.Read(walDir, wal.Snapshot{}, wal.Options{})
	must(nil, err)
	if checked := checkCanonical(t, log.Entries); checked < rounds*len(loggedCalls()) {
		t.Errorf("the log has only %d requests", checked)
	}
}

func checkCanonical(t *testing.T, entries []raftpb.Entry) (checked int) {
	t.Helper()
	for _, e := range entries {
		if kind, _ := api.Classify(e.Data); e.Type != raftpb.EntryNormal || kind != api.Internal {
			continue
		}
		var request pb.InternalRaftRequest
		if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(e.Data, &request); err != nil {
			t.Fatalf("entry %d: %v", e.Index, err)
		}
		want, err := proto.MarshalOptions{Deterministic: true}.Marshal(&request)
		if err != nil || !bytes.Equal(e.Data, want) {
			t.Fatalf("entry %d is %x, and etcd would write %x (%v)", e.Index, e.Data, want, err)
		}
		checked++
	}
	return checked
}
