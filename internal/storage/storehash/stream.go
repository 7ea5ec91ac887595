package storehash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"theseus/internal/base/promtext"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/storage/pace"
)

const (
	stallTimeout = 30 * time.Second // without a byte of the snapshot
	quotaEvery   = time.Second      // between two looks at the size of the file
)

// ErrNearQuota ends a snapshot that would soon make etcd raise the NOSPACE alarm.
var ErrNearQuota = errors.New("its database file grew close to the quota while its snapshot was read: " +
	"compact and defragment the member, or raise --quota-backend-bytes")

// Digest streams a snapshot of the member as fast as its clients allow, and returns its digest.
func (m Member) Digest(ctx context.Context) (*Digest, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	start := m.usage(ctx)
	watcher.Go(func() { cancel(m.watchQuota(ctx, start)) })
	stall := time.AfterFunc(stallTimeout, func() {
		cancel(fmt.Errorf("no snapshot data received for %s", stallTimeout))
	})
	defer stall.Stop()
	r, err := m.Client.Snapshot(ctx)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	defer func() { _ = r.Close() }()
	paced := m.Paced(ctx, progress{r, stall})
	defer func() { _ = paced.Close() }()
	stream := io.Reader(paced)
	if m.Count != nil {
		stream = io.TeeReader(stream, m.Count(start.size))
	}
	d, err := Read(stream)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return d, nil
}

// Paced returns a reader of r that slows down while the member's clients are delayed. It measures that with
// linearizable reads, which wait for the member's network, for the leader, and for the writes before them. They have
// their own connection, so that they do not queue behind a snapshot. If none can be made, the reader has no limit.
func (m Member) Paced(ctx context.Context, r io.Reader) io.ReadCloser {
	dialer, ok := m.Client.(interface {
		Dial(endpoint string) (*grpc.ClientConn, error)
	})
	if !ok {
		return pace.Reader(ctx, r, nil)
	}
	conn, err := dialer.Dial(m.Endpoint)
	if err != nil {
		return pace.Reader(ctx, r, nil)
	}
	kv := pb.NewKVClient(conn) // unlike the client's own, it does not retry
	return probed{conn: conn, ReadCloser: pace.Reader(ctx, r, func(ctx context.Context) error {
		_, err := kv.Range(clientv3.WithRequireLeader(ctx), &pb.RangeRequest{Key: []byte{0}, CountOnly: true})
		return err
	})}
}

// probed is a paced reader with the connection of its probes.
type probed struct {
	io.ReadCloser
	conn *grpc.ClientConn
}

func (p probed) Close() error { return errors.Join(p.ReadCloser.Close(), p.conn.Close()) }

// NearQuota reports whether the member's file has reached 90% of its quota. A snapshot that is
// needed all the same should then be read as fast as possible.
func (m Member) NearQuota(ctx context.Context) bool {
	u := m.usage(ctx)
	return u.quota > 0 && u.size > u.quota/10*9
}

// progress restarts a timer with every read.
type progress struct {
	r     io.Reader
	stall *time.Timer
}

func (p progress) Read(b []byte) (int, error) {
	p.stall.Reset(stallTimeout)
	return p.r.Read(b)
}

// watchQuota returns ErrNearQuota as soon as that applies, or nil when ctx ends.
func (m Member) watchQuota(ctx context.Context, last usage) error {
	for {
		if wait.Pause(ctx, quotaEvery); ctx.Err() != nil {
			return nil
		}
		now := m.usage(ctx)
		if now.size == 0 {
			continue
		}
		if last.size > 0 && now.fillsUp(last) {
			return ErrNearQuota
		}
		last = now
	}
}

// usage is the size of a member's file and its quota, in bytes. Zero is unknown.
type usage struct{ size, quota int64 }

// fillsUp reports whether the file grows, and at this rate is within 2% of the quota in three more
// intervals. A file that does not grow still has free pages, however large it is.
func (u usage) fillsUp(before usage) bool {
	growth := u.size - before.size
	return u.quota > 0 && growth > 0 && u.size+3*growth > u.quota-u.quota/50
}

func (m Member) usage(ctx context.Context) usage {
	const sizeMetric, oldSizeMetric = "etcd_mvcc_db_total_size_in_bytes", "etcd_debugging_mvcc_db_total_size_in_bytes"
	page, _ := promtext.Parse(m.get(ctx, "/metrics"), sizeMetric, oldSizeMetric, facts.QuotaMetric) // what is missing is unknown
	size := cmp.Or(page.Sum(sizeMetric), page.Sum(oldSizeMetric))
	return usage{size: int64(size), quota: facts.QuotaInMetrics(page)}
}

// Quota returns the quota in the member's metrics, or 0 if it is unknown.
func (m Member) Quota(ctx context.Context) (bytes int64) { return m.usage(ctx).quota }
