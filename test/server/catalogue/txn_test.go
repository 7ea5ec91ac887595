package catalogue

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

// absent demands that a key is not there at any member.
func absent(t testing.TB, c *cluster.Cluster, key string) {
	t.Helper()
	for i := range c.Members {
		if n := got[*clientv3.GetResponse](t)(c.Client(i).Get(within(t, callTime), key)).Count; n != 0 {
			t.Errorf("%s is there at member %d", key, i)
		}
	}
}

// TestBug16: a transaction that writes and reads at a compacted revision was applied by
// members that had not compacted yet, and ended those that had.
func TestBug16(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	cli := c.Client()
	first := put(t, cli, "k", "0")
	var wg sync.WaitGroup
	for round := range 20 {
		rev := put(t, cli, "k", fmt.Sprint(round))
		for i := range c.Members { // at the same time as the compaction, on all members
			wg.Go(func() {
				_, err := c.Members[i].Client().Txn(within(t, callTime)).Then(
					clientv3.OpPut(fmt.Sprintf("t%d", i), fmt.Sprint(round)),
					clientv3.OpGet("k", clientv3.WithRev(rev-1))).Commit()
				if err != nil && err != rpctypes.ErrCompacted {
					t.Errorf("round %d: %v", round, err)
				}
			})
		}
		got[*clientv3.CompactResponse](t)(cli.Compact(within(t, callTime), rev))
		wg.Wait()
	}
	before := agree(t, c)
	_, err := cli.Txn(within(t, callTime)).Then(clientv3.OpPut("never", "x"), clientv3.OpGet("k", clientv3.WithRev(first))).Commit()
	if err != rpctypes.ErrCompacted {
		t.Errorf("a read at a compacted revision: %v, want %v", err, rpctypes.ErrCompacted)
	}
	absent(t, c, "never")
	if after := agree(t, c); after != before {
		t.Errorf("revision %d, then %d, though the transaction failed", before, after)
	}
}

// TestBug17: of a transaction whose later operation fails the earlier ones were seen.
func TestBug17(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	cli := c.Client()
	before := put(t, cli, "k", "0")
	for name, op := range map[string]clientv3.Op{
		"an unknown lease":      clientv3.OpPut("b", "x", clientv3.WithLease(12345)),
		"an absent key's value": clientv3.OpPut("b", "", clientv3.WithIgnoreValue()),
		"an absent key's lease": clientv3.OpPut("b", "x", clientv3.WithIgnoreLease()),
		"a future revision":     clientv3.OpGet("k", clientv3.WithRev(before+1000)),
		"nested": clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("c", "x"),
			clientv3.OpPut("b", "x", clientv3.WithLease(12345))}, nil),
	} {
		_, err := cli.Txn(within(t, callTime)).Then(clientv3.OpPut("a", "x"), clientv3.OpDelete("k"), op).Commit()
		if err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	absent(t, c, "a")
	absent(t, c, "b")
	absent(t, c, "c")
	if after := agree(t, c); after != before {
		t.Errorf("revision %d, then %d", before, after)
	}
}

// fresh reads a counter as long as it may, and demands of each answer what had been
// acknowledged when the question was asked.
type fresh struct {
	acked atomic.Int64
	asked atomic.Int64
}

func (f *fresh) read(ctx context.Context, cli *clientv3.Client) error {
	least := f.acked.Load()
	r, err := cli.Get(ctx, "counter")
	if err != nil {
		return nil // no answer is no lie
	}
	f.asked.Add(1)
	var now int64
	if len(r.Kvs) > 0 {
		_, _ = fmt.Sscan(string(r.Kvs[0].Value), &now)
	}
	if now < least {
		return fmt.Errorf("%d was read after %d had been acknowledged", now, least)
	}
	return nil
}

func (f *fresh) write(ctx context.Context, cli *clientv3.Client) {
	next := f.acked.Load() + 1 // one writer
	if _, err := cli.Put(ctx, "counter", fmt.Sprint(next)); err == nil {
		f.acked.Store(next)
	}
}

// TestBug18: a leader that had been stopped answered linearizable reads from before the
// election of the next one.
func TestBug18(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	var f fresh
	put(t, c.Client(), "counter", "0")
	for range 4 {
		old := leader(t, c)
		others := c.Client((old+1)%3, (old+2)%3)
		cli := c.Members[old].Client()
		must(t, f.read(within(t, callTime), cli)) // the connection is there
		c.Members[old].Pause()
		next := f.acked.Load() + 1
		for f.acked.Load() < next { // by a new leader
			f.write(within(t, callTime), others)
		}
		var wg sync.WaitGroup
		for range 20 { // these wait in the socket of the stopped one
			wg.Go(func() {
				if err := f.read(within(t, 30*time.Second), cli); err != nil {
					t.Error(err)
				}
			})
		}
		c.Members[old].Resume()
		wg.Wait()
	}
	if f.asked.Load() < 20 {
		t.Errorf("%d reads were answered", f.asked.Load())
	}
}

// TestBug19: a read index asked of one leader was answered by the next one with what it
// knew at its start.
func TestBug19(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	var f fresh
	put(t, c.Client(), "counter", "0")
	stop, end := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	loop := func(cli *clientv3.Client, do func(ctx context.Context, cli *clientv3.Client) error) {
		wg.Go(func() {
			for stop.Err() == nil {
				ctx, cancel := context.WithTimeout(stop, callTime)
				if err := do(ctx, cli); err != nil {
					t.Error(err)
				}
				cancel()
			}
		})
	}
	loop(c.Client(), func(ctx context.Context, cli *clientv3.Client) error { f.write(ctx, cli); return nil })
	for i := range c.Members {
		loop(c.Client(i), f.read)
		loop(c.Client(i), f.read)
	}
	for range 12 {
		old := leader(t, c)
		next := c.Members[(old+1)%3]
		_, _ = c.Members[old].Client().MoveLeader(within(t, callTime), next.ID())
		was := f.acked.Load()
		must(t, cluster.Eventually(t, func(context.Context) error {
			if f.acked.Load() < was+5 {
				return fmt.Errorf("no writes since the move")
			}
			return nil
		}))
	}
	end()
	wg.Wait()
	if f.asked.Load() < 100 {
		t.Errorf("%d reads were answered", f.asked.Load())
	}
}

// TestBug20: two snapshots for a follower, the second while it takes the first, ended it.
func TestBug20(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3, Args: []string{"--snapshot-count=5", "--snapshot-catchup-entries=1"}})
	lead := leader(t, c)
	f := c.Members[(lead+1)%3]
	w := write(t, c.Client(lead), c.Client(lead), c.Client(lead))
	for range 10 {
		f.Pause()
		w.some(60)
		f.Resume()
		w.some(5)
	}
	w.end()
	if !f.Running() {
		t.Fatalf("the follower ended: %s", f.LogTail(3))
	}
	w.check(c.Client())
	agree(t, c)
}

// TestBug41Txn: what a transaction in a transaction writes counts for the quota.
func TestBug41Txn(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Args: []string{"--quota-backend-bytes=4194304", "--max-request-bytes=1048576", "--keep-nospace-alarm"}})
	cli := c.Client()
	big := strings.Repeat("x", 400<<10)
	var err error
	for i := 0; i < 400 && err == nil; i++ { // the size is that of the last flush
		_, err = cli.Txn(within(t, callTime)).Then(clientv3.OpTxn(nil, []clientv3.Op{
			clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut(fmt.Sprint("big", i), big)}, nil)}, nil)).Commit()
	}
	if err != rpctypes.ErrNoSpace {
		t.Errorf("16 MB in nested transactions with a quota of 4 MiB: %v, want %v", err, rpctypes.ErrNoSpace)
	}
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		r, err := cli.AlarmList(ctx)
		if err == nil && (len(r.Alarms) != 1 || r.Alarms[0].Alarm != pb.AlarmType_NOSPACE) {
			err = fmt.Errorf("alarms %v, want NOSPACE", r.Alarms)
		}
		return err
	}))
}

// TestBug33: a member with an alarm did not start again after a power cut.
func TestBug33(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Args: []string{"--quota-backend-bytes=2097152", "--snapshot-count=10"}})
	m, cli := c.Members[0], c.Client()
	var err error
	for i := 0; i < 400 && err == nil; i++ { // the size is that of the last flush
		_, err = cli.Put(within(t, callTime), fmt.Sprint("big", i), strings.Repeat("x", 200<<10))
	}
	if err != rpctypes.ErrNoSpace {
		t.Fatalf("the quota: %v", err)
	}
	for round := range 4 {
		if round > 0 { // the first round waits until the alarm is committed
			m.Kill()
			m.Start()
		}
		must(t, cluster.Eventually(t, func(ctx context.Context) error {
			if !m.Running() {
				t.Fatalf("it does not start: %s", m.LogTail(3))
			}
			r, err := m.Client().AlarmList(ctx)
			if err == nil && len(r.Alarms) != 1 {
				err = fmt.Errorf("alarms %v", r.Alarms)
			}
			return err
		}))
	}
	if _, err := m.Client().Put(within(t, callTime), "k", "x"); err != rpctypes.ErrNoSpace {
		t.Errorf("a put beside the alarm: %v", err)
	}
}

// TestBug35: whoever read from the old database when a snapshot took its place was left
// with a closed transaction, and the member ended.
func TestBug35(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3, Proxied: true, Args: lagging})
	lead := leader(t, c)
	f := (lead + 1) % 3
	fill(t, c.Client(), "fill", 200)
	stop, end := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var done atomic.Int64
	m := c.Members[f]
	cli := m.Client()
	for _, do := range []func(ctx context.Context) error{
		func(ctx context.Context) error { _, err := cli.HashKV(ctx, m.ClientURL(), 0); return err },
		func(ctx context.Context) error { _, err := cli.Status(ctx, m.ClientURL()); return err },
		func(ctx context.Context) error {
			_, err := cli.Get(ctx, "fill", clientv3.WithPrefix(), clientv3.WithSerializable())
			return err
		},
		func(ctx context.Context) error {
			r, err := cli.Snapshot(ctx)
			if err != nil {
				return err
			}
			defer func() { _ = r.Close() }()
			b := make([]byte, 64<<10)
			for err == nil {
				_, err = r.Read(b)
			}
			return nil
		},
	} {
		wg.Go(func() {
			for stop.Err() == nil {
				ctx, cancel := context.WithTimeout(stop, callTime)
				if do(ctx) == nil {
					done.Add(1)
				}
				cancel()
			}
		})
	}
	for range 3 {
		follow(t, c, lead, f)
	}
	end()
	wg.Wait()
	if !m.Running() || done.Load() < 20 {
		t.Fatalf("running %v after %d answers: %s", m.Running(), done.Load(), m.LogTail(3))
	}
	agree(t, c)
}
