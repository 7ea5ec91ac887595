package operator

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// fullCluster returns three members, of which the first runs Theseus and has used up its quota.
func fullCluster(t *testing.T, others cluster.Binary) (*cluster.Cluster, *clientv3.Client) {
	c := cluster.New(t, cluster.Options{
		Binaries: []cluster.Binary{cluster.Theseus(t), others, others},
		MemberOf: func(i int) []string { return []string{fmt.Sprint("--quota-backend-bytes=", []int{4 << 20, 0, 0}[i])} },
	})
	cli := c.Client(0)
	fill(t, cli, 4<<10)
	waitAlarm(t, c.Members[0])
	return c, cli
}

// shrinkingTxns returns three transactions that a full cluster of Theseus accepts.
func shrinkingTxns(i int) [][]clientv3.Op {
	return [][]clientv3.Op{
		{clientv3.OpDelete(fmt.Sprint("big0-", i)), clientv3.OpPut(fmt.Sprint("done", i), "yes")},
		{clientv3.OpPut(fmt.Sprint("big1-", i), "less")},
		{clientv3.OpPut("compact_rev_key", fmt.Sprint(i))},
	}
}

func requireSameKeys(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	var first string
	for i, m := range c.Members {
		var r *clientv3.GetResponse
		cli := m.Client()
		if err := cluster.Eventually(t, func(ctx context.Context) (err error) {
			r, err = cli.Get(ctx, "", clientv3.WithPrefix())
			return err
		}); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(r.Header.Revision, r.Kvs); i == 0 {
			first = got
		} else if got != first {
			t.Errorf("%s differs from the first member: %d keys at revision %d", m.Name, r.Count, r.Header.Revision)
		}
	}
}

// keepTrying calls try from several goroutines until the returned function is called.
func keepTrying(t *testing.T, try func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for ctx.Err() == nil {
				if err := try(t.Context()); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

// TestShrinkingAtTheQuota: among Theseus members, transactions that make room pass the alarm, and
// no other write gets in with them. A member that is down meanwhile may come back as etcd.
func TestShrinkingAtTheQuota(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, cli := fullCluster(t, cluster.Theseus(t))
	roomy := c.Client(1)
	if _, err := roomy.Get(t.Context(), "k"); err != nil {
		t.Fatal(err)
	}
	stop := keepTrying(t, func(ctx context.Context) error {
		if _, err := roomy.Txn(ctx).Then(clientv3.OpPut("new", "")).Commit(); !errors.Is(err, rpctypes.ErrNoSpace) {
			return errors.Join(errors.New("a transaction that grows was not refused"), err)
		}
		return nil
	})
	shrink := func(i int) {
		for _, ops := range shrinkingTxns(i) {
			if _, err := cli.Txn(t.Context()).Then(ops...).Commit(); err != nil {
				t.Errorf("transaction on %s: %v", ops[0].KeyBytes(), err)
			}
		}
	}
	for i := range 20 {
		shrink(i)
	}
	stop()
	requireSameKeys(t, c)
	if log := c.Members[0].Log(); strings.Contains(log, "alarm disarmed") {
		t.Error("the alarm was lifted")
	}

	c.Members[2].Stop()
	c.Leader()
	shrink(20)
	c.Members[2].Binary = cluster.Etcd(t, "3.7")
	c.Members[2].Start()
	requireSameKeys(t, c)
	if _, err := cli.Txn(t.Context()).Then(shrinkingTxns(21)[0]...).Commit(); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("once a member runs etcd: %v", err)
	}
}

// TestNoShrinkingBesideEtcd: the alarm blocks every put, as it does at the etcd members.
func TestNoShrinkingBesideEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, cli := fullCluster(t, cluster.Etcd(t, "3.5"))
	for _, ops := range shrinkingTxns(0) {
		if _, err := cli.Txn(t.Context()).Then(ops...).Commit(); !errors.Is(err, rpctypes.ErrNoSpace) {
			t.Errorf("transaction on %s: %v", ops[0].KeyBytes(), err)
		}
	}
	requireSameKeys(t, c)
}

// TestAlarmEndsWhileClientsRetry: a compare-and-swap that keeps failing does not keep the alarm up.
func TestAlarmEndsWhileClientsRetry(t *testing.T) {
	c, cli := fullCluster(t, cluster.Theseus(t))
	all := c.Client()
	defer keepTrying(t, func(ctx context.Context) error {
		_, err := all.Txn(ctx).If(clientv3.Compare(clientv3.Version("lock"), "=", 1)).Then(clientv3.OpPut("lock", "mine")).Else(clientv3.OpGet("lock")).Commit()
		if errors.Is(err, rpctypes.ErrNoSpace) { // from a member that has not applied the alarm yet
			return nil
		}
		return err
	})()
	r, err := cli.Delete(t.Context(), "big", clientv3.WithPrefix())
	if err == nil {
		_, err = cli.Compact(t.Context(), r.Header.Revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	requireNoAlarm(t, cli)
}

func requireNoAlarm(t *testing.T, cli *clientv3.Client) {
	t.Helper()
	if err := cluster.Eventually(t, func(ctx context.Context) error {
		if _, err := cli.Put(ctx, "k", "v"); err != nil {
			return err
		}
		r, err := cli.AlarmList(ctx)
		if err == nil && len(r.Alarms) > 0 {
			err = fmt.Errorf("alarms: %v", r.Alarms)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

// TestRestoredAlarmEnds: a snapshot carries the alarm of a member that the new cluster never had.
func TestRestoredAlarmEnds(t *testing.T) {
	t.Parallel()
	old := cluster.New(t, cluster.Options{Args: []string{"--keep-nospace-alarm"}}).Members[0]
	alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: old.ID(), Alarm: pb.AlarmType_NOSPACE}
	if _, err := pb.NewMaintenanceClient(old.Client().ActiveConnection()).Alarm(t.Context(), alarm); err != nil {
		t.Fatal(err)
	}
	c := cluster.Prepare(t, cluster.Options{})
	m, file := c.Members[0], filepath.Join(t.TempDir(), "snapshot.db")
	for _, args := range [][]string{
		{"ctl", "--endpoints", old.ClientURL(), "snapshot", "save", file},
		{"offline", "snapshot", "restore", file, "--name", m.Name, "--data-dir", m.Dir, "--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL()},
	} {
		if out, err := exec.CommandContext(t.Context(), m.Binary.Path, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", args[0], err, out)
		}
	}
	m.Start()
	requireNoAlarm(t, m.Client())
}
