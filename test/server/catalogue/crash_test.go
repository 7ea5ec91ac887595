package catalogue

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

// writers put in the background until they are ended, and remember what was
// acknowledged: the newest value of each key, which only its own writer writes.
type writers struct {
	t     testing.TB
	stop  chan struct{}
	wg    sync.WaitGroup
	mu    sync.Mutex
	acked map[string]string
	maybe map[string]string // the last value of a key that was not answered
	n     atomic.Int64
}

func write(t testing.TB, clients ...*clientv3.Client) *writers {
	w := &writers{t: t, stop: make(chan struct{}), acked: map[string]string{}, maybe: map[string]string{}}
	for i, cli := range clients {
		w.wg.Go(func() { w.run(i, cli) })
	}
	t.Cleanup(w.end)
	return w
}

func (w *writers) run(id int, cli *clientv3.Client) {
	for n := 0; ; n++ {
		select {
		case <-w.stop:
			return
		default:
		}
		key, value := fmt.Sprintf("w%d/%d", id, n%50), fmt.Sprintf("%d", n)
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		_, err := cli.Put(ctx, key, value)
		cancel()
		w.mu.Lock()
		if err == nil {
			w.acked[key] = value
			delete(w.maybe, key)
			w.n.Add(1)
		} else {
			w.maybe[key] = value
		}
		w.mu.Unlock()
	}
}

func (w *writers) end() {
	select {
	case <-w.stop:
	default:
		close(w.stop)
	}
	w.wg.Wait()
}

// some waits for n more acknowledged writes.
func (w *writers) some(n int64) {
	w.t.Helper()
	want := w.n.Load() + n
	must(w.t, cluster.Eventually(w.t, func(context.Context) error {
		if got := w.n.Load(); got < want {
			return fmt.Errorf("%d writes, want %d", got, want)
		}
		return nil
	}))
}

// check ends the writing and looks for everything that was acknowledged.
func (w *writers) check(cli *clientv3.Client) {
	w.t.Helper()
	w.end()
	if w.n.Load() == 0 {
		w.t.Fatal("nothing was written")
	}
	r := got[*clientv3.GetResponse](w.t)(cli.Get(within(w.t, callTime), "w", clientv3.WithPrefix()))
	have := map[string]string{}
	for _, kv := range r.Kvs {
		have[string(kv.Key)] = string(kv.Value)
	}
	for k, v := range w.acked {
		if x := have[k]; x != v && x != w.maybe[k] {
			w.t.Errorf("%s: %q was acknowledged, %q is there", k, v, x)
		}
	}
}

// TestBug01: 3.5.0 to 3.5.2 wrote the applied index apart from the effect, so that a
// crash under load left members with different data.
func TestBug01(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	w := write(t, c.Client(), c.Client(), c.Client(), c.Client())
	dice := rand.New(rand.NewPCG(1, 1))
	for range 8 {
		w.some(100)
		m := c.Members[dice.IntN(3)]
		m.Kill()
		w.some(20)
		m.Start()
		m.WaitHealthy()
	}
	w.check(c.Client())
	agree(t, c)
}

// TestBug02: a lone member acknowledged a write before its log had it.
func TestBug02(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{})
	m := c.Members[0]
	for i := range 5 {
		w := write(t, c.Client(), c.Client(), c.Client(), c.Client())
		w.some(50)
		m.Kill()
		w.end()
		m.Start()
		m.WaitHealthy()
		w.check(c.Client())
		if t.Failed() {
			t.Fatalf("lost at kill %d", i)
		}
	}
}

// TestBug04: a crash within a defragmentation made entries be applied twice.
func TestBug04(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3})
	fill(t, c.Client(), "fill/", 500)
	w := write(t, c.Client(), c.Client())
	m := c.Members[1]
	for i := range 6 {
		began := make(chan struct{})
		done := make(chan struct{})
		go func() {
			defer close(done)
			close(began)
			_, _ = m.Client().Defragment(within(t, callTime), m.ClientURL())
		}()
		<-began
		w.some(int64(1 + 3*i)) // a later moment of it each time
		m.Kill()
		<-done
		m.Start()
		m.WaitHealthy()
	}
	w.check(c.Client())
	agree(t, c)
}

// TestBug05: a snapshot was installed while a defragmentation copied the old file over
// the new one; what was written then went to a file without a name.
func TestBug05(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3, Args: []string{"--snapshot-count=50", "--snapshot-catchup-entries=10"}})
	follower := c.Members[(leader(t, c)+1)%3]
	fill(t, c.Client(), "fill/", 300)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				ctx, cancel := context.WithTimeout(context.Background(), callTime)
				_, _ = follower.Client().Defragment(ctx, follower.ClientURL())
				cancel()
			}
		}
	})
	for range 4 {
		follower.Pause()
		w := write(t, c.Client(leader(t, c)), c.Client(leader(t, c)))
		w.some(300)
		w.end()
		follower.Resume()
		agree(t, c)
	}
	close(stop)
	wg.Wait()
	fill(t, c.Client(), "after/", 20)
	agree(t, c)
	follower.Kill()
	follower.Start()
	follower.WaitHealthy()
	agree(t, c)
}

// TestBug06: a crash between the batches of a compaction lowered the revision.
func TestBug06(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Args: []string{"--compaction-batch-limit=10"}})
	m := c.Members[0]
	for round := range 5 {
		cli := c.Client()
		for i := range 100 {
			put(t, cli, fmt.Sprintf("k%03d", i), fmt.Sprint(round))
		}
		r := got[*clientv3.DeleteResponse](t)(cli.Delete(within(t, callTime), "k", clientv3.WithPrefix()))
		got[*clientv3.CompactResponse](t)(cli.Compact(within(t, callTime), r.Header.Revision))
		m.Kill()
		m.Start()
		m.WaitHealthy()
		if now := got[int64](t)(revision(within(t, callTime), m)); now != r.Header.Revision {
			t.Fatalf("revision %d before the crash, %d after it", r.Header.Revision, now)
		}
		if n := got[*clientv3.GetResponse](t)(c.Client().Get(within(t, callTime), "k", clientv3.WithPrefix())).Count; n != 0 {
			t.Fatalf("%d deleted keys are back", n)
		}
	}
}
