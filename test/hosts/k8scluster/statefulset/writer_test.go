package statefulset

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

// writer puts new keys for as long as its test runs. It writes through db-2, whose volume is never lost, so
// even a recovery must keep all that it has acknowledged.
type writer struct {
	set *set

	mu    sync.Mutex       // guards acked
	acked map[string]int64 // the revision of each key
}

func (s *set) client(t *testing.T, member int) *clientv3.Client {
	t.Helper()
	soon := backoff.Config{BaseDelay: time.Second, MaxDelay: time.Second}
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{s.endpoint(member)},
		Logger:    zap.NewNop(),
		DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(s.Dial),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: soon, MinConnectTimeout: 3 * time.Second}),
		},
	})
	must(t, err)
	return c
}

func (s *set) write(t *testing.T) *writer {
	t.Helper()
	w, c := &writer{set: s, acked: map[string]int64{}}, s.client(t, 2)
	var writing sync.WaitGroup
	writing.Go(func() {
		defer c.Close()
		pace := time.NewTicker(100 * time.Millisecond)
		defer pace.Stop()
		for i := 0; t.Context().Err() == nil; i++ {
			<-pace.C
			key := fmt.Sprint("key/", i)
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			if r, err := c.Put(ctx, key, key); err == nil {
				w.mu.Lock()
				w.acked[key] = r.Header.Revision
				w.mu.Unlock()
			}
			cancel()
		}
	})
	t.Cleanup(writing.Wait)
	w.awaitMore(t)
	return w
}

// awaitMore waits for ten more writes, and returns all that are acknowledged.
func (w *writer) awaitMore(t *testing.T) map[string]int64 {
	t.Helper()
	var acked map[string]int64
	enough := -1
	w.set.Await(t, "acknowledged writes", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if acked = maps.Clone(w.acked); enough < 0 {
			enough = len(acked) + 10
		}
		if len(acked) < enough {
			return fmt.Errorf("%d of %d", len(acked), enough)
		}
		return nil
	})
	return acked
}

// check compares every member with the acknowledged writes. Those at the revisions for which undone is true
// must be gone, and are then forgotten. It returns how many those were.
func (w *writer) check(t *testing.T, undone func(revision int64) bool) int {
	t.Helper()
	w.set.awaitReady(t)
	acked := w.awaitMore(t)
	for member := range 3 {
		c := w.set.client(t, member)
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r, err := c.Get(ctx, "key/", clientv3.WithPrefix())
		must(t, err)
		has := map[string]bool{}
		for _, kv := range r.Kvs {
			has[string(kv.Key)] = string(kv.Value) == string(kv.Key)
		}
		for key, revision := range acked {
			if has[key] == undone(revision) {
				t.Fatalf("db-%d has %s, of revision %d: %v", member, key, revision, has[key])
			}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	all := len(w.acked)
	maps.DeleteFunc(w.acked, func(_ string, revision int64) bool { return undone(revision) })
	t.Logf("%d writes were acknowledged, and %d of them undone", all, all-len(w.acked))
	return all - len(w.acked)
}

func none(int64) bool { return false }
