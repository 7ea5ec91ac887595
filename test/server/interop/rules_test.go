package interop

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// ruleTest is a cluster with authentication. User "app" may read and write app/ and write log/;
// the lease holds a key of somebody else.
type ruleTest struct {
	t     *testing.T
	c     *cluster.Cluster
	lease clientv3.LeaseID
}

func newRuleTest(t *testing.T, binaries ...cluster.Binary) *ruleTest {
	x := &ruleTest{t: t, c: cluster.New(t, cluster.Options{Binaries: binaries, Args: []string{"--bcrypt-cost=4"}})}
	cli, ctx := x.c.Client(0), t.Context()
	for _, name := range []string{"root", "app"} {
		_, err := cli.UserAdd(ctx, name, "secret")
		x.check(err)
		_, err = cli.RoleAdd(ctx, name)
		x.check(err)
		_, err = cli.UserGrantRole(ctx, name, name)
		x.check(err)
	}
	for prefix, kind := range map[string]authpb.Permission_Type{"app/": authpb.READWRITE, "log/": authpb.WRITE} {
		_, err := cli.RoleGrantPermission(ctx, "app", prefix, clientv3.GetPrefixRangeEnd(prefix), clientv3.PermissionType(kind))
		x.check(err)
	}
	lease, err := cli.Grant(ctx, 600)
	x.check(err)
	x.lease = lease.ID
	for _, key := range []string{"other/1", "other/2"} {
		_, err = cli.Put(ctx, key, "a long value", clientv3.WithLease(lease.ID))
		x.check(err)
	}
	_, err = cli.AuthEnable(ctx)
	x.check(err)
	return x
}

func (x *ruleTest) check(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

// login returns a client of one member, once that member serves linearizable reads.
func (x *ruleTest) login(user string, member int) (cli *clientv3.Client) {
	x.t.Helper()
	x.check(cluster.Eventually(x.t, func(ctx context.Context) (err error) {
		cli, err = clientv3.New(clientv3.Config{Endpoints: x.c.Endpoints(member), Username: user, Password: "secret", DialTimeout: 5 * time.Second, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		if _, err = cli.Get(ctx, "app/"); err != nil {
			_ = cli.Close()
		}
		return err
	}))
	x.t.Cleanup(func() { _ = cli.Close() })
	return cli
}

func (x *ruleTest) txn(cli *clientv3.Client, op clientv3.Op) error {
	_, err := cli.Txn(x.t.Context()).Then(op).Commit()
	return err
}

func (x *ruleTest) alarm(cli *clientv3.Client, action pb.AlarmRequest_AlarmAction, kind pb.AlarmType) {
	x.t.Helper()
	_, err := pb.NewMaintenanceClient(cli.ActiveConnection()).Alarm(x.t.Context(), &pb.AlarmRequest{Action: action, MemberID: 1, Alarm: kind})
	x.check(err)
}

// agree compares the keys of all members, values and leases included, and returns them.
func (x *ruleTest) agree(when string) (keys string) {
	x.t.Helper()
	for i, m := range x.c.Members {
		cli := x.login("root", i)
		r, err := cli.Get(x.t.Context(), "", clientv3.WithPrefix())
		x.check(err)
		got := fmt.Sprintln(r.Header.Revision, r.Kvs)
		if i == 0 {
			keys = got
		} else if got != keys {
			x.t.Fatalf("%s: %s (%s) has\n%s\nbut %s (%s) has\n%s", when, m.Name, m.Binary.Name, got, x.c.Members[0].Name, x.c.Members[0].Binary.Name, keys)
		}
	}
	return keys
}

// sendDisputed sends the requests that some releases apply and others refuse, and returns how many
// succeeded.
func (x *ruleTest) sendDisputed(member int, tag string) (succeeded int) {
	root, app := x.login("root", member), x.login("app", member)
	nested := func(key string) clientv3.Op { return clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut(key, tag)}, nil) }
	count := func(err error) {
		x.t.Helper()
		switch {
		case err == nil:
			succeeded++
		case !errors.Is(err, rpctypes.ErrPermissionDenied) && !errors.Is(err, rpctypes.ErrNoSpace) && !errors.Is(err, rpctypes.ErrCorrupt):
			x.t.Fatal(err)
		}
	}
	count(x.txn(app, clientv3.OpPut("app/"+tag, "v", clientv3.WithLease(x.lease))))
	count(x.txn(app, clientv3.OpPut("log/"+tag, "v", clientv3.WithPrevKV())))
	count(x.txn(app, nested("foreign/"+tag)))
	x.alarm(root, pb.AlarmRequest_ACTIVATE, pb.AlarmType_NOSPACE)
	count(x.txn(root, nested("full/"+tag)))
	_, err := app.Delete(x.t.Context(), "other/1")
	count(err)
	x.alarm(root, pb.AlarmRequest_ACTIVATE, pb.AlarmType_CORRUPT)
	count(x.txn(root, clientv3.OpPut("other/2", "less")))
	x.alarm(root, pb.AlarmRequest_DEACTIVATE, pb.AlarmType_NOSPACE)
	count(x.txn(root, clientv3.OpPut("corrupt/"+tag, "v")))
	x.alarm(root, pb.AlarmRequest_DEACTIVATE, pb.AlarmType_CORRUPT)
	return succeeded
}

func (x *ruleTest) swap(member int, to cluster.Binary) {
	m := x.c.Members[member]
	m.Stop()
	m.Binary = to
	m.Start()
}

// TestDisputedRequests: Theseus applies what the etcd members apply, from its first entry on,
// and refuses the same requests when it receives them itself.
func TestDisputedRequests(t *testing.T) {
	t.Parallel()
	applied := map[string]int{"3.4": 6, "3.5.9": 6, "3.5": 1}
	if tier.Runs(tier.Long) {
		applied["3.5.0"], applied["3.5.21"], applied["3.6.0"], applied["3.6"], applied["3.7"] = 6, 6, 4, 0, 0
	}
	for release, want := range applied {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			etcd := cluster.Etcd(t, release)
			x := newRuleTest(t, etcd, etcd, etcd)

			// These entries are in the log before any Theseus has run.
			x.c.Members[1].Stop()
			if got := x.sendDisputed(0, "before"); got != want {
				t.Errorf("etcd applied %d requests, want %d", got, want)
			}
			x.c.Members[1].Binary = cluster.Theseus(t)
			x.c.Members[1].Start()
			x.agree("after catching up")

			if got := x.sendDisputed(1, "theseus"); got != 0 {
				t.Errorf("Theseus accepted %d requests", got)
			}
			x.sendDisputed(0, "beside")
			x.c.Members[1].Kill()
			x.c.Members[1].Start()
			x.agree("after a replay")
		})
	}
}

// TestRulesFollowARollback: the etcd that comes back need not be the release that left.
func TestRulesFollowARollback(t *testing.T) {
	t.Parallel()
	ours := cluster.Theseus(t)
	x := newRuleTest(t, cluster.Etcd(t, "3.5"), ours, ours)
	x.sendDisputed(0, "new")
	x.agree("beside the newest 3.5")
	x.swap(0, cluster.Etcd(t, "3.5.9"))
	x.sendDisputed(0, "old")
	if keys := x.agree("beside 3.5.9"); !strings.Contains(keys, "log/old") || strings.Contains(keys, "log/new") {
		t.Errorf("keys: %s", keys)
	}
}

// TestPrevKVAfterTwoChanges: an event's previous value is the one from before the transaction.
func TestPrevKVAfterTwoChanges(t *testing.T) {
	t.Parallel()
	for _, b := range []cluster.Binary{cluster.Etcd(t, "3.7"), cluster.Theseus(t)} {
		cli, ctx := cluster.New(t, cluster.Options{Binary: b}).Client(0), t.Context()
		if _, err := cli.Put(ctx, "k1", "old"); err != nil {
			t.Fatal(err)
		}
		watch := cli.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
		<-watch
		_, err := cli.Txn(ctx).Then(clientv3.OpPut("k1", "new"), clientv3.OpPut("k2", "new"), clientv3.OpDelete("k", clientv3.WithFromKey())).Commit()
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range (<-watch).Events {
			got = append(got, fmt.Sprintf("%s %s %s", e.Type, e.Kv.Key, e.PrevKv.GetValue()))
		}
		if got, want := strings.Join(got, ","), "PUT k1 old,PUT k2 ,DELETE k1 old,DELETE k2 "; got != want {
			t.Errorf("%s: events %q, want %q", b.Name, got, want)
		}
	}
}
