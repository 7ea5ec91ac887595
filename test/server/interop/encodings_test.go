package interop

import (
	"context"
	"errors"
	"os/exec"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/api"
	"theseus/test/harness/cluster"
)

// TestRequestsThatEtcdMisreads sends requests to a Theseus member which would harm the etcd 3.5
// members beside it, if they reached the log as they came.
func TestRequestsThatEtcdMisreads(t *testing.T) {
	t.Parallel()
	etcd := cluster.Etcd(t, "3.5")
	c := cluster.New(t, cluster.Options{Binaries: []cluster.Binary{etcd, cluster.Theseus(t), etcd}})
	cli, ctx := c.Client(1), t.Context()
	for _, key := range []string{"a", "k", "m", "z"} {
		_, err := cli.Put(ctx, key, "v")
		must(t, err)
	}

	const emptyRangeEnd = "\x12\x00"
	del := verbatim(append(api.Append(nil, &pb.DeleteRangeRequest{Key: []byte("k")}), emptyRangeEnd...))
	must(t, cli.ActiveConnection().Invoke(ctx, pb.KV_DeleteRange_FullMethodName, del, &pb.DeleteRangeResponse{}))

	unknownAlarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: 9}
	_, err := pb.NewMaintenanceClient(cli.ActiveConnection()).Alarm(ctx, unknownAlarm)
	if !errors.Is(rpctypes.Error(err), rpctypes.ErrNotCapable) {
		t.Errorf("an alarm of an unknown type: %v", err)
	}

	for i, m := range c.Members {
		var resp *clientv3.GetResponse
		must(t, cluster.Eventually(t, func(ctx context.Context) (err error) {
			resp, err = c.Client(i).Get(ctx, "", clientv3.WithPrefix())
			return err
		}))
		var keys []string
		for _, kv := range resp.Kvs {
			keys = append(keys, string(kv.Key))
		}
		if want := []string{"a", "m", "z"}; !slices.Equal(keys, want) {
			t.Errorf("%s (%s) has the keys %q, want %q", m.Name, m.Binary.Name, keys, want)
		}
	}
}

// TestRoleNameThatIsNotUTF8 grants a role that only etcd would create. Theseus must apply the
// entries, and must still know the role by its exact name after a restart.
func TestRoleNameThatIsNotUTF8(t *testing.T) {
	t.Parallel()
	etcd := cluster.Etcd(t, "3.5")
	x := newRuleTest(t, etcd, cluster.Theseus(t), etcd)
	const role = "caf\xe9"
	for _, args := range [][]string{
		{"role", "add", role},
		{"role", "grant-permission", role, "readwrite", "other/1"},
		{"user", "grant-role", "app", role},
	} {
		args = append(args, "--endpoints", x.c.Members[0].ClientURL(), "--user", "root:secret", "--command-timeout", "1m")
		if out, err := exec.CommandContext(t.Context(), cluster.Peer(t, "3.5", "etcdctl"), args...).CombinedOutput(); err != nil {
			t.Fatalf("etcdctl %q: %v\n%s", args, err, out)
		}
	}
	x.agree("after the grant")
	x.swap(1, cluster.Theseus(t))
	_, err := x.login("app", 1).Delete(t.Context(), "other/1")
	x.check(err)
	x.agree("after a delete that needs the role")
}
