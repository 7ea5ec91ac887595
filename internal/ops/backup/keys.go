package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/api"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/client/remote"
)

// pageTimeout bounds the request for one page of keys.
const pageTimeout = 30 * time.Second

// readKeys holds what the members that tell no hash have against the restored store, key
// by key. One that cannot be read to the end proves nothing, and its Err says why.
func (t *taking) readKeys(ctx context.Context, s *scratch.Store) error {
	for i, hashless := range t.hashless {
		w := &t.m.Witnesses[i]
		if !hashless || t.o.Connect == nil {
			continue
		}
		err := t.sameKeys(ctx, s, w.Endpoint)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, ErrDiffers) && !t.tolerates(w.Endpoint):
			return err
		case err != nil:
			w.Err = oneLine(err)
		default:
			w.Err, w.ByKeys = "", true
		}
	}
	return nil
}

// sameKeys reads all keys of one member at the image's revision, from its own disk and
// without a round of the cluster. Each question is bounded on both sides, since members
// this old walk their whole index for an open one.
func (t *taking) sameKeys(ctx context.Context, s *scratch.Store, endpoint string) error {
	cli, err := t.o.Connect(endpoint)
	if err != nil {
		return err
	}
	defer func() { _ = cli.Close() }()
	for from := []byte{0}; from != nil; {
		want, next, err := ReadKeyPage(s.KV, from, s.Revision)
		if err != nil {
			return fmt.Errorf("read the restored store: %w", err)
		}
		end := next
		if end == nil {
			end = []byte{0} // all that follows
		}
		has, err := t.keysOf(ctx, cli, from, end, len(want)+1)
		if err != nil {
			return err
		}
		if key, same := CompareKeyPages(want, has); !same {
			return fmt.Errorf("%w: at revision %d, live member %s and the restored snapshot differ at key %q: first find out which member is inconsistent", ErrDiffers, t.m.Revision, endpoint, key)
		}
		from = next
	}
	return nil
}

// keysOf asks one member, and again while it has not come to the revision.
func (t *taking) keysOf(ctx context.Context, cli *clientv3.Client, from, end []byte, limit int) (has [][]byte, err error) {
	err = t.level(ctx, func() error {
		ctx, cancel := remote.WithLimit(ctx, pageTimeout)
		defer cancel()
		r, err := cli.Get(ctx, string(from), clientv3.WithRange(string(end)), clientv3.WithRev(t.m.Revision), clientv3.WithLimit(int64(limit)), clientv3.WithSerializable())
		if err != nil {
			return remote.Explain(ctx, err)
		}
		has = lists.Map(r.Kvs, func(kv *mvccpb.KeyValue) []byte { return api.AppendKV(nil, kv) })
		return nil
	})
	return has, err
}
