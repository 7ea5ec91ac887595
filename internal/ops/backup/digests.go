package backup

// This file reads the snapshots of large etcd witnesses while the source sends its own.

import (
	"context"
	"errors"
	"io"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/output/progress"
	"theseus/internal/storage/storehash"
)

// digests are reads that have begun. The zero value has none.
type digests struct {
	cancel  context.CancelFunc
	reading sync.WaitGroup
	results map[string]chan digestResult // by endpoint; each gets at most one result, and is then closed
}

type digestResult struct {
	digest *storehash.Digest
	err    error
}

// take waits for a member's digest. It returns nil and no error if none was read, or if it was taken before.
func (d *digests) take(endpoint string) (*storehash.Digest, error) {
	results, begun := d.results[endpoint]
	if !begun {
		return nil, nil
	}
	r := <-results
	return r.digest, r.err
}

func (d *digests) stop() {
	if d.cancel != nil {
		d.cancel()
	}
	d.reading.Wait()
}

// beginDigests starts to read the witnesses that cannot be asked for a hash. The source must have opened its snapshot,
// so that theirs contain its revision. A witness that is left out here is read when its hash is needed.
func (t *taking) beginDigests(ctx context.Context) {
	if t.total <= storehash.SmallBytes {
		return
	}
	ctx, t.digests.cancel = context.WithCancel(ctx)
	source := sync.OnceValues(func() (int64, error) {
		status, err := t.status(ctx, t.o.Endpoint)
		return status.Revision, err
	})
	t.digests.results = map[string]chan digestResult{}
	for _, endpoint := range t.o.Witnesses {
		if _, differs := t.revisions.Differs(endpoint); differs || endpoint == t.o.Endpoint {
			continue
		}
		result := make(chan digestResult, 1)
		t.digests.results[endpoint] = result
		t.digests.reading.Go(func() {
			defer close(result)
			revision, sourceErr := source()
			member, err := t.status(ctx, endpoint)
			if sourceErr != nil || err != nil || !storehash.Stalls(member) || storehash.TooOld(member) {
				return
			}
			if d, err := t.digestOf(ctx, endpoint, revision); !later(err) {
				result <- digestResult{d, err}
			}
		})
	}
}

// digestOf reads a member's snapshot, unless the member is behind the given revision.
func (t *taking) digestOf(ctx context.Context, endpoint string, revision int64) (*storehash.Digest, error) {
	if t.o.Connect == nil {
		return nil, errors.New("not compared: its store is too large to ask for a hash, and Options.Connect is not set")
	}
	cli, err := t.o.Connect(endpoint)
	if err != nil {
		return nil, err
	}
	defer func() { _ = cli.Close() }()
	m := t.member(endpoint)
	m.Client = cli
	m.Count = func(bytes int64) io.Writer { return progress.Begin(ctx, "comparing with "+endpoint, bytes) }
	catchingUp, cancel := context.WithTimeout(ctx, liveTimeout)
	defer cancel()
	_, _ = sources.Confirm(catchingUp, cli) // the status shows whether the member has caught up
	status, err := m.Status(ctx)
	if err != nil {
		return nil, err
	}
	if status.Revision < revision {
		return nil, rpctypes.ErrFutureRev
	}
	return m.Digest(ctx)
}
