package operator

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"theseus/internal/ops/client/traffic"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func bulkKey(i int) string { return fmt.Sprintf("k/%06d", i) }

// bulk puts so many keys, a hundred at a time; each value repeats its key up to that size.
func bulk(t *testing.T, m *cluster.Member, keys, valueBytes int) {
	t.Helper()
	cli := m.Client()
	var next atomic.Int64
	noError(t, traffic.Loop(4, traffic.Counted(int64(keys/100)), func(_, _ int) error {
		from, ops := int(next.Add(100))-100, make([]clientv3.Op, 100)
		for i := range ops {
			ops[i] = clientv3.OpPut(bulkKey(from+i), strings.Repeat(bulkKey(from+i), valueBytes/8))
		}
		return cluster.Eventually(t, func(ctx context.Context) error { // a disk that others use may stand for seconds
			_, err := cli.Txn(ctx).Then(ops...).Commit()
			return err
		})
	}).Err)
}

// withinBudget waits until the memory that only the member can give back is.
func withinBudget(t *testing.T, m *cluster.Member, bytes int, when string) {
	t.Helper()
	noError(t, cluster.Eventually(t, func(context.Context) error {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.PID()))
		noError(t, err)
		if kib, _ := strconv.Atoi(string(regexp.MustCompile(`RssAnon:\s*(\d+)`).FindSubmatch(status)[1])); kib<<10 > bytes {
			return fmt.Errorf("%s the member has %d MiB", when, kib>>10)
		}
		return nil
	}))
}

// TestLargerThanItsBudget: 2 GB on 256 MB are loaded, started from, listed, and given back.
func TestLargerThanItsBudget(t *testing.T) {
	tier.Need(t, tier.Long)
	const keys, valueBytes, budget = 500_000, 4000, 256_000_000
	c := cluster.New(t, cluster.Options{Args: []string{"--memory-budget=256MB", "--quota-backend-bytes=-1", "--compaction-batch-limit=10000"}})
	m, ctx := c.Members[0], t.Context()
	bulk(t, m, keys, valueBytes)
	withinBudget(t, m, budget, "after the load")
	m.Stop()
	m.Start()
	m.WaitHealthy()
	bulk(t, m, 1000, valueBytes)
	m.Kill()
	m.Start()
	m.WaitHealthy()
	awaitLog(t, m, "loaded the index checkpoint", 2)
	if said, _ := exec.Command(m.Binary.Path, "ctl", "--endpoints", m.ClientURL(), "--command-timeout=1m", "endpoint", "status", "-w", "json").CombinedOutput(); !regexp.MustCompile(`"Memory":.*"index":{"used":\d{8},"limit":16777216}.*"packed":{"used":\d{7}}`).Match(said) {
		t.Errorf("the status does not tell of the memory: %s", said)
	}

	cli := m.Client()
	list, err := cli.ActiveConnection().NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName, grpc.MaxCallRecvMsgSize(2_000_000_000))
	noError(t, err)
	noError(t, list.SendMsg(&pb.RangeRequest{Key: []byte(bulkKey(0)), RangeEnd: []byte(bulkKey(keys / 4))}))
	_, err = list.Header()
	noError(t, err)
	withinBudget(t, m, budget, "with a list of twice its budget under way")
	var got pb.RangeResponse
	noError(t, list.RecvMsg(&got))
	for i := range keys / 4 {
		if string(got.Kvs[i].Value) != strings.Repeat(bulkKey(i), valueBytes/8) {
			t.Fatalf("key %d is listed with another value", i)
		}
	}

	crowdOfLists(t, m, keys/4)
	withinBudget(t, m, budget, "after a hundred such lists")

	var rev int64
	noError(t, cluster.Eventually(t, func(ctx context.Context) error {
		r, err := cli.Delete(ctx, bulkKey(keys/50), clientv3.WithFromKey())
		rev = (*pb.DeleteRangeResponse)(r).GetHeader().GetRevision()
		return err
	}))
	_, err = cli.Compact(ctx, rev, clientv3.WithCompactPhysical())
	noError(t, err)
	noError(t, cluster.Eventually(t, func(ctx context.Context) error {
		s, err := m.Status(ctx)
		if err == nil && s.DbSize > keys*valueBytes/10 {
			err = fmt.Errorf("the file stays at %d bytes, of which %d are in use", s.DbSize, s.DbSizeInUse)
		}
		return err
	}))
}

// crowdOfLists asks for a hundred lists of so many keys and reads none, until one is refused.
func crowdOfLists(t *testing.T, m *cluster.Member, keys int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	conn, refused := m.Client().ActiveConnection(), make(chan error, 100)
	for range cap(refused) {
		list, err := conn.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
		noError(t, err)
		noError(t, list.SendMsg(&pb.RangeRequest{Key: []byte(bulkKey(0)), RangeEnd: []byte(bulkKey(keys))}))
		go func() {
			if head, _ := list.Header(); head == nil {
				refused <- list.RecvMsg(&pb.RangeResponse{})
			}
		}()
	}
	if err := <-refused; status.Code(err) != codes.ResourceExhausted {
		t.Errorf("one of a hundred lists: %v", err)
	}
}

// TestCatchUpFromSegments: a follower, ours or etcd, that has missed more than the leader holds in
// memory, and more than --max-wals keeps, needs no snapshot.
func TestCatchUpFromSegments(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, b := range []cluster.Binary{cluster.Theseus(t), cluster.Etcd(t, "3.5")} {
		t.Run(b.Name, func(t *testing.T) {
			if b.Name == "3.5" {
				tier.Need(t, tier.Long)
			}
			// The leader must stay: another would not know what the follower needs.
			c := cluster.New(t, cluster.Options{Binaries: []cluster.Binary{cluster.Theseus(t), cluster.Theseus(t), b}, Args: []string{"--max-wals=1", "--election-timeout=5000"}})
			leader, late := c.Members[0], c.Members[2]
			lead(t, c, leader)
			put(t, c, "before", 2)
			put(t, c, "known to have it", 2)
			late.Kill()
			bulk(t, leader, 14_000, 10_000)
			cli, shots := leader.Client(), strings.Count(leader.Log(), "saved snapshot")
			noError(t, traffic.Loop(64, traffic.Counted(22_000), func(_, _ int) error {
				return cluster.Eventually(t, func(ctx context.Context) error { _, err := cli.Put(ctx, "small", ""); return err })
			}).Err)
			awaitLog(t, leader, "saved snapshot", shots+2) // the first one's purge is over
			if kept, _ := filepath.Glob(filepath.Join(leader.Dir, "member", "wal", "*.wal")); len(kept) < 3 {
				t.Errorf("the leader has kept only %q", kept)
			}
			late.Start()
			late.WaitHealthy()
			hashesAgree(t, c)
			if strings.Contains(late.Log(), "applying snapshot") {
				t.Error("it was sent a snapshot")
			}
		})
	}
}

// TestLeasesAreInherited: of more leases than a new leader takes over at once, all can be renewed
// right away, in a row on one stream at any member, and all have a clock though nobody asks for them.
func TestLeasesAreInherited(t *testing.T) {
	tier.Need(t, tier.Long)
	const leases = 2500
	c := cluster.New(t, cluster.Options{Size: 3})
	lead(t, c, c.Members[0])
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	at := func(i int) pb.LeaseClient { return pb.NewLeaseClient(c.Members[i].Client().ActiveConnection()) }
	var id atomic.Int64
	for _, ttl := range []int64{600, 3} {
		cli := at(0)
		noError(t, traffic.Loop(32, traffic.Counted(leases), func(_, _ int) error {
			_, err := cli.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id.Add(1), TTL: ttl})
			return err
		}).Err)
	}
	lead(t, c, c.Members[1])
	for _, i := range []int{1, 2} {
		stream, err := at(i).LeaseKeepAlive(ctx)
		noError(t, err)
		for id := range int64(leases) {
			noError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: leases - 2*id - 1})) // the second half are none
		}
		noError(t, stream.CloseSend())
		for id := range int64(leases) {
			if r, err := stream.Recv(); err != nil || r.ID != leases-2*id-1 || (r.TTL == 600) != (r.ID > 0) {
				t.Fatalf("answer %d of member %d: %v, %v", id, i, r, err)
			}
		}
	}
	cli := at(1)
	noError(t, cluster.Eventually(t, func(ctx context.Context) error {
		r, err := cli.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if err == nil && len(r.Leases) != leases {
			err = fmt.Errorf("%d leases are left, not the %d long ones", len(r.Leases), leases)
		}
		return err
	}))
}
