package rules_test

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"theseus/internal/etcd/version"
	"theseus/internal/statemachine/rules"
	"theseus/test/harness/cluster"
)

// subject is a member with authentication. The user app may read and write the key k, and write w.
// The leases 1 and 2 have keys of others.
type subject struct {
	*cluster.Member
	t                 *testing.T
	conn              *grpc.ClientConn
	kv                pb.KVClient
	lease             pb.LeaseClient
	auth              pb.AuthClient
	maintenance       pb.MaintenanceClient
	nobody, app, root context.Context
}

func failure[T any](_ T, err error) error { return err }

func dial(t *testing.T, url string) *grpc.ClientConn {
	conn, err := grpc.NewClient(strings.TrimPrefix(url, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func connect(t *testing.T, m *cluster.Member) *subject {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	c := dial(t, m.ClientURL())
	return &subject{Member: m, t: t, conn: c, nobody: ctx, kv: pb.NewKVClient(c), lease: pb.NewLeaseClient(c),
		auth: pb.NewAuthClient(c), maintenance: pb.NewMaintenanceClient(c)}
}

func (s *subject) must(errs ...error) {
	s.t.Helper()
	if err := errors.Join(errs...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *subject) grant(ctx context.Context, kind authpb.Permission_Type, key, end string) error {
	p := &authpb.Permission{PermType: kind, Key: []byte(key), RangeEnd: []byte(end)}
	return failure(s.auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: "app", Perm: p}))
}

func (s *subject) enableAuth() {
	ctx := s.nobody
	for i, name := range []string{"root", "app"} {
		s.must(
			failure(s.auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: "pw"})),
			failure(s.auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name})),
			failure(s.auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name})),
			failure(s.lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: int64(i + 1), TTL: 600})),
			failure(s.kv.Put(ctx, &pb.PutRequest{Key: []byte(name), Lease: int64(i + 1)})))
	}
	s.must(s.grant(ctx, authpb.READWRITE, "k", ""), s.grant(ctx, authpb.WRITE, "w", ""),
		failure(s.auth.AuthEnable(ctx, &pb.AuthEnableRequest{})))
	s.app, s.root = s.login("app"), s.login("root")
}

func (s *subject) login(name string) context.Context {
	r, err := s.auth.Authenticate(s.nobody, &pb.AuthenticateRequest{Name: name, Password: "pw"})
	s.must(err)
	return metadata.AppendToOutgoingContext(s.nobody, "token", r.Token)
}

func (s *subject) txn(op *pb.RequestOp) error {
	return failure(s.kv.Txn(s.app, &pb.TxnRequest{Success: []*pb.RequestOp{op}}))
}

func put(key string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), PrevKv: true}}}
}

// watch returns an error unless the watch is created and, if there is a change, gets its event.
func (s *subject) watch(key, end string, change func()) error {
	stream, err := pb.NewWatchClient(s.conn).Watch(s.app)
	s.must(err)
	create := &pb.WatchCreateRequest{Key: []byte(key), RangeEnd: []byte(end)}
	s.must(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	r, err := stream.Recv()
	if change != nil {
		change()
		r, err = stream.Recv()
	}
	if err == nil && r.Canceled {
		return errors.New("canceled: " + r.CancelReason)
	}
	return err
}

func (s *subject) memberList() error {
	return failure(pb.NewClusterClient(s.conn).MemberList(s.nobody, &pb.MemberListRequest{}))
}

func (s *subject) status() error { return failure(s.maintenance.Status(s.nobody, &pb.StatusRequest{})) }

func (s *subject) leaseGrant() error {
	return failure(s.lease.LeaseGrant(s.nobody, &pb.LeaseGrantRequest{TTL: 60}))
}

// probes make each request, in an order in which none spoils a later one.
var probes = []struct {
	refusal rules.Refusal
	try     func(*subject) error
}{
	{rules.AnonymousMemberList, (*subject).memberList},
	{rules.AnonymousStatus, (*subject).status},
	{rules.AnonymousAlarmList, func(s *subject) error { return failure(s.maintenance.Alarm(s.nobody, &pb.AlarmRequest{})) }},
	{rules.AnonymousLeases, (*subject).leaseGrant},
	{rules.Compaction, func(s *subject) error {
		return failure(s.kv.Compact(s.app, &pb.CompactionRequest{Revision: 2, Physical: true}))
	}},
	{rules.LeaderMove, func(s *subject) error {
		status, err := s.maintenance.Status(s.root, &pb.StatusRequest{})
		s.must(err)
		return failure(s.maintenance.MoveLeader(s.app, &pb.MoveLeaderRequest{TargetID: status.Leader}))
	}},
	{rules.LeaseKeyNames, func(s *subject) error {
		return failure(s.lease.LeaseTimeToLive(s.app, &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true}))
	}},
	{rules.Maintenance, func(s *subject) error { return failure(s.maintenance.Defragment(s.app, &pb.DefragmentRequest{})) }},
	{rules.OthersLeases, func(s *subject) error {
		stream, err := s.lease.LeaseKeepAlive(s.app)
		s.must(err)
		return cmp.Or(stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}), failure(stream.Recv()))
	}},
	{rules.OthersLeaseRevoked, func(s *subject) error { return failure(s.lease.LeaseRevoke(s.app, &pb.LeaseRevokeRequest{ID: 2})) }},
	{rules.UnpermittedWatch, func(s *subject) error { return s.watch("root", "", nil) }},
	{rules.OpenEndedWatch, func(s *subject) error { return s.watch("k", "\x00", nil) }},
	{rules.UnpermittedNestedTxn, func(s *subject) error {
		if s.Binary.Minor() < 3 {
			return errors.New("not sent: the release has no such request, and crashes on it")
		}
		return s.txn(&pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: []*pb.RequestOp{put("x")}}}})
	}},
	{rules.UnpermittedTxnPrevKV, func(s *subject) error { return s.txn(put("w")) }},
	{rules.UnpermittedTxnDelete, func(s *subject) error {
		del := &pb.DeleteRangeRequest{Key: []byte("x")}
		return s.txn(&pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: del}})
	}},
	{rules.PeerPortGRPC, func(s *subject) error {
		return failure(pb.NewKVClient(dial(s.t, s.PeerURL())).Range(s.root, &pb.RangeRequest{Key: []byte("k")}))
	}},
	{rules.InvalidSortOrder, func(s *subject) error {
		return failure(s.kv.Range(s.root, &pb.RangeRequest{Key: []byte("k"), SortOrder: 7}))
	}},
	{rules.EndlessLease, func(s *subject) error {
		return failure(s.lease.LeaseGrant(s.root, &pb.LeaseGrantRequest{TTL: 9_000_000_001}))
	}},
	{rules.LogLevelPath, func(s *subject) error {
		q, err := http.NewRequestWithContext(s.nobody, http.MethodPut, s.ClientURL()+"/config/local/log", strings.NewReader(`{"Level":"INFO"}`))
		s.must(err)
		r, err := http.DefaultClient.Do(q)
		s.must(err)
		if _ = r.Body.Close(); r.StatusCode != http.StatusNoContent {
			return errors.New(r.Status)
		}
		return nil
	}},
	{rules.InvalidPermission, func(s *subject) error { return s.grant(s.root, authpb.READ, "z", "y") }},
	{rules.WatchAfterRevocation, func(s *subject) error {
		return s.watch("k", "", func() {
			s.must(failure(s.auth.UserRevokeRole(s.root, &pb.AuthUserRevokeRoleRequest{Name: "app", Role: "app"})),
				failure(s.kv.Put(s.root, &pb.PutRequest{Key: []byte("k")})))
		})
	}},
	{rules.RootRemoval, func(s *subject) error {
		return failure(s.auth.UserDelete(s.root, &pb.AuthUserDeleteRequest{Name: "root"}))
	}},
}

// TestRefusals_realReleases compares the table with what the programs do.
func TestRefusals_realReleases(t *testing.T) {
	for _, name := range []string{"3.0", "3.1", "3.2", "3.3", "3.4", "3.5", "3.6", "3.7", "theseus"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var o cluster.Options
			if name != "theseus" {
				o.Binary = cluster.Etcd(t, name)
			}
			s := connect(t, cluster.New(t, o).Members[0])
			status, err := s.Status(s.nobody)
			s.must(err)
			release, err := version.Parse(status.Version)
			s.must(err)
			s.enableAuth()
			for _, p := range probes {
				want := !s.Binary.Ours() && p.refusal.ServedBy(release)
				if err := p.try(s); (err == nil) != want {
					t.Errorf("refusal %d: served is %v in the table, but the result is %v", p.refusal, want, err)
				}
			}
		})
	}
}

// TestKeeps_whilePinned replaces etcd 3.4 with Theseus under a pin, and then ends the pin.
func TestKeeps_whilePinned(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 2, Binary: cluster.Etcd(t, "3.4"), Args: []string{"--bcrypt-cost=4"}})
	s := connect(t, c.Members[0])
	s.must(failure(s.lease.LeaseGrant(s.nobody, &pb.LeaseGrantRequest{ID: version.HoldLease, TTL: 3600})))
	s.enableAuth()
	for _, m := range c.Members {
		m.Stop()
		m.Binary = cluster.Theseus(t)
		m.Start()
		m.WaitHealthy()
		s = connect(t, m)
		s.must(s.memberList(), s.status(), s.leaseGrant())
		stream, err := s.lease.LeaseKeepAlive(s.nobody)
		s.must(err)
		s.must(stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}),
			stream.Send(&pb.LeaseKeepAliveRequest{ID: version.HoldLease}), failure(stream.Recv()))
		for change, err := range map[string]error{
			"renew": failure(stream.Recv()),
			"mark":  failure(s.lease.LeaseGrant(s.nobody, &pb.LeaseGrantRequest{ID: version.HoldEndLease, TTL: 600})),
			"end":   failure(s.lease.LeaseRevoke(s.nobody, &pb.LeaseRevokeRequest{ID: version.HoldLease})),
		} {
			if err == nil {
				t.Errorf("%s lets anybody %s the pin", m.Name, change)
			}
		}
	}
	root := s.login("root")
	s.must(failure(s.lease.LeaseGrant(root, &pb.LeaseGrantRequest{ID: version.HoldEndLease, TTL: 600})),
		failure(s.lease.LeaseRevoke(root, &pb.LeaseRevokeRequest{ID: version.HoldLease})))
	s.must(cluster.Eventually(t, func(context.Context) error {
		if s.memberList() == nil || s.status() == nil || s.leaseGrant() == nil {
			return errors.New("still served without a login")
		}
		return nil
	}))
}
