package clusterops

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/wait"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

// Blank returns a directory without a cluster, for `cluster create test`. Only the methods that run
// commands apply to it, with [Cluster.Inventory] and [Cluster.Writers]. The test's cleanup stops the
// local members that the inventory then lists.
func Blank(t testing.TB) *Cluster {
	t.Helper()
	c := &Cluster{t: t, Dir: t.TempDir()}
	c.File = filepath.Join(c.Dir, "cluster.yaml")
	t.Cleanup(func() {
		inv, err := inventory.Load(c.File)
		if err != nil {
			return // nothing was created
		}
		for _, m := range inv.Members {
			if x, err := inv.Host(m.Host); err == nil && m.Host.Kind == string(executor.KindProcess) {
				c.must(errors.Join(x.Stop(context.Background()), x.Close()))
			}
		}
	})
	return c
}

// Inventory reads the inventory.
func (c *Cluster) Inventory() *inventory.Inventory {
	c.t.Helper()
	inv, err := inventory.Load(c.File)
	c.must(err)
	return inv
}

// Writers is a [Load] on the members that the inventory lists, with its login.
type Writers struct {
	c      *Cluster
	prefix string
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu     sync.Mutex // guards what follows
	acked  []string
	failed []error
}

// Writers starts one writer for each member, and returns after the first acknowledged write.
func (c *Cluster) Writers() *Writers {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	w := &Writers{c: c, cancel: cancel, prefix: fmt.Sprintf("load/%d/", time.Now().UnixNano())}
	c.t.Cleanup(w.stop)
	inv := c.Inventory()
	for _, m := range inv.Voters() {
		client, err := inv.Client(m.Endpoint)
		c.must(err)
		c.must(cluster.Eventually(c.t, func(ctx context.Context) error {
			_, err := client.Put(ctx, "load/first", "")
			return err
		}))
		w.wg.Go(func() { w.write(ctx, client, m.Name) })
	}
	return w
}

// patience outlasts the restart of a member, for which a client waits.
const patience = 30 * time.Second

func (w *Writers) write(ctx context.Context, client *clientv3.Client, member string) {
	defer func() { _ = client.Close() }()
	n := 0
	for range wait.Every(ctx, memberLoadEvery, nil) {
		n++
		key := fmt.Sprintf("%s%s/%d", w.prefix, member, n)
		request, cancel := context.WithTimeout(ctx, patience)
		_, err := client.Put(request, key, key)
		cancel()
		w.mu.Lock()
		if err == nil {
			w.acked = append(w.acked, key)
		} else if ctx.Err() == nil {
			w.failed = append(w.failed, fmt.Errorf("put %s: %w", key, err))
		}
		w.mu.Unlock()
	}
}

func (w *Writers) stop() {
	w.cancel()
	w.wg.Wait()
}

// Verify stops the writers, and checks that every member in the inventory has every acknowledged write.
// It returns the errors of the other writes.
func (w *Writers) Verify() error {
	c := w.c
	c.t.Helper()
	w.stop()
	inv := c.Inventory()
	for _, m := range inv.Voters() {
		stored := map[string]bool{}
		c.must(cluster.Eventually(c.t, func(ctx context.Context) error {
			client, err := inv.Client(m.Endpoint)
			if err != nil {
				return err
			}
			defer func() { _ = client.Close() }()
			got, err := client.Get(ctx, w.prefix, clientv3.WithPrefix())
			if err != nil {
				return err
			}
			for _, kv := range got.Kvs {
				stored[string(kv.Value)] = true
			}
			return nil
		}))
		for _, key := range w.acked {
			if !stored[key] {
				c.t.Fatalf("%s lacks the acknowledged write of %s", m.Name, key)
			}
		}
	}
	c.t.Logf("%d acknowledged writes are on all members; %d writes failed", len(w.acked), len(w.failed))
	return errors.Join(w.failed...)
}
