package clusterops

import (
	"context"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/wait"
	"theseus/test/harness/cluster"
)

const (
	loadWriters     = 2
	memberLoadEvery = 100 * time.Millisecond // for a writer that uses only one member
	loadTimeout     = 2 * time.Second
)

// loadEvery is the interval of each writer. Several tests run at once, and a higher load would starve the commands of CPU.
const loadEvery = 50 * time.Millisecond

// Load is a set of writers that record which of their writes were acknowledged.
type Load struct {
	c      *Cluster
	prefix string
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex // guards acked
	acked []string   // keys; the value of each is the key itself
}

// Load starts writing through the members that are in the inventory now, and returns after the
// first acknowledged write.
func (c *Cluster) Load() *Load {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &Load{c: c, cancel: cancel, prefix: fmt.Sprintf("load/%d/", time.Now().UnixNano())}
	client := c.Client()
	for writer := range loadWriters {
		l.wg.Go(func() { l.write(ctx, client, writer) })
	}
	c.t.Cleanup(l.Stop)
	c.must(cluster.Eventually(c.t, func(context.Context) error {
		if l.Acknowledged() == 0 {
			return fmt.Errorf("no write to %s was acknowledged", l.prefix)
		}
		return nil
	}))
	return l
}

func (l *Load) write(ctx context.Context, client *clientv3.Client, writer int) {
	n := 0
	for range wait.Every(ctx, loadEvery, nil) {
		n++
		key := fmt.Sprintf("%s%d/%d", l.prefix, writer, n)
		ctx, cancel := context.WithTimeout(ctx, loadTimeout)
		if _, err := client.Put(ctx, key, key); err == nil {
			l.mu.Lock()
			l.acked = append(l.acked, key)
			l.mu.Unlock()
		}
		cancel()
	}
}

// Acknowledged returns the number of acknowledged writes so far.
func (l *Load) Acknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

// Stop stops the writers.
func (l *Load) Stop() {
	l.cancel()
	l.wg.Wait()
}

// Verify stops the writers, and checks that every member in the inventory has every
// acknowledged write.
func (l *Load) Verify() {
	c := l.c
	c.t.Helper()
	l.Stop()
	for _, m := range c.Members {
		stored := map[string]string{}
		c.must(cluster.Eventually(c.t, func(ctx context.Context) error {
			return c.with(m, func(client *clientv3.Client) error {
				got, err := client.Get(ctx, l.prefix, clientv3.WithPrefix())
				if err != nil {
					return err
				}
				for _, kv := range got.Kvs {
					stored[string(kv.Key)] = string(kv.Value)
				}
				return nil
			})
		}))
		for _, key := range l.acked {
			if stored[key] != key {
				c.t.Fatalf("%s lacks the acknowledged write of %s; it has %d keys, and %d writes were acknowledged", m.Name, key, len(stored), len(l.acked))
			}
		}
	}
	c.t.Logf("%d acknowledged writes are on all %d members", len(l.acked), len(c.Members))
}
