package backup_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/objectstore"
	"theseus/test/harness/archivetest"
	"theseus/test/harness/cluster"
)

// hangingStore does not respond to the first write of a segment with a lease.
type hangingStore struct {
	objectstore.Store
	stores bool // that segment all the same
	hangs  chan string
	hung   atomic.Bool
}

func (s *hangingStore) Create(ctx context.Context, name string, content io.ReadSeeker) error {
	file, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	content = bytes.NewReader(file)
	if got, err := archivetest.Segment(file); err != nil || len(got.Leases) == 0 || s.hung.Swap(true) {
		return s.Store.Create(ctx, name, content)
	}
	if s.stores {
		err = s.Store.Create(ctx, name, content)
	}
	s.hangs <- name
	<-ctx.Done()
	return errors.Join(err, ctx.Err())
}

func TestStopDuringAWrite(t *testing.T) {
	t.Parallel()
	const ttl = 86400
	for name, stores := range map[string]bool{"stored": true, "not stored": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{})
			url := "dir:" + t.TempDir()
			disk, err := objectstore.Open(url)
			noError(t, err)
			s := &hangingStore{Store: disk, stores: stores, hangs: make(chan string, 1)}
			backup.Store(url, s)
			told, stop := start(t, url, c)
			hear(t, told, "full backup prod")
			lease, err := c.Client().Grant(t.Context(), ttl)
			noError(t, err)
			okay(t)(c.Client().Put(t.Context(), "k", "", clientv3.WithLease(lease.ID)))
			hear(t, s.hangs, ".log/")
			if err := stop(); !errors.Is(err, context.Canceled) || strings.Contains(err.Error(), "already exists") {
				t.Errorf("the run ended with %v", err)
			}
			got, err := startRestored(t, url, cluster.Options{}).TimeToLive(t.Context(), lease.ID)
			if err != nil || got.GrantedTTL != ttl {
				t.Errorf("got %+v, %v; want TTL %d", got, err, ttl)
			}
		})
	}
}
