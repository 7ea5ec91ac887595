package interop

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"theseus/internal/etcd/electionpb"
	"theseus/internal/etcd/lockpb"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// The matrix: every RPC, as everybody, in every form, beside etcd 3.7. Key a is one
// user's, p/ another's, q1 to q9 a third's by two permissions that touch, z on a
// fourth's; b and c are root's.

// leaseKeys are the leases that stand before each call, and what hangs on them.
var leaseKeys = map[int64][]string{11: {"a"}, 12: {"p/1", "b"}, 13: nil, 14: {"p/2"}, 15: {"c"}, 16: {"a2", "p/3"}}

// roles of the matrix and what they permit; root is there anyway.
var roles = map[string][]*authpb.Permission{
	"read":   {permission(authpb.READ, "a", ""), permission(authpb.READ, "a2", "")},
	"write":  {permission(authpb.WRITE, "a", ""), permission(authpb.WRITE, "a2", "")},
	"prefix": {permission(authpb.READWRITE, "p/", "p0")},
	"touch":  {permission(authpb.READWRITE, "q1", "q5"), permission(authpb.READWRITE, "q5", "q9")},
	"open":   {permission(authpb.READWRITE, "z", "\x00")},
	"all":    {permission(authpb.READWRITE, "\x00", "\x00")},
	"lost":   {permission(authpb.READWRITE, "a", ""), permission(authpb.READWRITE, "p/", "p0")},
	"gone":   {permission(authpb.READWRITE, "a", "")},
}

func permission(kind authpb.Permission_Type, key, end string) *authpb.Permission {
	return &authpb.Permission{PermType: kind, Key: []byte(key), RangeEnd: []byte(end)}
}

// users and their roles; each has his name as his password.
var users = map[string][]string{
	"root": {"root"}, "admin": {"root"}, "none": nil, "reader": {"read"}, "writer": {"write"}, "both": {"read", "write"}, "prefix": {"prefix"},
	"touch": {"touch"}, "open": {"open"}, "all": {"all"}, "deleted": {"all"}, "revoked": {"all"}, "lost": {"lost"}, "roleless": {"gone"}, "late": nil,
}

// who is a row of the matrix.
type who struct {
	name  string
	user  string // to log in as; "" does not
	token string // to show instead
	cert  string // to show; "" is a certificate without a name, where one is demanded
	// before is done by root between the login and the calls.
	before []call
	admin  bool // logs in before every call, since each may change who may do what
}

func everybody(tls bool) []who {
	deleted := []call{{method: "Auth/UserDelete", req: &pb.AuthUserDeleteRequest{Name: "deleted"}}}
	revoked := []call{{method: "Auth/UserRevokeRole", req: &pb.AuthUserRevokeRoleRequest{Name: "revoked", Role: "all"}}}
	lost := []call{{method: "Auth/RoleRevokePermission", req: &pb.AuthRoleRevokePermissionRequest{Role: "lost", Key: []byte("p/"), RangeEnd: []byte("p0")}}}
	gone := []call{{method: "Auth/RoleDelete", req: &pb.AuthRoleDeleteRequest{Role: "gone"}}}
	late := []call{{method: "Auth/UserGrantRole", req: &pb.AuthUserGrantRoleRequest{User: "late", Role: "prefix"}}}
	all := []who{
		{name: "nobody"}, {name: "a made-up token", token: "abcdefghijklmnop.7"}, {name: "a token of nothing", token: "x"},
		{name: "no role", user: "none"}, {name: "reader", user: "reader"}, {name: "writer", user: "writer"}, {name: "reader and writer", user: "both"},
		{name: "prefix", user: "prefix"}, {name: "two ranges that touch", user: "touch"}, {name: "open range", user: "open"}, {name: "everything but root", user: "all"},
		{name: "revoked permission, old token", user: "lost", before: lost}, {name: "revoked permission", user: "lost"},
		{name: "revoked role, old token", user: "revoked", before: revoked}, {name: "revoked role", user: "revoked"},
		{name: "deleted role, old token", user: "roleless", before: gone}, {name: "deleted role", user: "roleless"},
		{name: "new role, old token", user: "late", before: late},
		{name: "deleted user, old token", user: "deleted", before: deleted}, {name: "deleted user", user: "deleted"},
	}
	if tls {
		all = append(all, who{name: "CN reader", cert: "reader"}, who{name: "CN prefix", cert: "prefix"}, who{name: "CN of nobody", cert: "stranger"}, who{name: "CN of the deleted", cert: "deleted"},
			who{name: "CN reader with the token of prefix", cert: "reader", user: "prefix"}, who{name: "CN root with a made-up token", cert: "root", token: "x"},
			who{name: "CN root", cert: "root", admin: true})
	}
	return append(all, who{name: "admin", user: "admin", admin: true}, who{name: "root", user: "root", admin: true})
}

// ops are what a transaction can hold: requests of KV.
func ops() (all []proto.Message) {
	for _, key := range []string{"a", "b", "p/1", "q2", "zz"} {
		all = append(all, put(key, "v"), &pb.PutRequest{Key: []byte(key), PrevKv: true}, &pb.PutRequest{Key: []byte(key), IgnoreLease: true}, &pb.PutRequest{Key: []byte(key), IgnoreValue: true})
	}
	for lease := int64(10); lease <= 16; lease++ { // 10 is none
		for _, key := range []string{"a", "p/1"} {
			all = append(all, &pb.PutRequest{Key: []byte(key), Lease: lease})
		}
	}
	spans := [][2]string{{"a", ""}, {"b", ""}, {"p/1", ""}, {"p/", "p0"}, {"p/", "p1"}, {"a", "c"}, {"\x00", "\x00"}, {"q1", "q9"}, {"q3", "q7"}, {"q3", "q99"}, {"z", "\x00"}, {"y", "\x00"}}
	for _, x := range spans {
		all = append(all, get(x[0], x[1]))
	}
	all = append(all, &pb.RangeRequest{Key: []byte("a"), Serializable: true}, &pb.RangeRequest{Key: []byte("b"), Serializable: true, CountOnly: true}, &pb.RangeRequest{Key: []byte("b"), KeysOnly: true})
	for _, x := range spans {
		if x[1] != "\x00" { // not what root keeps for the others
			all = append(all, &pb.DeleteRangeRequest{Key: []byte(x[0]), RangeEnd: []byte(x[1])}, &pb.DeleteRangeRequest{Key: []byte(x[0]), RangeEnd: []byte(x[1]), PrevKv: true})
		}
	}
	return all
}

func op(r proto.Message) *pb.RequestOp {
	switch r := r.(type) {
	case *pb.PutRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	case *pb.RangeRequest:
		return opGet(r)
	case *pb.DeleteRangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	panic("no operation")
}

// forms put an operation into transactions, taken branches and others.
func forms(x *pb.RequestOp, all bool) []*pb.TxnRequest {
	one := []*pb.RequestOp{x}
	never := []*pb.Compare{version("q2", pb.Compare_LESS, 0)}
	nested := opTxn(&pb.TxnRequest{Success: one})
	twice := opTxn(&pb.TxnRequest{Success: []*pb.RequestOp{nested}})
	some := []*pb.TxnRequest{{Compare: never, Failure: one}, {Failure: []*pb.RequestOp{twice}}}
	if !all {
		return some
	}
	return append(some, &pb.TxnRequest{Success: one}, &pb.TxnRequest{Failure: one}, &pb.TxnRequest{Success: []*pb.RequestOp{nested}}, &pb.TxnRequest{Success: []*pb.RequestOp{opTxn(&pb.TxnRequest{Failure: one})}},
		&pb.TxnRequest{Success: []*pb.RequestOp{twice}})
}

func kvCalls(whole bool) (all []call) {
	methods := map[protoreflect.FullName]string{"etcdserverpb.PutRequest": "KV/Put", "etcdserverpb.RangeRequest": "KV/Range", "etcdserverpb.DeleteRangeRequest": "KV/DeleteRange"}
	for _, r := range ops() {
		all = append(all, call{method: methods[r.ProtoReflect().Descriptor().FullName()], req: r})
		for _, txn := range forms(op(r), whole) {
			all = append(all, call{method: "KV/Txn", req: txn})
		}
	}
	for _, x := range [][2]string{{"a", ""}, {"b", ""}, {"p/", "p0"}, {"p/", "p1"}, {"\x00", "\x00"}} {
		guarded := &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte(x[0]), RangeEnd: []byte(x[1]), Target: pb.Compare_VERSION, Result: pb.Compare_GREATER, TargetUnion: &pb.Compare_Version{}}}}
		all = append(all, call{method: "KV/Txn", req: guarded}, call{method: "KV/RangeStream", req: get(x[0], x[1])})
		for _, txn := range forms(opTxn(guarded), whole) {
			all = append(all, call{method: "KV/Txn", req: txn})
		}
		for _, prev := range []bool{false, true} {
			all = append(all, call{method: "Watch/Watch", req: &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(x[0]), RangeEnd: []byte(x[1]), PrevKv: prev}}}})
		}
	}
	return append(all, call{method: "KV/Compact", req: &pb.CompactionRequest{Revision: 1}}, call{method: "KV/Compact", req: &pb.CompactionRequest{Revision: 1 << 40}},
		call{method: "KV/Txn", req: &pb.TxnRequest{}})
}

func leaseCalls() (all []call) {
	add := func(method string, r proto.Message) { all = append(all, call{method: "Lease/" + method, req: r}) }
	for id := int64(10); id <= 16; id++ {
		add("LeaseKeepAlive", &pb.LeaseKeepAliveRequest{ID: id})
		add("LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: id})
		add("LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: id, Keys: true})
		add("LeaseRevoke", &pb.LeaseRevokeRequest{ID: id})
	}
	add("LeaseLeases", &pb.LeaseLeasesRequest{})
	add("LeaseGrant", &pb.LeaseGrantRequest{ID: 12, TTL: 9000})
	add("LeaseGrant", &pb.LeaseGrantRequest{TTL: 9000})
	return all
}

func otherCalls() (all []call) {
	add := func(method string, reqs ...proto.Message) {
		for _, r := range reqs {
			all = append(all, call{method: method, req: r})
		}
	}
	add("Cluster/MemberList", &pb.MemberListRequest{}, &pb.MemberListRequest{Linearizable: true})
	add("Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: []string{"nonsense"}})
	add("Cluster/MemberRemove", &pb.MemberRemoveRequest{ID: 5})
	add("Cluster/MemberUpdate", &pb.MemberUpdateRequest{ID: 5, PeerURLs: []string{"http://127.0.0.1:5"}}, &pb.MemberUpdateRequest{ID: 5, PeerURLs: []string{"nonsense"}})
	add("Cluster/MemberPromote", &pb.MemberPromoteRequest{ID: 5})
	nospace := func(a pb.AlarmRequest_AlarmAction) *pb.AlarmRequest {
		return &pb.AlarmRequest{Action: a, MemberID: 9, Alarm: pb.AlarmType_NOSPACE}
	}
	add("Maintenance/Alarm", &pb.AlarmRequest{}, nospace(pb.AlarmRequest_ACTIVATE), nospace(pb.AlarmRequest_DEACTIVATE))
	add("Maintenance/Status", &pb.StatusRequest{})
	add("Maintenance/Defragment", &pb.DefragmentRequest{})
	add("Maintenance/Hash", &pb.HashRequest{})
	add("Maintenance/HashKV", &pb.HashKVRequest{}, &pb.HashKVRequest{Revision: 1 << 40})
	add("Maintenance/Snapshot", &pb.SnapshotRequest{})
	add("Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: 5})
	add("Maintenance/Downgrade", &pb.DowngradeRequest{Action: pb.DowngradeRequest_VALIDATE, Version: "3.2"}, &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}, &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.2"})
	for _, key := range []string{"a", "p/1"} {
		add("v3lockpb.Lock/Lock", &lockpb.LockRequest{Name: []byte(key), Lease: 13}, &lockpb.LockRequest{Name: []byte(key + "/other"), Lease: 12})
		add("v3lockpb.Lock/Unlock", &lockpb.UnlockRequest{Key: []byte(key)})
		add("v3electionpb.Election/Campaign", &electionpb.CampaignRequest{Name: []byte(key), Lease: 13})
		add("v3electionpb.Election/Proclaim", &electionpb.ProclaimRequest{Leader: &electionpb.LeaderKey{Name: []byte(key), Key: []byte(key), Rev: 1, Lease: 13}})
		add("v3electionpb.Election/Leader", &electionpb.LeaderRequest{Name: []byte(key + "/none")})
		add("v3electionpb.Election/Resign", &electionpb.ResignRequest{Leader: &electionpb.LeaderKey{Name: []byte(key), Key: []byte(key), Rev: 1, Lease: 13}})
	}
	return all
}

func authCalls() (all []call) {
	add := func(method string, reqs ...proto.Message) {
		for _, r := range reqs {
			all = append(all, call{method: "Auth/" + method, req: r})
		}
	}
	add("AuthStatus", &pb.AuthStatusRequest{})
	add("Authenticate", &pb.AuthenticateRequest{Name: "reader", Password: "reader"}, &pb.AuthenticateRequest{Name: "reader", Password: "x"}, &pb.AuthenticateRequest{Name: "nosuch", Password: "x"}, &pb.AuthenticateRequest{})
	add("UserGet", &pb.AuthUserGetRequest{Name: "reader"}, &pb.AuthUserGetRequest{Name: "prefix"}, &pb.AuthUserGetRequest{Name: "root"}, &pb.AuthUserGetRequest{Name: "nosuch"})
	add("UserList", &pb.AuthUserListRequest{})
	add("RoleGet", &pb.AuthRoleGetRequest{Role: "read"}, &pb.AuthRoleGetRequest{Role: "prefix"}, &pb.AuthRoleGetRequest{Role: "root"}, &pb.AuthRoleGetRequest{Role: "nosuch"})
	add("RoleList", &pb.AuthRoleListRequest{})
	add("UserAdd", &pb.AuthUserAddRequest{Name: "new", Password: "x"}, &pb.AuthUserAddRequest{})
	add("UserChangePassword", &pb.AuthUserChangePasswordRequest{Name: "new", Password: "y"}, &pb.AuthUserChangePasswordRequest{Name: "nosuch", Password: "y"})
	add("UserAdd", &pb.AuthUserAddRequest{Name: "other", Password: "x", Options: &authpb.UserAddOptions{NoPassword: true}}, &pb.AuthUserAddRequest{Name: "another", HashedPassword: "!"})
	add("RoleAdd", &pb.AuthRoleAddRequest{Name: "new"}, &pb.AuthRoleAddRequest{})
	add("RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{Name: "new", Perm: permission(authpb.READ, "n", "")}, &pb.AuthRoleGrantPermissionRequest{Name: "new"}, &pb.AuthRoleGrantPermissionRequest{Name: "new", Perm: permission(authpb.READ, "n", "m")},
		&pb.AuthRoleGrantPermissionRequest{Name: "nosuch", Perm: permission(authpb.READ, "n", "")})
	add("UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "new", Role: "new"}, &pb.AuthUserGrantRoleRequest{User: "new", Role: "nosuch"})
	add("UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: "new", Role: "new"}, &pb.AuthUserRevokeRoleRequest{Name: "new", Role: "new"}, &pb.AuthUserRevokeRoleRequest{Name: "root", Role: "root"})
	add("RoleRevokePermission", &pb.AuthRoleRevokePermissionRequest{Role: "new", Key: []byte("n")}, &pb.AuthRoleRevokePermissionRequest{Role: "new", Key: []byte("n")})
	add("RoleDelete", &pb.AuthRoleDeleteRequest{Role: "new"}, &pb.AuthRoleDeleteRequest{Role: "root"})
	add("UserDelete", &pb.AuthUserDeleteRequest{Name: "new"}, &pb.AuthUserDeleteRequest{Name: "root"})
	add("AuthEnable", &pb.AuthEnableRequest{})
	add("AuthDisable", &pb.AuthDisableRequest{})
	add("AuthEnable", &pb.AuthEnableRequest{})
	return all
}

// matrixCalls are those of a row; whole has every form of a transaction.
func matrixCalls(whole bool) []call {
	all := append(leaseCalls(), kvCalls(whole)...)
	return append(append(all, otherCalls()...), authCalls()...)
}

// matrix is one server under the calls.
type matrix struct {
	t     *testing.T
	conns map[string]*grpc.ClientConn // by certificate
	root  string                      // token
	dirty bool                        // something was written since the keys were laid out
	lines []string

	leased bool // all leases of leaseKeys exist
}

// ask makes a call, streams too, and tells the code and message, or that it went well.
func (m *matrix) ask(conn *grpc.ClientConn, token string, c call) (string, error) {
	full := c.method
	if !strings.Contains(full, ".") {
		full = "etcdserverpb." + full
	}
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(full, "/", ".")))
	must(m.t, err)
	method := d.(protoreflect.MethodDescriptor)
	out, err := protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
	must(m.t, err)
	resp := out.New().Interface()
	ctx, cancel := context.WithTimeout(m.t.Context(), 10*time.Second)
	defer cancel()
	if token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
	}
	if !method.IsStreamingClient() && !method.IsStreamingServer() {
		err = conn.Invoke(ctx, "/"+full, c.req, resp)
	} else {
		err = m.first(ctx, conn, "/"+full, method, c.req, resp)
	}
	if err != nil {
		s := status.Convert(err)
		return fmt.Sprintf("%s: %s", s.Code(), s.Message()), err
	}
	switch r := resp.(type) {
	case *pb.WatchResponse:
		return fmt.Sprintf("OK created %v canceled %v %s", r.Created, r.Canceled, r.CancelReason), nil
	case *pb.LeaseKeepAliveResponse:
		return fmt.Sprint("OK for ", r.TTL), nil
	case *pb.LeaseTimeToLiveResponse:
		slices.SortFunc(r.Keys, bytes.Compare)
		return fmt.Sprintf("OK %d of %d keys %q", min(r.TTL, 0), r.GrantedTTL, r.Keys), nil
	case *pb.RangeResponse:
		return fmt.Sprint("OK ", r.Count), nil
	case *pb.AuthUserGetResponse:
		return fmt.Sprint("OK ", r.Roles), nil
	case *pb.AuthStatusResponse:
		return fmt.Sprint("OK ", r.Enabled, r.AuthRevision), nil
	}
	return "OK", nil
}

// first sends a request on a stream and receives one answer, or the end.
func (m *matrix) first(ctx context.Context, conn *grpc.ClientConn, name string, d protoreflect.MethodDescriptor, req, resp proto.Message) error {
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: d.IsStreamingClient(), ServerStreams: d.IsStreamingServer()}, name)
	if err == nil {
		err = s.SendMsg(req)
	}
	if err == nil && !d.IsStreamingClient() {
		err = s.CloseSend()
	}
	if err == nil || err == io.EOF {
		err = s.RecvMsg(resp)
	}
	return err
}

func (m *matrix) login(conn *grpc.ClientConn, user string) string {
	var resp pb.AuthenticateResponse
	if err := conn.Invoke(m.t.Context(), "/etcdserverpb.Auth/Authenticate", &pb.AuthenticateRequest{Name: user, Password: user}, &resp); err != nil {
		return ""
	}
	return resp.Token
}

// asRoot makes calls that must succeed, but for what exists already.
func (m *matrix) asRoot(calls ...call) {
	for _, c := range calls {
		text, err := m.ask(m.conns[""], m.root, c)
		if strings.Contains(text, "revision of auth store is old") || strings.Contains(text, "invalid auth token") {
			m.root = m.login(m.conns[""], "root")
			text, err = m.ask(m.conns[""], m.root, c)
		}
		if err != nil && !strings.Contains(text, "already exists") {
			m.t.Fatalf("%s %v: %s", c.method, c.req, text)
		}
	}
}

// people makes the users and roles and switches authentication on.
func (m *matrix) people() {
	var calls []call
	for role, all := range roles {
		calls = append(calls, call{method: "Auth/RoleAdd", req: &pb.AuthRoleAddRequest{Name: role}})
		for _, p := range all {
			calls = append(calls, call{method: "Auth/RoleGrantPermission", req: &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: p}})
		}
	}
	calls = append(calls, call{method: "Auth/RoleAdd", req: &pb.AuthRoleAddRequest{Name: "root"}})
	for user, all := range users {
		calls = append(calls, call{method: "Auth/UserAdd", req: &pb.AuthUserAddRequest{Name: user, Password: user}})
		for _, role := range all {
			calls = append(calls, call{method: "Auth/UserGrantRole", req: &pb.AuthUserGrantRoleRequest{User: user, Role: role}})
		}
	}
	m.asRoot(append(calls, call{method: "Auth/AuthEnable", req: &pb.AuthEnableRequest{}})...)
	m.root = m.login(m.conns[""], "root")
	m.dirty = true
}

// layOut puts the keys and leases as every call shall find them.
func (m *matrix) layOut() {
	if !m.dirty {
		return
	}
	m.dirty = false
	keys := &pb.TxnRequest{Success: []*pb.RequestOp{opPut("q2", "v"), opPut("q6", "v"), opPut("zz", "v")}}
	for id := int64(11); id <= 16; id++ {
		if !m.leased {
			m.asRoot(call{method: "Lease/LeaseGrant", req: &pb.LeaseGrantRequest{ID: id, TTL: 9000}})
		}
		for _, k := range leaseKeys[id] {
			keys.Success = append(keys.Success, op(&pb.PutRequest{Key: []byte(k), Value: []byte("v"), Lease: id}))
		}
	}
	m.leased = true
	m.asRoot(call{method: "KV/Txn", req: keys})
}

// row makes all calls as somebody.
func (m *matrix) row(w who, calls []call) {
	conn := m.conns[w.cert]
	token := w.token
	if w.user != "" {
		token = m.login(conn, w.user)
	}
	m.asRoot(w.before...)
	for _, c := range calls {
		if !strings.HasPrefix(c.method, "Maintenance/") && !strings.HasPrefix(c.method, "Auth/") {
			m.layOut()
		}
		if w.admin && w.user != "" {
			token = m.login(conn, w.user)
		}
		text, err := m.ask(conn, token, c)
		m.lines = append(m.lines, fmt.Sprintf("%s: %s\n    %s", w.name, describe(c), text))
		m.dirty = m.dirty || err == nil && !strings.HasPrefix(c.method, "KV/Range") && !strings.HasPrefix(c.method, "Watch/")
		m.leased = m.leased && (err != nil || c.method != "Lease/LeaseRevoke")
	}
}

// matrixOf runs the matrix on one fresh member, with or without TLS. With it, clients
// must show certificates, whose name is who they are, and tokens are signed.
func matrixOf(t *testing.T, b cluster.Binary, tls bool, key string, a *cluster.Authority) []string {
	scheme, names := "http", []string{""}
	if tls {
		scheme, names = "https", []string{"", "reader", "prefix", "stranger", "deleted", "root"}
	}
	one := cluster.Prepare(t, cluster.Options{Binary: b, Scheme: scheme}).Members[0]
	_, address, _ := strings.Cut(one.ClientURL(), "://")
	host, _, err := net.SplitHostPort(address)
	must(t, err)
	one.Args = []string{"--bcrypt-cost", "4", "--unsafe-no-fsync"}
	if tls {
		a.Issue(host, "", 2, host)
		one.Args = append(one.Args, "--auth-token", "jwt,pub-key="+key+".pub,priv-key="+key+",sign-method=RS256,ttl=1h", "--peer-auto-tls",
			"--cert-file", a.Path(host+".pem"), "--key-file", a.Path(host+".key"), "--trusted-ca-file", a.Path("ca.pem"), "--client-cert-auth")
	}
	m := &matrix{t: t, conns: map[string]*grpc.ClientConn{}}
	for _, name := range names {
		creds := insecure.NewCredentials()
		if tls {
			creds = credentials.NewTLS(a.Client("client" + name))
		}
		conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(creds))
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		m.conns[name] = conn
	}
	one.Start()
	must(t, cluster.Eventually(t, func(context.Context) error {
		_, err := m.ask(m.conns[""], "", call{method: "KV/Range", req: get("a", "")})
		return err
	}))
	m.people()
	calls := matrixCalls(!tls)
	for _, w := range everybody(tls) {
		m.row(w, calls)
	}
	return m.lines
}

// TestSameAuthorization compares who may do what with real etcd 3.7.
func TestSameAuthorization(t *testing.T) {
	tier.Need(t, tier.Long) // in the short form, TestDifferential compares requests with partial permissions
	a := cluster.NewAuthority(t)
	for i, cn := range []string{"", "reader", "prefix", "stranger", "deleted", "root"} {
		a.Issue("client"+cn, cn, int64(i)+3)
	}
	key := signingKey(t)
	binaries := []cluster.Binary{cluster.Etcd(t, "3.7"), cluster.Theseus(t)}
	ways := []string{"tokens", "certificates"}
	lines := map[string][]string{}
	var mu sync.Mutex
	t.Run("matrix", func(t *testing.T) {
		for _, b := range binaries {
			for _, way := range ways {
				t.Run(b.Name+" "+way, func(t *testing.T) {
					t.Parallel()
					got := matrixOf(t, b, way == "certificates", key, a)
					mu.Lock()
					defer mu.Unlock()
					lines[b.Name+way] = got
				})
			}
		}
	})
	// A certificate without a name is nobody's to us. To etcd it is that of a user with the
	// empty name, who may do what needs no permission: list members, grant leases.
	nameless(lines[binaries[0].Name+"certificates"], lines[binaries[0].Name+"tokens"])
	for _, way := range ways {
		want, got := lines[binaries[0].Name+way], lines[binaries[1].Name+way]
		if t.Logf("%s: %d answers", way, len(got)); len(want) != len(got) || len(got) == 0 {
			t.Fatalf("%s: %d answers of etcd, %d of ours", way, len(want), len(got))
		}
		for _, d := range differences(want, got) {
			t.Errorf("%s: %s", way, d)
		}
	}
}

// nameless puts the answers to nobody, and to who was deleted and could not log in, in the
// place of those to a certificate without a name.
func nameless(certificates, tokens []string) {
	toNobody := func(line string) bool {
		return strings.HasPrefix(line, "nobody: ") || strings.HasPrefix(line, "deleted user: ")
	}
	told := map[string]string{}
	for _, line := range tokens {
		if toNobody(line) {
			asked, _, _ := strings.Cut(line, "\n")
			told[asked] = line
		}
	}
	for i, line := range certificates {
		if asked, _, _ := strings.Cut(line, "\n"); told[asked] != "" {
			certificates[i] = told[asked]
		}
	}
}

// differences are the answers that are not the same: of each kind the first, and how
// many more there are.
func differences(want, got []string) (all []string) {
	more := map[string]int{}
	var kinds []string
	first := map[string]string{}
	for i := range want {
		if want[i] == got[i] {
			continue
		}
		asked, theirs, _ := strings.Cut(want[i], "\n")
		_, ours, _ := strings.Cut(got[i], "\n")
		_, method, _ := strings.Cut(asked, ": ")
		method, _, _ = strings.Cut(method, " ")
		kind := fmt.Sprintf("%s\n\tetcd: %s\n\tours: %s", method, strings.TrimSpace(theirs), strings.TrimSpace(ours))
		if more[kind]++; more[kind] == 1 {
			kinds, first[kind] = append(kinds, kind), asked
		}
	}
	for _, k := range kinds {
		all = append(all, fmt.Sprintf("%s\n\t%d times, first: %s", k, more[k], first[k]))
	}
	return all
}

// TestMatrixIsWhole: every RPC there is has its calls.
func TestMatrixIsWhole(t *testing.T) {
	asked := map[string]bool{}
	for _, c := range matrixCalls(true) {
		asked[c.method] = true
	}
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			name := string(s.FullName())
			if !strings.HasPrefix(name, "etcdserverpb.") && !strings.HasPrefix(name, "v3") {
				continue
			}
			for j := range s.Methods().Len() {
				method := strings.TrimPrefix(name, "etcdserverpb.") + "/" + string(s.Methods().Get(j).Name())
				if !asked[method] && method != "v3electionpb.Election/Observe" { // it waits where there is nothing to refuse
					t.Errorf("nobody calls %s", method)
				}
			}
		}
		return true
	})
}

// signingKey makes the key that tokens are signed with, and its public half beside it.
func signingKey(t *testing.T) string {
	k, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	path := filepath.Join(t.TempDir(), "tokens")
	pub, err := x509.MarshalPKIXPublicKey(&k.PublicKey)
	must(t, err)
	must(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(k)}), 0o600))
	must(t, os.WriteFile(path+".pub", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: pub}), 0o600))
	return path
}
