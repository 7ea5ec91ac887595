package catalogue

import (
	"context"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"theseus/test/harness/cluster"
)

// rootUser makes root and turns authentication on.
func rootUser(ctx context.Context, cli *clientv3.Client) error {
	if _, err := cli.UserAdd(ctx, "root", "root"); err != nil {
		return err
	}
	if _, err := cli.UserGrantRole(ctx, "root", "root"); err != nil {
		return err
	}
	_, err := cli.AuthEnable(ctx)
	return err
}

// user makes a user with a role of its name that may do this to a range of keys.
func user(t testing.TB, cli *clientv3.Client, name string, may clientv3.PermissionType, key, end string) {
	t.Helper()
	ctx := within(t, callTime)
	got[*clientv3.AuthUserAddResponse](t)(cli.UserAdd(ctx, name, name))
	got[*clientv3.AuthRoleAddResponse](t)(cli.RoleAdd(ctx, name))
	got[*clientv3.AuthRoleGrantPermissionResponse](t)(cli.RoleGrantPermission(ctx, name, key, end, may))
	got[*clientv3.AuthUserGrantRoleResponse](t)(cli.UserGrantRole(ctx, name, name))
}

func login(t testing.TB, c *cluster.Cluster, name, password string, members ...int) *clientv3.Client {
	t.Helper()
	cli := got[*clientv3.Client](t)(clientv3.New(clientv3.Config{Endpoints: c.Endpoints(members...),
		Username: name, Password: password, DialTimeout: time.Minute, Logger: zap.NewNop()}))
	t.Cleanup(func() { _ = cli.Close() })
	return cli
}

// TestBug03: a member that was restored from a snapshot had not read the users, and
// decided otherwise than the others about what they wrote.
func TestBug03(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3, Proxied: true, Args: lagging})
	lead := leader(t, c)
	f := (lead + 1) % 3
	c.Isolate(f)
	others := []int{lead, (lead + 2) % 3}
	cli := c.Client(others...)
	user(t, cli, "writer", clientv3.PermissionType(clientv3.PermReadWrite), "w", "x")
	must(t, rootUser(within(t, callTime), cli))
	w := login(t, c, "writer", "writer", others...)
	var last int64
	for i := range 200 { // the follower will need a snapshot, and has the users from there
		last = put(t, w, fmt.Sprint("w", i), "x")
	}
	c.Heal()
	mine := login(t, c, "writer", "writer", f)
	put(t, mine, "w", "through the follower")
	if _, err := mine.Put(within(t, callTime), "a", "x"); err != rpctypes.ErrPermissionDenied {
		t.Errorf("a put that the user may not do: %v", err)
	}
	if _, err := c.Client(f).Get(within(t, callTime), "w"); err != rpctypes.ErrUserEmpty {
		t.Errorf("a read without a login: %v", err)
	}
	for range 2 { // and after a restart without the others' help
		c.Members[f].Kill()
		c.Members[f].Start()
		must(t, cluster.Eventually(t, func(context.Context) error {
			_, err := c.Client(f).Get(within(t, callTime), "w")
			if err != rpctypes.ErrUserEmpty {
				return fmt.Errorf("a read without a login: %v", err)
			}
			return nil
		}))
		put(t, w, "w", "again")
	}
	root := login(t, c, "root", "root")
	got[*clientv3.AuthDisableResponse](t)(root.AuthDisable(within(t, callTime)))
	if now := agree(t, c); now < last {
		t.Errorf("revision %d, at least %d was acknowledged", now, last)
	}
}

// TestBug39: ways around the permissions: what stands in a transaction in a transaction,
// the value that a put replaces, the lease it takes, a watch to the end of all keys, and
// calls that asked for no user.
func TestBug39(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{})
	open := c.Client()
	put(t, open, "secret", "s")
	user(t, open, "writer", clientv3.PermissionType(clientv3.PermWrite), "w", "x")
	user(t, open, "reader", clientv3.PermissionType(clientv3.PermRead), "r", "")
	foreign := got[*clientv3.LeaseGrantResponse](t)(open.Grant(within(t, callTime), 600)).ID
	put(t, open, "secret-leased", "x", clientv3.WithLease(foreign))
	must(t, rootUser(within(t, callTime), open))
	writer, reader := login(t, c, "writer", "writer"), login(t, c, "reader", "reader")
	put(t, writer, "w", "mine")

	nest := func(ops ...clientv3.Op) clientv3.Op { return clientv3.OpTxn(nil, ops, nil) }
	failing := clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Version("w"), "=", 999)}, nil, []clientv3.Op{clientv3.OpGet("secret")})
	for name, op := range map[string]clientv3.Op{
		"read in a nested transaction":    nest(clientv3.OpGet("secret")),
		"read in a failure branch":        failing,
		"write in a nested transaction":   nest(nest(clientv3.OpPut("secret", "x"))),
		"delete in a nested transaction":  nest(clientv3.OpDelete("secret")),
		"nested put of the earlier value": nest(clientv3.OpPut("w", "x", clientv3.WithPrevKV())),
		"nested put with another's lease": nest(clientv3.OpPut("w", "x", clientv3.WithLease(foreign))),
		"compare in a nested transaction": clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Value("secret"), "=", "s")}, nil, nil),
	} {
		if _, err := writer.Txn(within(t, callTime)).Then(op).Commit(); err != rpctypes.ErrPermissionDenied {
			t.Errorf("%s: %v, want %v", name, err, rpctypes.ErrPermissionDenied)
		}
	}
	r := <-reader.Watch(within(t, callTime), "r", clientv3.WithFromKey())
	if err := r.Err(); err == nil {
		t.Error("who may read one key watches all keys after it")
	}
	kv := pb.NewMaintenanceClient(open.ActiveConnection())
	lease, members := pb.NewLeaseClient(open.ActiveConnection()), pb.NewClusterClient(open.ActiveConnection())
	for name, call := range map[string]func(ctx context.Context) error{
		"alarm":     func(ctx context.Context) error { _, err := kv.Alarm(ctx, &pb.AlarmRequest{}); return err },
		"defrag":    func(ctx context.Context) error { _, err := kv.Defragment(ctx, &pb.DefragmentRequest{}); return err },
		"hash":      func(ctx context.Context) error { _, err := kv.Hash(ctx, &pb.HashRequest{}); return err },
		"hash KV":   func(ctx context.Context) error { _, err := kv.HashKV(ctx, &pb.HashKVRequest{}); return err },
		"move":      func(ctx context.Context) error { _, err := kv.MoveLeader(ctx, &pb.MoveLeaderRequest{}); return err },
		"downgrade": func(ctx context.Context) error { _, err := kv.Downgrade(ctx, &pb.DowngradeRequest{}); return err },
		"snapshot": func(ctx context.Context) error {
			s, err := kv.Snapshot(ctx, &pb.SnapshotRequest{})
			if err == nil {
				_, err = s.Recv()
			}
			return err
		},
		"compact": func(ctx context.Context) error { _, err := open.Compact(ctx, 1); return err },
		"grant": func(ctx context.Context) error {
			_, err := lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 9})
			return err
		},
		"leases": func(ctx context.Context) error {
			_, err := lease.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
			return err
		},
		"revoke": func(ctx context.Context) error { _, err := open.Revoke(ctx, foreign); return err },
		"member list": func(ctx context.Context) error {
			_, err := members.MemberList(ctx, &pb.MemberListRequest{})
			return err
		},
		"member add": func(ctx context.Context) error {
			_, err := members.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"http://127.0.0.9:1"}})
			return err
		},
	} {
		if err := call(within(t, callTime)); err == nil || status.Code(err) == codes.OK {
			t.Errorf("%s is answered without a login", name)
		}
	}
	root := login(t, c, "root", "root")
	if v := got[*clientv3.GetResponse](t)(root.Get(within(t, callTime), "secret")).Kvs[0].Value; string(v) != "s" {
		t.Errorf("the secret is %q now", v)
	}
}
