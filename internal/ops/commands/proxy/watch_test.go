package proxy_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"theseus/internal/ops/commands/proxy"
	"theseus/test/harness/cluster"
	"theseus/test/harness/history"
	"theseus/test/harness/short"
)

// start runs a proxy in front of a cluster and returns its address.
func start(t *testing.T, c *cluster.Cluster, change func(*proxy.Options)) string {
	t.Helper()
	o := proxy.Options{
		Client:    clientv3.Config{Endpoints: c.Endpoints(), Logger: zap.NewNop()},
		Advertise: "http://proxy.example:2379", MaxSendBytes: 1 << 20, MaxRecvBytes: 1 << 30, Log: zap.NewNop(),
	}
	if change != nil {
		change(&o)
	}
	p, err := proxy.New(o)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- p.Serve(l) }()
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Errorf("close the proxy: %v", err)
		}
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return l.Addr().String()
}

func dial(t *testing.T, addr string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// TestWatchers holds what many watchers of a few ranges are told through the proxy, while
// clients write and the member goes away under it, against what a watch promises. They begin
// at any revision.
func TestWatchers(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{})
	addr := start(t, c, nil)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	direct, rec := c.Client(), history.NewRecorder()
	var writers, readers sync.WaitGroup
	const keys, writes = 5, 200
	for i := range 4 {
		writers.Go(func() {
			for n := range writes {
				key := fmt.Sprintf("k%d", (i+n)%keys)
				_, _ = rec.Do(i, history.Request{Kind: history.Put, Key: key, Value: fmt.Sprint(i, n)}, func() (history.Answer, error) {
					r, err := direct.Put(ctx, key, fmt.Sprint(i, n))
					if err != nil {
						return history.Answer{}, err
					}
					return history.Answer{Revision: r.Header.Revision}, nil
				})
			}
		})
	}
	streams := make([]*history.Stream, 30)
	for i := range streams {
		s := &history.Stream{Name: fmt.Sprint(i)}
		streams[i] = s
		client := dial(t, addr)
		random := rand.New(rand.NewPCG(uint64(i), 1))
		readers.Go(func() { watch(ctx, t, client, s, random) })
	}
	c.Members[0].Kill()
	c.Members[0].Start()
	c.WaitHealthy()
	writers.Wait()
	read := make(chan struct{})
	go func() { readers.Wait(); close(read) }()
	for left := true; left; { // some begin at a revision that is still to come
		if _, err := direct.Put(ctx, "k-end", ""); err != nil {
			t.Fatal(err)
		}
		select {
		case <-read:
			left = false
		case <-time.After(10 * time.Millisecond):
		}
	}
	if err := history.CheckWatch(streams, rec.Acknowledged()); err != nil {
		t.Error(err)
	}
}

// watch follows all keys from a revision that has been, or is to come, to the last.
func watch(ctx context.Context, t *testing.T, client *clientv3.Client, s *history.Stream, random *rand.Rand) {
	var now *clientv3.GetResponse
	if err := cluster.Eventually(t, func(ctx context.Context) (err error) { // the member may be away
		now, err = client.Get(ctx, "k")
		return err
	}); err != nil {
		t.Errorf("watcher %s: %v", s.Name, err)
		return
	}
	s.Start = max(1, now.Header.Revision-50+random.Int64N(60))
	opts := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithRev(s.Start)}
	if random.IntN(3) == 0 {
		opts = append(opts, clientv3.WithProgressNotify())
	}
	for r := range client.Watch(ctx, "k", opts...) {
		if err := r.Err(); err != nil {
			t.Errorf("watcher %s: %v", s.Name, err)
			return
		}
		s.Add(r)
		for _, e := range r.Events {
			if string(e.Kv.Key) == "k-end" {
				return
			}
		}
	}
	t.Errorf("watcher %s: ended", s.Name)
}

// TestWhoDoesNotRead: a client that takes nothing holds nobody up, costs the proxy no more
// than its queue, and gets everything when it reads after all.
func TestWhoDoesNotRead(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{})
	addr := start(t, c, nil)
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	slow, err := pb.NewWatchClient(conn).Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
	if err := slow.Send(&pb.WatchRequest{RequestUnion: create}); err != nil {
		t.Fatal(err)
	}
	if r, err := slow.Recv(); err != nil || !r.Created {
		t.Fatalf("created: %v, %v", r, err)
	}
	client := dial(t, addr)
	quick := client.Watch(t.Context(), "k", clientv3.WithCreatedNotify())
	<-quick
	const writes = 200
	value := strings.Repeat("v", 100<<10) // 20 MB in all, five times what the proxy keeps
	for range writes {
		put, err := client.Put(t.Context(), "k", value)
		if err != nil {
			t.Fatal(err)
		}
		if r := <-quick; len(r.Events) != 1 || r.Events[0].Kv.ModRevision != put.Header.Revision {
			t.Fatalf("the quick one heard %v after revision %d", r.Events, put.Header.Revision)
		}
	}
	for next := int64(1); next <= writes; {
		r, err := slow.Recv()
		if err != nil {
			t.Fatalf("after %d events: %v", next-1, err)
		}
		for _, e := range r.Events {
			if e.Kv.Version != next {
				t.Fatalf("version %d, want %d", e.Kv.Version, next)
			}
			next++
		}
	}
}

// TestWatchRequests: what is odd about a request is answered as the cluster answers it.
func TestWatchRequests(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	for range 5 {
		must[*clientv3.PutResponse](t)(c.Client().Put(t.Context(), "a", ""))
	}
	must[*clientv3.CompactResponse](t)(c.Client().Compact(t.Context(), 4))
	ask := func(addr string) (said []string) {
		conn, err := grpc.NewClient(strings.TrimPrefix(addr, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w, err := pb.NewWatchClient(conn).Watch(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range []struct {
			answers int
			create  *pb.WatchCreateRequest
		}{
			{1, &pb.WatchCreateRequest{Key: []byte("a")}},
			{1, &pb.WatchCreateRequest{Key: []byte("a"), WatchId: 7}},
			{1, &pb.WatchCreateRequest{Key: []byte("a"), WatchId: 7}},
			{1, &pb.WatchCreateRequest{Key: []byte("b"), RangeEnd: []byte("a")}},
			{1, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: -1}},
			{2, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 5, PrevKv: true}},
			{1, &pb.WatchCreateRequest{}},
			{1, nil}, // cancel number 7
			{1, nil}, // ask for progress
			{2, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 1}},
		} {
			q := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r.create}}
			if r.create == nil {
				q.RequestUnion = &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 7}}
				if strings.Contains(said[len(said)-1], "watch_id:7") {
					q.RequestUnion = &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
				}
			}
			if err := w.Send(q); err != nil {
				t.Fatal(err)
			}
			for range r.answers {
				got, err := w.Recv()
				if err != nil {
					t.Fatalf("%s: %v: %v, after %q", addr, q, err, said)
				}
				if got.CompactRevision > 0 {
					got.Header = nil // the revision is left out there, or not
				}
				said = append(said, strings.Join(strings.Fields(got.String()), " "))
			}
		}
		return said
	}
	if diff := cmp.Diff(ask(c.Endpoints()[0]), ask(start(t, c, nil))); diff != "" {
		t.Error(diff)
	}
}
