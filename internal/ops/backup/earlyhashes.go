package backup

// This file reads the snapshots of large etcd witnesses while the source sends its own.

import (
	"context"
	"errors"
	"io"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/output/progress"
	"theseus/internal/storage/storehash"
)

// earlyHashes are reads that have begun. The zero value has none.
type earlyHashes struct {
	cancel  context.CancelFunc
	reading sync.WaitGroup
	image   chan string               // gets the path of the source's snapshot, once that is complete
	results map[string]chan earlyHash // by endpoint; each gets at most one result, and is then closed
}

type earlyHash struct {
	facts.Hash
	err error
}

// take waits for a member's hash at a revision. It finds none if the member was not read, or if it was taken before.
func (e *earlyHashes) take(endpoint string, revision int64) (h earlyHash, found bool) {
	if results, begun := e.results[endpoint]; begun {
		h, found = <-results
	}
	return h, found && (h.err != nil || h.Revision == revision)
}

func (e *earlyHashes) received(image string) {
	if e.image != nil {
		e.image <- image
	}
}

func (e *earlyHashes) stop() {
	if e.cancel != nil {
		e.cancel()
	}
	e.reading.Wait()
}

// beginHashes starts to read the witnesses that cannot be asked for a hash. The source must have opened its snapshot,
// so that theirs contain its revision. Each digest is reduced to a hash as soon as that revision is known, because the
// test restore needs the memory. A witness that is left out here is read when its hash is needed.
func (t *taking) beginHashes(ctx context.Context) {
	if t.total <= storehash.SmallBytes {
		return
	}
	e := &t.early
	ctx, e.cancel = context.WithCancel(ctx)
	e.image = make(chan string, 1)
	e.results = map[string]chan earlyHash{}
	source := sync.OnceValues(func() (facts.Member, error) { return t.status(ctx, t.o.Endpoint) })
	image := sync.OnceValues(func() (facts.Hash, error) {
		select {
		case path := <-e.image:
			return t.hashOfFile(ctx, path, 0)
		case <-ctx.Done():
			return facts.Hash{}, context.Cause(ctx)
		}
	})
	for _, endpoint := range t.o.Witnesses {
		if _, differs := t.revisions.Differs(endpoint); differs {
			continue
		}
		result := make(chan earlyHash, 1)
		e.results[endpoint] = result
		e.reading.Go(func() {
			defer close(result)
			from, sourceErr := source()
			member, err := t.status(ctx, endpoint)
			if sourceErr != nil || err != nil || !storehash.Stalls(member) || storehash.TooOld(member) {
				return
			}
			if h, err := t.hashBeside(ctx, endpoint, from.Revision, image); !later(err) {
				result <- earlyHash{h, err}
			}
		})
	}
}

// hashBeside reads a member that has reached a revision, and returns its hash at that of the image.
func (t *taking) hashBeside(
	ctx context.Context, endpoint string, reached int64, image func() (facts.Hash, error),
) (facts.Hash, error) {
	if endpoint == t.o.Endpoint {
		return image()
	}
	d, err := t.digestOf(ctx, endpoint, reached)
	if err != nil {
		return facts.Hash{}, err
	}
	at, err := image()
	if err != nil {
		return facts.Hash{}, err
	}
	return d.Hash(at.Revision, at.Compacted)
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
