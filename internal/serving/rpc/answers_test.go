package rpc

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"theseus/internal/etcd/electionpb"
	"theseus/internal/etcd/lockpb"
	"theseus/test/harness/cluster"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file of answers from a real etcd 3.7")

const answersFile = "testdata/answers.golden"

// rawCodec sends and receives encoded messages.
type rawCodec struct{}

func (rawCodec) Marshal(v any) ([]byte, error) { return v.([]byte), nil }
func (rawCodec) Unmarshal(b []byte, v any) error {
	*(v.(*[]byte)) = append([]byte{}, b...)
	return nil
}
func (rawCodec) Name() string { return "proto" }

// question is one request of the golden script.
type question struct {
	name string
	ask  func(ctx context.Context, cc *grpc.ClientConn) error
}

func raw(path string, b ...byte) func(context.Context, *grpc.ClientConn) error {
	return func(ctx context.Context, cc *grpc.ClientConn) error {
		var out []byte
		return cc.Invoke(ctx, path, b, &out, grpc.ForceCodec(rawCodec{}))
	}
}

// call makes a question of a typed method.
func call[C, Req, Resp any](client func(grpc.ClientConnInterface) C, method func(C, context.Context, Req, ...grpc.CallOption) (Resp, error), r Req, md ...string) func(context.Context, *grpc.ClientConn) error {
	return func(ctx context.Context, cc *grpc.ClientConn) error {
		_, err := method(client(cc), metadata.AppendToOutgoingContext(ctx, md...), r)
		return err
	}
}

func kvQuestions() []question {
	k, kv := []byte("k"), pb.NewKVClient
	return []question{
		{"put", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: k, Value: k})},
		{"put, no key", call(kv, pb.KVClient.Put, &pb.PutRequest{})},
		{"put, value though ignored", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: k, Value: k, IgnoreValue: true})},
		{"put, lease though ignored", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: k, Lease: 1, IgnoreLease: true})},
		{"put, ignore value of nothing", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: []byte("none"), IgnoreValue: true})},
		{"put, unknown lease", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: k, Lease: 77})},
		{"put, 1.5 MiB", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: k, Value: make([]byte, 3<<19)})},
		{"put, 2 MiB", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: k, Value: make([]byte, 2<<20)})},
		{"put, leader required", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: k}, "hasleader", "true")},
		{"put, junk token", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: k}, "token", "junk")},
		{"put, odd client version", call(kv, pb.KVClient.Put, &pb.PutRequest{Key: k}, "client-api-version", "what?")},
		{"put, unknown field", raw(pb.KV_Put_FullMethodName, 0x0a, 1, 'k', 0x7a, 1, 'x')},
		{"put, key as number", raw(pb.KV_Put_FullMethodName, 0x08, 1)},
		{"put, no request", raw(pb.KV_Put_FullMethodName)},
		{"put, bad bytes", raw(pb.KV_Put_FullMethodName, 0xff)},
		{"range, cut bytes", raw(pb.KV_Range_FullMethodName, 0x0a, 5, 1)},
		{"range, no key", call(kv, pb.KVClient.Range, &pb.RangeRequest{})},
		{"range, negative numbers", call(kv, pb.KVClient.Range, &pb.RangeRequest{Key: k, Revision: -5, Limit: -1})},
		{"range, future", call(kv, pb.KVClient.Range, &pb.RangeRequest{Key: k, Revision: 1 << 40})},
		{"range, sort order", call(kv, pb.KVClient.Range, &pb.RangeRequest{Key: k, SortOrder: 7})},
		{"range, sort target", call(kv, pb.KVClient.Range, &pb.RangeRequest{Key: k, SortTarget: 7})},
		{"delete, no key", call(kv, pb.KVClient.DeleteRange, &pb.DeleteRangeRequest{})},
		{"delete, upside down", call(kv, pb.KVClient.DeleteRange, &pb.DeleteRangeRequest{Key: k, RangeEnd: []byte("a")})},
		{"txn, empty", call(kv, pb.KVClient.Txn, &pb.TxnRequest{})},
		{"txn, 129 operations", call(kv, pb.KVClient.Txn, &pb.TxnRequest{Success: puts(129)})},
		{"txn, empty operation", call(kv, pb.KVClient.Txn, &pb.TxnRequest{Success: ops{{}}})},
		{"txn, key twice", call(kv, pb.KVClient.Txn, &pb.TxnRequest{Success: ops{put("a"), put("a")}})},
		{"txn, unknown lease", call(kv, pb.KVClient.Txn, &pb.TxnRequest{Success: ops{opPut(&pb.PutRequest{Key: k, Lease: 77})}})},
		{"txn, range in the future", call(kv, pb.KVClient.Txn, &pb.TxnRequest{Success: ops{opRange(&pb.RangeRequest{Key: k, Revision: 1 << 40})}})},
		{"txn, ignore value of nothing", call(kv, pb.KVClient.Txn, &pb.TxnRequest{Success: ops{opPut(&pb.PutRequest{Key: []byte("none"), IgnoreValue: true})}})},
		{"txn, nested empty operation", call(kv, pb.KVClient.Txn, &pb.TxnRequest{Failure: ops{txnOp(nil, ops{{}})}})},
		{"compact, future", call(kv, pb.KVClient.Compact, &pb.CompactionRequest{Revision: 1 << 40})},
		{"compact, 2", call(kv, pb.KVClient.Compact, &pb.CompactionRequest{Revision: 2, Physical: true})},
		{"compact, 2 again", call(kv, pb.KVClient.Compact, &pb.CompactionRequest{Revision: 2})},
		{"compact, negative", call(kv, pb.KVClient.Compact, &pb.CompactionRequest{Revision: -1})},
		{"range, compacted", call(kv, pb.KVClient.Range, &pb.RangeRequest{Key: k, Revision: 1})},
		{"put, gzip", func(ctx context.Context, cc *grpc.ClientConn) error {
			_, err := kv(cc).Put(ctx, &pb.PutRequest{Key: k, Value: make([]byte, 1000)}, grpc.UseCompressor(gzip.Name))
			return err
		}},
		{"unknown method", raw("/etcdserverpb.KV/Nope")},
		{"unknown service", raw("/nope.Nope/Nope")},
		{"no path", raw("/nope")},
	}
}

func leaseQuestions() []question {
	l := pb.NewLeaseClient
	return []question{
		{"grant", call(l, pb.LeaseClient.LeaseGrant, &pb.LeaseGrantRequest{ID: 5, TTL: 100})},
		{"grant, again", call(l, pb.LeaseClient.LeaseGrant, &pb.LeaseGrantRequest{ID: 5, TTL: 100})},
		{"grant, negative", call(l, pb.LeaseClient.LeaseGrant, &pb.LeaseGrantRequest{ID: -5, TTL: -100})},
		{"grant, too long", call(l, pb.LeaseClient.LeaseGrant, &pb.LeaseGrantRequest{TTL: 9_000_000_001})},
		{"revoke, unknown", call(l, pb.LeaseClient.LeaseRevoke, &pb.LeaseRevokeRequest{ID: 77})},
		{"revoke", call(l, pb.LeaseClient.LeaseRevoke, &pb.LeaseRevokeRequest{ID: 5})},
		{"time to live, unknown", call(l, pb.LeaseClient.LeaseTimeToLive, &pb.LeaseTimeToLiveRequest{ID: 77})},
		{"leases", call(l, pb.LeaseClient.LeaseLeases, &pb.LeaseLeasesRequest{})},
		{"lock, unknown lease", call(lockpb.NewLockClient, lockpb.LockClient.Lock, &lockpb.LockRequest{Name: []byte("l"), Lease: 77})},
		{"lock", call(lockpb.NewLockClient, lockpb.LockClient.Lock, &lockpb.LockRequest{Name: []byte("l")})},
		{"lock, no name", call(lockpb.NewLockClient, lockpb.LockClient.Lock, &lockpb.LockRequest{})},
		{"unlock, no key", call(lockpb.NewLockClient, lockpb.LockClient.Unlock, &lockpb.UnlockRequest{})},
		{"unlock, unknown key", call(lockpb.NewLockClient, lockpb.LockClient.Unlock, &lockpb.UnlockRequest{Key: []byte("l/x")})},
		{"leader, none", call(electionpb.NewElectionClient, electionpb.ElectionClient.Leader, &electionpb.LeaderRequest{Name: []byte("e")})},
		{"proclaim, no leader", call(electionpb.NewElectionClient, electionpb.ElectionClient.Proclaim, &electionpb.ProclaimRequest{})},
		{"proclaim, empty leader", call(electionpb.NewElectionClient, electionpb.ElectionClient.Proclaim, &electionpb.ProclaimRequest{Leader: &electionpb.LeaderKey{}})},
		{"proclaim, not leader", call(electionpb.NewElectionClient, electionpb.ElectionClient.Proclaim, &electionpb.ProclaimRequest{Leader: &electionpb.LeaderKey{Key: []byte("e/1"), Rev: 5, Lease: 1}})},
		{"resign, no leader", call(electionpb.NewElectionClient, electionpb.ElectionClient.Resign, &electionpb.ResignRequest{})},
		{"resign, empty leader", call(electionpb.NewElectionClient, electionpb.ElectionClient.Resign, &electionpb.ResignRequest{Leader: &electionpb.LeaderKey{}})},
		{"resign, not leader", call(electionpb.NewElectionClient, electionpb.ElectionClient.Resign, &electionpb.ResignRequest{Leader: &electionpb.LeaderKey{Key: []byte("e/1"), Rev: 5, Lease: 1}})},
		{"campaign, unknown lease", call(electionpb.NewElectionClient, electionpb.ElectionClient.Campaign, &electionpb.CampaignRequest{Name: []byte("e"), Lease: 77})},
		{"health", call(healthpb.NewHealthClient, healthpb.HealthClient.Check, &healthpb.HealthCheckRequest{})},
		{"health, unknown service", call(healthpb.NewHealthClient, healthpb.HealthClient.Check, &healthpb.HealthCheckRequest{Service: "x"})},
	}
}

func clusterQuestions() []question {
	c, m := pb.NewClusterClient, pb.NewMaintenanceClient
	add := func(urls ...string) func(context.Context, *grpc.ClientConn) error {
		return call(c, pb.ClusterClient.MemberAdd, &pb.MemberAddRequest{PeerURLs: urls, IsLearner: true})
	}
	return []question{
		{"member add, no URL", add()},
		{"member add, empty URL", add("")},
		{"member add, no port", add("http://a")},
		{"member add, path", add("http://a:1/path")},
		{"member add, scheme", add("ftp://a:1")},
		{"member add, junk", add("://")},
		{"member remove, unknown", call(c, pb.ClusterClient.MemberRemove, &pb.MemberRemoveRequest{ID: 5})},
		{"member update, unknown", call(c, pb.ClusterClient.MemberUpdate, &pb.MemberUpdateRequest{ID: 5, PeerURLs: []string{"http://a:1"}})},
		{"member update, no URL", call(c, pb.ClusterClient.MemberUpdate, &pb.MemberUpdateRequest{ID: 5})},
		{"member promote, unknown", call(c, pb.ClusterClient.MemberPromote, &pb.MemberPromoteRequest{ID: 5})},
		{"member list", call(c, pb.ClusterClient.MemberList, &pb.MemberListRequest{Linearizable: true})},
		{"move leader, unknown", call(m, pb.MaintenanceClient.MoveLeader, &pb.MoveLeaderRequest{TargetID: 5})},
		{"alarm, get", call(m, pb.MaintenanceClient.Alarm, &pb.AlarmRequest{})},
		{"downgrade, action", call(m, pb.MaintenanceClient.Downgrade, &pb.DowngradeRequest{Action: 9, Version: "3.6"})},
		{"downgrade, version", call(m, pb.MaintenanceClient.Downgrade, &pb.DowngradeRequest{Version: "x"})},
		{"downgrade, too far", call(m, pb.MaintenanceClient.Downgrade, &pb.DowngradeRequest{Version: "3.2"})},
		{"downgrade, good", call(m, pb.MaintenanceClient.Downgrade, &pb.DowngradeRequest{Version: "3.6"})},
		{"hashkv, future", call(m, pb.MaintenanceClient.HashKV, &pb.HashKVRequest{Revision: 1 << 40})},
		{"hashkv, compacted", call(m, pb.MaintenanceClient.HashKV, &pb.HashKVRequest{Revision: 1})},
		{"hash", call(m, pb.MaintenanceClient.Hash, &pb.HashRequest{})},
		{"status", call(m, pb.MaintenanceClient.Status, &pb.StatusRequest{})},
		{"defragment", call(m, pb.MaintenanceClient.Defragment, &pb.DefragmentRequest{})},
	}
}

func authQuestions() []question {
	a := pb.NewAuthClient
	read := &authpb.Permission{Key: []byte("a"), RangeEnd: []byte("b")}
	return []question{
		{"auth status", call(a, pb.AuthClient.AuthStatus, &pb.AuthStatusRequest{})},
		{"authenticate, off", call(a, pb.AuthClient.Authenticate, &pb.AuthenticateRequest{Name: "u", Password: "u"})},
		{"enable, no root", call(a, pb.AuthClient.AuthEnable, &pb.AuthEnableRequest{})},
		{"user add, no name", call(a, pb.AuthClient.UserAdd, &pb.AuthUserAddRequest{})},
		{"user add, bad UTF-8", raw(pb.Auth_UserAdd_FullMethodName, 0x0a, 1, 0xff)},
		{"user add", call(a, pb.AuthClient.UserAdd, &pb.AuthUserAddRequest{Name: "root", Password: "r"})},
		{"user add, again", call(a, pb.AuthClient.UserAdd, &pb.AuthUserAddRequest{Name: "root", Password: "r"})},
		{"user add, no password", call(a, pb.AuthClient.UserAdd, &pb.AuthUserAddRequest{Name: "n", Options: &authpb.UserAddOptions{NoPassword: true}})},
		{"enable, root without role", call(a, pb.AuthClient.AuthEnable, &pb.AuthEnableRequest{})},
		{"user get, unknown", call(a, pb.AuthClient.UserGet, &pb.AuthUserGetRequest{Name: "x"})},
		{"user delete, unknown", call(a, pb.AuthClient.UserDelete, &pb.AuthUserDeleteRequest{Name: "x"})},
		{"user password, unknown", call(a, pb.AuthClient.UserChangePassword, &pb.AuthUserChangePasswordRequest{Name: "x", Password: "y"})},
		{"grant role, unknown", call(a, pb.AuthClient.UserGrantRole, &pb.AuthUserGrantRoleRequest{User: "root", Role: "x"})},
		{"revoke role, not granted", call(a, pb.AuthClient.UserRevokeRole, &pb.AuthUserRevokeRoleRequest{Name: "root", Role: "x"})},
		{"role add, no name", call(a, pb.AuthClient.RoleAdd, &pb.AuthRoleAddRequest{})},
		{"role add", call(a, pb.AuthClient.RoleAdd, &pb.AuthRoleAddRequest{Name: "r"})},
		{"role add, again", call(a, pb.AuthClient.RoleAdd, &pb.AuthRoleAddRequest{Name: "r"})},
		{"role get, unknown", call(a, pb.AuthClient.RoleGet, &pb.AuthRoleGetRequest{Role: "x"})},
		{"role delete, unknown", call(a, pb.AuthClient.RoleDelete, &pb.AuthRoleDeleteRequest{Role: "x"})},
		{"role grant, nothing", call(a, pb.AuthClient.RoleGrantPermission, &pb.AuthRoleGrantPermissionRequest{Name: "r"})},
		{"role grant, unknown role", call(a, pb.AuthClient.RoleGrantPermission, &pb.AuthRoleGrantPermissionRequest{Name: "x", Perm: read})},
		{"role grant, upside down", call(a, pb.AuthClient.RoleGrantPermission, &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: &authpb.Permission{Key: []byte("b"), RangeEnd: []byte("a")}})},
		{"role grant", call(a, pb.AuthClient.RoleGrantPermission, &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: read})},
		{"role revoke, not granted", call(a, pb.AuthClient.RoleRevokePermission, &pb.AuthRoleRevokePermissionRequest{Role: "r", Key: []byte("z")})},
		{"grant root", call(a, pb.AuthClient.UserGrantRole, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})},
		{"enable", call(a, pb.AuthClient.AuthEnable, &pb.AuthEnableRequest{})},
		{"authenticate, unknown user", call(a, pb.AuthClient.Authenticate, &pb.AuthenticateRequest{Name: "x", Password: "x"})},
		{"authenticate, wrong password", call(a, pb.AuthClient.Authenticate, &pb.AuthenticateRequest{Name: "root", Password: "x"})},
		{"authenticate, password of a user without", call(a, pb.AuthClient.Authenticate, &pb.AuthenticateRequest{Name: "n", Password: "x"})},
		{"put, nobody", call(pb.NewKVClient, pb.KVClient.Put, &pb.PutRequest{Key: []byte("k")})},
		{"put, junk token, on", call(pb.NewKVClient, pb.KVClient.Put, &pb.PutRequest{Key: []byte("k")}, "token", "junk")},
		{"status, nobody", call(pb.NewMaintenanceClient, pb.MaintenanceClient.Status, &pb.StatusRequest{})},
		{"auth status, nobody", call(a, pb.AuthClient.AuthStatus, &pb.AuthStatusRequest{})},
		{"user list, nobody", call(a, pb.AuthClient.UserList, &pb.AuthUserListRequest{})},
		{"member list, nobody", call(pb.NewClusterClient, pb.ClusterClient.MemberList, &pb.MemberListRequest{})},
		{"alarm, nobody", call(pb.NewMaintenanceClient, pb.MaintenanceClient.Alarm, &pb.AlarmRequest{})},
		{"hashkv, nobody", call(pb.NewMaintenanceClient, pb.MaintenanceClient.HashKV, &pb.HashKVRequest{})},
		{"defragment, nobody", call(pb.NewMaintenanceClient, pb.MaintenanceClient.Defragment, &pb.DefragmentRequest{})},
		{"grant, nobody", call(pb.NewLeaseClient, pb.LeaseClient.LeaseGrant, &pb.LeaseGrantRequest{TTL: 10})},
		{"compact, nobody", call(pb.NewKVClient, pb.KVClient.Compact, &pb.CompactionRequest{Revision: 1})},
		{"lock, nobody", call(lockpb.NewLockClient, lockpb.LockClient.Lock, &lockpb.LockRequest{Name: []byte("l")})},
		{"disable, nobody", call(a, pb.AuthClient.AuthDisable, &pb.AuthDisableRequest{})},
	}
}

// answers asks everything in order and returns a line for each.
func answers(t *testing.T, addr string) string {
	t.Helper()
	m := member{t: t, addr: addr}
	cc, ctx := m.conn(), short10(t)
	var sb strings.Builder
	for _, list := range [][]question{kvQuestions(), leaseQuestions(), clusterQuestions(), authQuestions()} {
		for _, q := range list {
			st := status.Convert(q.ask(ctx, cc))
			text := strings.ReplaceAll(st.Message(), "\u00a0", " ") // protobuf varies the blank on purpose
			fmt.Fprintf(&sb, "%s: %s %s\n", q.name, st.Code(), text)
		}
	}
	return sb.String()
}

// TestAnswers compares codes and texts of errors with those that a real etcd 3.7 gave.
func TestAnswers(t *testing.T) {
	want, err := os.ReadFile(answersFile)
	if err != nil {
		t.Fatal(err)
	}
	compare(t, answers(t, newMember(t, nil).addr), string(want))
}

// TestAnswersOfReal checks the golden file against the real one, or writes it.
func TestAnswersOfReal(t *testing.T) {
	real := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.7")})
	got := answers(t, strings.TrimPrefix(real.Members[0].ClientURL(), "http://"))
	if *rewrite {
		if err := os.WriteFile(answersFile, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(answersFile)
	if err != nil {
		t.Fatal(err)
	}
	compare(t, got, string(want))
}

func compare(t *testing.T, got, want string) {
	t.Helper()
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range max(len(g), len(w)) {
		var a, b string
		if i < len(g) {
			a = g[i]
		}
		if i < len(w) {
			b = w[i]
		}
		if a != b {
			t.Errorf("line %d\ngot  %s\nwant %s", i+1, a, b)
		}
	}
}
