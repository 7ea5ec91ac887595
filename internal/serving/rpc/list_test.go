package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"

	"theseus/internal/serving/server"
	quick "theseus/test/harness/short"
)

// TestListFromTheFile: an answer that is under way stays what it was, whatever becomes of its keys
// and of the file; and one that nobody reads does not keep the member from stopping.
func TestListFromTheFile(t *testing.T) {
	m := newMember(t, func(so *server.Options, _ *Options) { so.ValueBudgetBytes = -1 })
	const keys = 40
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 50_000+i) }
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, kv := t.Context(), pb.NewKVClient(m.conn())
	write := func(from int) {
		for i := range keys {
			check(kv.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "k%02d", i), Value: value(from + i)}))
		}
		check(kv.Compact(ctx, &pb.CompactionRequest{Revision: int64(from + keys), Physical: true}))
	}
	// With a fixed window nothing more is sent before the answer is read.
	narrow, err := grpc.NewClient(m.conn().Target(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(1<<16))
	check(nil, err)
	defer narrow.Close()
	ask := func(opts ...grpc.CallOption) grpc.ClientStream {
		s, err := narrow.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName, opts...)
		check(nil, err)
		check(nil, s.SendMsg(&pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Limit: keys - 1}))
		check(s.Header())
		return s
	}
	write(0)
	asked, unread := []grpc.ClientStream{ask(), ask(grpc.UseCompressor(gzip.Name))}, ask()
	write(keys)
	write(2 * keys)
	check(pb.NewMaintenanceClient(m.conn()).Defragment(ctx, &pb.DefragmentRequest{}))
	var got pb.RangeResponse
	for _, s := range asked {
		check(nil, s.RecvMsg(&got))
		if len(got.Kvs) != keys-1 || !got.More || got.Count != keys || got.Header.Revision != keys+1 {
			t.Fatalf("%d keys of %d at revision %d, more: %v", len(got.Kvs), got.Count, got.Header.Revision, got.More)
		}
		for i, x := range got.Kvs {
			if !bytes.Equal(x.Value, value(i)) {
				t.Fatalf("%s has another value", x.Key)
			}
		}
	}
	check(nil, m.front.srv.Stop(context.Background()))
	if err := unread.RecvMsg(&got); err == nil {
		t.Error("an answer came whole from a database that is closed: it was in memory")
	}
}

// TestLargeDelete: who asks for the deleted values gets all, also those that were left in the file.
func TestLargeDelete(t *testing.T) {
	quick.SkipSlow(t)
	const keys, size = 20, 1 << 20
	cli, ctx := newMember(t, nil).client(), t.Context()
	for i := range keys {
		if _, err := cli.Put(ctx, fmt.Sprint("k", i), strings.Repeat("v", size)); err != nil {
			t.Fatal(err)
		}
	}
	watch := cli.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	<-watch
	deleted, err := cli.Delete(ctx, "k", clientv3.WithPrefix(), clientv3.WithPrevKV())
	if err != nil {
		t.Fatal(err)
	}
	events := (<-watch).Events
	for i := range keys {
		if answered, watched := len(deleted.PrevKvs[i].GetValue()), len(events[i].PrevKv.GetValue()); answered != size || watched != size {
			t.Errorf("value %d has %d bytes in the answer, and %d in its event", i, answered, watched)
		}
	}
}

// TestRangesBeyondTheBudget: what cannot be sent from the file is refused, or done in pieces.
func TestRangesBeyondTheBudget(t *testing.T) {
	quick.SkipSlow(t)
	const keys = 70
	m := newMember(t, func(so *server.Options, _ *Options) { so.ValueBudgetBytes = -1 })
	cli, ctx := m.client(), t.Context()
	for i := range keys {
		if _, err := cli.Put(ctx, fmt.Sprintf("k%02d", i), strings.Repeat("v", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	all, half := clientv3.OpGet("k", clientv3.WithPrefix()), clientv3.OpGet("k", clientv3.WithPrefix(), clientv3.WithLimit(keys/2))
	for i, ops := range [][]clientv3.Op{{all}, {half, half}, {all, clientv3.OpPut("written", "")}} {
		if _, err := cli.Txn(ctx).Then(ops...).Commit(); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("transaction %d: %v", i, err)
		}
	}
	for below, want := range map[int64]bool{keys + 1: false, keys + 2: true} { // the last key decides
		r, err := cli.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision("k").WithPrefix(), "<", below), clientv3.Compare(clientv3.Version("written"), "=", 1)).Commit()
		if err != nil || r.Succeeded != want {
			t.Errorf("all are below revision %d: %v, %v", below, r, err)
		}
	}
	r, err := pb.NewKVClient(m.conn()).Range(ctx, &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}, grpc.UseCompressor(gzip.Name), grpc.MaxCallRecvMsgSize(1<<30))
	if len(r.GetKvs()) != keys {
		t.Errorf("with compression: %d keys, %v", len(r.GetKvs()), err)
	}
	_, err = cli.Delete(ctx, "k", clientv3.WithPrefix(), clientv3.WithPrevKV())
	if left, failed := cli.Do(ctx, all); status.Code(err) != codes.ResourceExhausted || failed != nil || left.Get().Count != 0 {
		t.Errorf("a delete that asks for all values: %v, then %v", err, failed)
	}
}

// TestRangeStreamMeetsLargeValues after small ones, which have let its chunks grow.
func TestRangeStreamMeetsLargeValues(t *testing.T) {
	quick.SkipSlow(t)
	const small, large = 70, 40
	m := newMember(t, func(so *server.Options, _ *Options) { so.ValueBudgetBytes = -1 })
	kv, ctx := pb.NewKVClient(m.conn()), t.Context()
	for i := range small + large {
		if _, err := kv.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "k%03d", i), Value: make([]byte, i/small<<20)}); err != nil {
			t.Fatal(err)
		}
	}
	read := func(by pb.RangeRequest_SortTarget, limit int64) (n int, err error) {
		s, err := kv.RangeStream(ctx, &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), SortTarget: by, Limit: limit}, grpc.MaxCallRecvMsgSize(chunkBytes+2<<20))
		for err == nil {
			var r *pb.RangeStreamResponse
			r, err = s.Recv()
			for _, got := range r.GetRangeResponse().GetKvs() {
				if string(got.Key) != fmt.Sprintf("k%03d", n) || len(got.Value) != n/small<<20 {
					t.Fatalf("key %d is %s, with %d bytes", n, got.Key, len(got.Value))
				}
				n++
			}
		}
		return n, err
	}
	for limit, want := range map[int64]int{0: small + large, 100: 100} {
		if n, err := read(pb.RangeRequest_KEY, limit); n != want || err != io.EOF {
			t.Errorf("%d keys of %d, %v", n, want, err)
		}
	}
	if _, err := read(pb.RangeRequest_MOD, 0); !errors.Is(err, errStreamSorted) {
		t.Errorf("sorted: %v", err)
	}
}
