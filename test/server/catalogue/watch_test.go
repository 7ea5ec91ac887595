package catalogue

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/history"
)

// watching collects what one watch of a client says, until it has been told of a
// revision.
type watching struct {
	t      testing.TB
	stream *history.Stream
	ch     clientv3.WatchChan
}

func watch(t testing.TB, cli *clientv3.Client, name, key string, start int64, opts ...clientv3.OpOption) *watching {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	opts = append(opts, clientv3.WithRev(start))
	return &watching{t: t, stream: &history.Stream{Name: name, Start: start}, ch: cli.Watch(ctx, key, opts...)}
}

// until reads up to a revision, and gives up after a minute.
func (w *watching) until(rev int64) *watching {
	w.t.Helper()
	timeout := time.NewTimer(time.Minute)
	defer timeout.Stop()
	for w.stream.Last() < rev {
		select {
		case r, ok := <-w.ch:
			if !ok || r.Err() != nil {
				w.t.Fatalf("watch %s ended before revision %d: %v", w.stream.Name, rev, r.Err())
			}
			w.stream.Add(r)
		case <-timeout.C:
			w.t.Fatalf("watch %s: told of revision %d, want %d", w.stream.Name, w.stream.Last(), rev)
		}
	}
	return w
}

// events are all that were seen, as "PUT key" or "DELETE key", in order.
func (w *watching) events() []string {
	var all []string
	for _, p := range w.stream.Parts {
		for _, e := range p.Events {
			all = append(all, fmt.Sprintf("%s %s@%d", e.Type, e.Kv.Key, e.Kv.ModRevision))
		}
	}
	return all
}

// hold judges streams by etcd's guarantees, with all the writes that were acknowledged.
func hold(t testing.TB, acked map[int64]history.Request, all ...*watching) {
	t.Helper()
	var streams []*history.Stream
	for _, w := range all {
		streams = append(streams, w.stream)
	}
	must(t, history.CheckWatch(streams, acked))
}

// TestBug07: a compaction at the revision of a deletion dropped it, and a watch from
// there never heard of it.
func TestBug07(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{})
	cli := c.Client()
	put(t, cli, "k", "1")
	del := got[*clientv3.DeleteResponse](t)(cli.Delete(within(t, callTime), "k")).Header.Revision
	end := put(t, cli, "k", "2")
	got[*clientv3.CompactResponse](t)(cli.Compact(within(t, callTime), del, clientv3.WithCompactPhysical()))
	seen := watch(t, cli, "from the compaction", "k", del).until(end).events()
	if want := fmt.Sprintf("[DELETE k@%d PUT k@%d]", del, end); fmt.Sprint(seen) != want {
		t.Errorf("seen %v, want %s", seen, want)
	}
}

// TestBug08: the same for watches of a prefix that are opened at the compacted revision
// after a restart, when the index was read from the file.
func TestBug08(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{})
	fill(t, c.Client(), "k", 20)
	del := got[*clientv3.DeleteResponse](t)(c.Client().Delete(within(t, callTime), "k", clientv3.WithPrefix())).Header.Revision
	got[*clientv3.CompactResponse](t)(c.Client().Compact(within(t, callTime), del, clientv3.WithCompactPhysical()))
	c.Members[0].Kill()
	c.Members[0].Start()
	c.Members[0].WaitHealthy()
	end := put(t, c.Client(), "k", "end")
	seen := watch(t, c.Client(), "from the compaction", "k", del, clientv3.WithPrefix()).until(end).events()
	if len(seen) != 21 {
		t.Errorf("seen %d events, want 20 deletions and a put: %v", len(seen), seen)
	}
}

// TestBug09: with hundreds of watches on one stream that is read slowly, events were
// lost or starved. Each of them has everything in order, or is told of the compaction.
func TestBug09(t *testing.T) {
	t.Parallel()
	const watches, puts = 800, 60
	c := start(t, cluster.Options{})
	cli := c.Client()
	first := put(t, cli, "k", "0") + 1
	stream := got[pb.Watch_WatchClient](t)(pb.NewWatchClient(cli.ActiveConnection()).Watch(within(t, time.Minute)))
	for range watches {
		must(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
			Key: []byte("k"), StartRevision: first, PrevKv: true}}}))
	}
	var last int64
	for i := range puts { // nobody reads meanwhile
		last = put(t, cli, "k", fmt.Sprint(i, strings.Repeat("x", 500)))
	}
	got[*clientv3.CompactResponse](t)(cli.Compact(within(t, callTime), last-5))
	next := map[int64]int64{}
	for open := watches; open > 0; {
		r := got[*pb.WatchResponse](t)(stream.Recv())
		if r.Canceled {
			if r.CompactRevision == 0 {
				t.Fatalf("watch %d ended without a compaction: %s", r.WatchId, r.CancelReason)
			}
			open--
			continue
		}
		for _, e := range r.Events {
			want := max(next[r.WatchId], first)
			if e.Kv.ModRevision != want {
				t.Fatalf("watch %d: an event of revision %d, want %d", r.WatchId, e.Kv.ModRevision, want)
			}
			if next[r.WatchId] = want + 1; want == last {
				open--
			}
		}
	}
}

// TestBug10: a progress notification was sent ahead of events that it covers.
func TestBug10(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Args: []string{"--watch-progress-notify-interval=100ms"}})
	cli := c.Client()
	w := write(t, c.Client(), c.Client())
	streams := make([]*watching, 6)
	for i := range streams {
		streams[i] = watch(t, c.Client(), fmt.Sprint(i), "w", 1, clientv3.WithPrefix(), clientv3.WithProgressNotify())
	}
	ask, stop := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ask.Err() == nil {
			_ = cli.RequestProgress(ask)
		}
	})
	w.some(1500)
	w.end()
	stop()
	wg.Wait()
	end := put(t, cli, "w", "end")
	for _, s := range streams {
		s.until(end)
	}
	hold(t, nil, streams...)
	if n := len(streams[0].events()); int64(n) < w.n.Load() {
		t.Errorf("%d events for %d writes", n, w.n.Load())
	}
}

// follow makes a follower fall behind what the leader keeps of its log, so that it is
// sent a snapshot, while during watches it.
func follow(t testing.TB, c *cluster.Cluster, lead, follower int) (last int64) {
	t.Helper()
	c.Isolate(follower)
	others := []int{}
	for i := range c.Members {
		if i != follower {
			others = append(others, i)
		}
	}
	cli := c.Client(others...)
	for i := range 300 {
		last = put(t, cli, fmt.Sprintf("w%d", i%7), fmt.Sprint(i))
	}
	c.Heal()
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		now, err := revision(ctx, c.Members[follower])
		if err == nil && now < last {
			err = fmt.Errorf("%s is at revision %d, want %d", c.Members[follower].Name, now, last)
		}
		return err
	}))
	return last
}

// lagging are the flags with which a follower soon needs a snapshot.
var lagging = []string{"--snapshot-count=50", "--snapshot-catchup-entries=10"}

// TestBug11: after a snapshot was received a watch went back in time.
func TestBug11(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3, Proxied: true, Args: lagging})
	lead := leader(t, c)
	f := (lead + 1) % 3
	var all []*watching
	first := put(t, c.Client(), "w", "first")
	for i := range 3 {
		all = append(all, watch(t, c.Client(f), fmt.Sprint(i), "w", first+int64(i), clientv3.WithPrefix(), clientv3.WithProgressNotify()))
	}
	var last int64
	for range 3 {
		last = follow(t, c, lead, f)
		for _, w := range all {
			w.until(last)
		}
	}
	hold(t, nil, all...)
	if n, want := len(all[0].events()), int(last-first)+1; n != want {
		t.Errorf("%d events, want %d", n, want)
	}
	agree(t, c)
}

// TestBug12: a watch from a future revision was sent events and notifications from
// before it, after a snapshot most of all.
func TestBug12(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3, Proxied: true, Args: append([]string{"--watch-progress-notify-interval=100ms"}, lagging...)})
	lead := leader(t, c)
	f := (lead + 1) % 3
	start := put(t, c.Client(), "w", "now") + 310
	w := watch(t, c.Client(f), "future", "w", start, clientv3.WithPrefix(), clientv3.WithProgressNotify())
	follow(t, c, lead, f)
	last := start
	for last < start+20 {
		last = put(t, c.Client(), "w", "then")
	}
	w.until(last)
	for _, p := range w.stream.Parts {
		if p.Progress && p.Revision < start {
			t.Errorf("a notification of revision %d for a watch from %d", p.Revision, start)
		}
		for _, e := range p.Events {
			if e.Kv.ModRevision < start {
				t.Errorf("an event of revision %d for a watch from %d", e.Kv.ModRevision, start)
			}
		}
	}
	hold(t, nil, w)
}

// TestBug13: watches that caught up while transactions committed were sent an event
// twice, from the store and from what was not yet in it.
func TestBug13(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{})
	cli := c.Client()
	first := put(t, cli, "w", "first")
	var wg sync.WaitGroup
	all := make([]*watching, 24)
	stop := make(chan struct{})
	var last int64
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			var ops []clientv3.Op
			for k := range 5 {
				ops = append(ops, clientv3.OpPut(fmt.Sprintf("w%d", k), fmt.Sprint(i)))
			}
			r, err := cli.Txn(context.Background()).Then(append(ops, clientv3.OpDelete("x"))...).Commit()
			if err != nil {
				t.Errorf("transaction: %v", err)
				return
			}
			last = r.Header.Revision
		}
	})
	for i := range all { // each starts from the first revision, and catches up under load
		all[i] = watch(t, c.Client(), fmt.Sprint(i), "w", first, clientv3.WithPrefix())
		all[i].until(first + int64(20*i))
	}
	close(stop)
	wg.Wait()
	for _, w := range all {
		w.until(last)
	}
	hold(t, nil, all...)
	if a, b := len(all[0].events()), int((last-first)*5+1); a != b {
		t.Errorf("%d events, want %d", a, b)
	}
}

// TestBug14: clients were sent events twice when their stream moved to another member.
func TestBug14(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	first := put(t, c.Client(), "w", "first")
	w := write(t, c.Client(), c.Client())
	all := []*watching{}
	for i := range 4 {
		all = append(all, watch(t, c.Client(), fmt.Sprint(i), "w", first, clientv3.WithPrefix()))
	}
	for i := range 3 {
		w.some(100)
		c.Members[i].Kill()
		w.some(50)
		c.Members[i].Start()
		c.Members[i].WaitHealthy()
	}
	w.end()
	last := put(t, c.Client(), "w", "end")
	for _, s := range all {
		s.until(last)
	}
	hold(t, nil, all...)
}

// TestBug15: watches that were behind, or in the future, ended a member that was
// restored from a snapshot.
func TestBug15(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3, Proxied: true, Args: lagging})
	lead := leader(t, c)
	f := (lead + 1) % 3
	first := put(t, c.Client(), "w", "first")
	stuck := got[pb.Watch_WatchClient](t)(pb.NewWatchClient(c.Client(f).ActiveConnection()).Watch(within(t, 2*time.Minute)))
	for i := range 50 { // nobody reads this stream: its watches stay behind
		must(t, stuck.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
			Key: []byte("w"), RangeEnd: []byte("x"), StartRevision: first + int64(i)*100, PrevKv: true}}}))
	}
	for range 2 {
		follow(t, c, lead, f)
	}
	if !c.Members[f].Running() {
		t.Fatal("the member ended")
	}
	last := put(t, c.Client(f), "w", "end")
	next := first // the first watch has it all, now that somebody reads
	for next <= last {
		r, err := stuck.Recv()
		if err == io.EOF {
			t.Fatal("the stream ended")
		}
		must(t, err)
		if r.WatchId != 0 {
			continue
		}
		for _, e := range r.Events {
			if e.Type != mvccpb.PUT || e.Kv.ModRevision != next {
				t.Fatalf("an event of revision %d, want %d", e.Kv.ModRevision, next)
			}
			next++
		}
	}
	agree(t, c)
}
