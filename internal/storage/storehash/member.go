package storehash

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
)

// SmallBytes is the largest store that etcd is asked to hash. With a cold page cache it was seen to
// hash 30 MB a second, so this stalls it for less than 300 ms even then.
const SmallBytes = 8 << 20

const (
	askTimeout = 10 * time.Second // for a request whose cost does not depend on the store
	// A member has hashTimeout for its hash, and one more second for every slowBytes of its store.
	hashTimeout  = 2 * time.Minute
	slowBytes    = 16 << 20
	maxPageOfURL = 4 << 20 // of /version and /metrics
)

// ErrTooOld is the answer for etcd before 3.3. It has no HashKV, and its members may store the same
// deletions in different orders, so that the hashes of their snapshots prove nothing either.
var ErrTooOld = status.Error(codes.Unimplemented, "etcd before 3.3 has no HashKV")

// ErrSilent is the error for a member that stopped responding while it computed a hash.
var ErrSilent = errors.New("it has stopped responding")

// pacedKey is the metadata key of a HashKV request that Theseus should serve at half speed.
const pacedKey = "theseus-paced"

// Paced reports whether the request that a server is handling asks for a paced hash.
func Paced(ctx context.Context) bool {
	md, _ := metadata.FromIncomingContext(ctx)
	return len(md.Get(pacedKey)) > 0
}

// Large reports whether hashing a member's store, or counting its keys, is noticeable work.
func Large(m facts.Member) bool { return cmp.Or(m.DBInUse, m.DBSize) > SmallBytes }

// Stalls reports whether a member must not be asked to hash or count its keys.
func Stalls(m facts.Member) bool { return m.Theseus == "" && Large(m) }

type directKey struct{}

// Direct returns a context in which every member is asked for its hash, which is much faster than reading its
// snapshot. It is for a cluster whose clients can wait: a temporary one, or one at the end of an outage.
func Direct(ctx context.Context) context.Context { return context.WithValue(ctx, directKey{}, true) }

// streams reports whether a member's hash must be computed from its snapshot.
func streams(ctx context.Context, m facts.Member) bool {
	return Stalls(m) && ctx.Value(directKey{}) == nil
}

// TooOld reports whether a member is known to be older than HashKV.
func TooOld(m facts.Member) bool {
	return m.Theseus == "" && !m.Server.IsZero() && m.Server.Less(version.V3_3)
}

// Client is the part of *clientv3.Client that a Member uses.
type Client interface {
	Snapshot(ctx context.Context) (io.ReadCloser, error)
	Status(ctx context.Context, endpoint string) (*clientv3.StatusResponse, error)
	HashKV(ctx context.Context, endpoint string, rev int64) (*clientv3.HashKVResponse, error)
}

// Member is the connection to one member.
type Member struct {
	Client   Client // for snapshots, it must have no other endpoint
	Endpoint string
	// HTTP reads /version and /metrics. If it is nil or gets no answer, the member is taken for
	// etcd, and its quota is not watched.
	HTTP *http.Client
	// Count, if set, gets the expected size of a snapshot, or 0. The snapshot is also written to its result.
	Count func(bytes int64) io.Writer
}

// Status returns the member's identity, program, revision and size.
func (m Member) Status(ctx context.Context) (facts.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	st, err := m.Client.Status(ctx, m.Endpoint)
	if err != nil {
		return facts.Member{}, err
	}
	if st.Header == nil {
		return facts.Member{}, errors.New("the response has no header: check that the endpoint is an etcd server")
	}
	f := Facts(st)
	if Large(f) { // a small store is treated the same in every program
		var v struct{ Theseus string }
		if json.Unmarshal(m.get(ctx, "/version"), &v) == nil {
			f.Theseus = v.Theseus
		}
	}
	return f, nil
}

// Facts returns what a status with a header says about a member. It does not tell Theseus from etcd.
func Facts(st *clientv3.StatusResponse) facts.Member {
	f := facts.Member{
		ID: st.Header.MemberId, ClusterID: st.Header.ClusterId, Revision: st.Header.Revision,
		DBSize: st.DbSize, DBInUse: st.DbSizeInUse,
		Leader: st.Leader, Index: st.RaftIndex, Applied: st.RaftAppliedIndex,
	}
	f.Server, _ = version.Parse(st.Version)
	return f
}

// Hash returns the member's HashKV at rev: its own answer where that is harmless, and otherwise
// the hash of a snapshot.
func (m Member) Hash(ctx context.Context, rev int64) (facts.Hash, error) {
	f, err := m.Status(ctx)
	switch {
	case err != nil:
		return facts.Hash{}, err
	case !streams(ctx, f):
		return m.Ask(ctx, f, rev)
	case TooOld(f):
		return facts.Hash{}, ErrTooOld
	case f.Revision < rev:
		return facts.Hash{}, rpctypes.ErrFutureRev
	}
	d, err := m.Digest(ctx)
	if err != nil {
		return facts.Hash{}, err
	}
	return d.Hash(cmp.Or(rev, d.Revision), 0)
}

// Ask is Hash for a member whose status f is known. It refuses if the request would stall the member.
func (m Member) Ask(ctx context.Context, f facts.Member, rev int64) (facts.Hash, error) {
	if streams(ctx, f) {
		return facts.Hash{}, errors.New("not asked for a hash, which would stall it")
	}
	limit := hashTimeout + time.Duration(f.DBSize/slowBytes)*time.Second
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no hash received within %s", limit))
	defer cancel()
	ctx, stop := m.whileResponding(ctx)
	defer stop()
	ctx = metadata.AppendToOutgoingContext(ctx, pacedKey, "1")
	r, err := m.Client.HashKV(ctx, m.Endpoint, rev)
	if errors.Is(err, rpctypes.ErrCompacted) && f.Revision == rev {
		// Older etcd releases refuse the revision of the last compaction, but not "the latest".
		if r, err = m.Client.HashKV(ctx, m.Endpoint, 0); err == nil && r.Header.GetRevision() != rev {
			err = rpctypes.ErrCompacted
		}
	}
	if err != nil {
		return facts.Hash{}, cmp.Or(context.Cause(ctx), err)
	}
	return facts.Hash{Revision: cmp.Or(rev, r.Header.GetRevision()), Compacted: r.CompactRevision, Hash: r.Hash}, nil
}

// whileResponding returns a context that ends with [ErrSilent] once a status request times out. Without it, etcd's
// client would wait for a dead member for as long as a hash may take.
func (m Member) whileResponding(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for range wait.Every(ctx, askTimeout/2, nil) {
			asking, done := context.WithTimeout(ctx, 2*askTimeout)
			if _, err := m.Client.Status(asking, m.Endpoint); err != nil && asking.Err() != nil {
				cancel(ErrSilent)
			}
			done()
		}
	})
	return ctx, func() {
		cancel(nil)
		polling.Wait()
	}
}

// get returns a page of the member, or nil if it cannot be read.
func (m Member) get(ctx context.Context, path string) []byte {
	if m.HTTP == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	urls := []string{m.Endpoint}
	if !strings.Contains(m.Endpoint, "://") {
		urls = []string{"http://" + m.Endpoint, "https://" + m.Endpoint}
	}
	for _, url := range urls {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+path, nil)
		if err != nil {
			continue
		}
		req.Close = true // an idle connection would delay etcd's shutdown
		resp, err := m.HTTP.Do(req)
		if err != nil {
			continue
		}
		body, err := io.ReadAll(io.LimitReader(resp.Body, maxPageOfURL))
		if errors.Join(err, resp.Body.Close()) == nil && resp.StatusCode == http.StatusOK {
			return body
		}
	}
	return nil
}
