package members

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/api"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/storage/storehash"
)

// The limits of one page of a comparison.
const (
	firstPageKeys = 16
	maxPageKeys   = 4096
	pageBytes     = 2 << 20 // the size that a page should have
	maxPageBytes  = 64 << 20
)

// maxShownKeyBytes is how much of a key a message quotes.
const maxShownKeyBytes = 80

// differenceError says how a learner's data differs from a voter's.
type differenceError string

func (e differenceError) Error() string { return string(e) }

// comparison compares the keys of a learner with those of a voter. A learner serves no hash, and in
// etcd 3.4 no snapshot, so the keys are read unless [comparison.bySnapshots] has found them equal.
//
// Each page is compared at the revision that the learner has then, so a compaction costs one page at
// most. The learner determines where a page ends and the voter is asked for just that range: etcd
// walks its index to the end of a range whatever the limit, and blocks writes meanwhile.
type comparison struct {
	from  []byte // the first key that has not been compared; nil at the start
	limit int64  // of the next page
	keys  int64  // found equal so far

	triedSnapshots bool
}

// replica is one side of a comparison.
type replica struct {
	kv     pb.KVClient
	digest func(context.Context) (*storehash.Digest, error)
}

// bySnapshots reports whether snapshots show the same data at the learner's revision, which must have reached
// minRevision. For a large etcd that is much faster than [comparison.run], which must follow any other outcome: it
// names the key that differs, and works despite a compaction. Only the first call reads anything.
func (c *comparison) bySnapshots(ctx context.Context, learner, voter replica, minRevision int64) bool {
	if c.triedSnapshots {
		return false
	}
	c.triedSnapshots = true
	at, err := c.read(ctx, learner.kv, &pb.RangeRequest{Key: []byte{0}, CountOnly: true, Serializable: true})
	revision := at.GetHeader().GetRevision()
	if err != nil || revision < minRevision {
		return false
	}
	// The voter responds once it has applied everything that the learner can have.
	if _, err := c.read(ctx, voter.kv, &pb.RangeRequest{Key: []byte{0}, CountOnly: true, Revision: revision}); err != nil {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	digests := wait.Collect([]replica{learner, voter}, func(r replica) *storehash.Digest {
		d, err := r.digest(ctx)
		if err != nil {
			cancel()
			return nil
		}
		return d
	})
	if slices.Contains(digests, nil) {
		return false
	}
	compacted := max(digests[0].Compacted, digests[1].Compacted)
	got, gotErr := digests[0].Hash(revision, compacted)
	want, wantErr := digests[1].Hash(revision, compacted)
	keys, keysErr := digests[0].Keys(revision)
	if cmp.Or(gotErr, wantErr, keysErr) != nil || samedata.Hashes(got, want) != samedata.Same {
		return false
	}
	c.keys = keys
	return true
}

// run compares the remaining keys. The learner must have reached minRevision. After an error other
// than a differenceError, run can be called again.
func (c *comparison) run(ctx context.Context, learner, voter pb.KVClient, minRevision int64, progress func()) error {
	if c.from == nil {
		c.from, c.limit = []byte{0}, firstPageKeys
	}
	for {
		progress()
		request := &pb.RangeRequest{Key: c.from, RangeEnd: []byte{0}, Limit: c.limit, Serializable: true}
		got, err := c.read(ctx, learner, request)
		if err != nil {
			return fmt.Errorf("read the learner's keys: %w", err)
		}
		revision := got.GetHeader().GetRevision()
		if revision < minRevision {
			return differenceError(fmt.Sprintf("it is at revision %d, where the voters had reached %d",
				revision, minRevision))
		}
		more := got.More && len(got.Kvs) > 0
		request = &pb.RangeRequest{Key: c.from, RangeEnd: []byte{0}, Limit: int64(len(got.Kvs)) + 1, Revision: revision}
		if more {
			request.RangeEnd = append(slices.Clone(got.Kvs[len(got.Kvs)-1].Key), 0)
		}
		want, err := c.read(ctx, voter, request)
		if api.IsError(err, rpctypes.ErrFutureRev) { // the read is linearizable
			return differenceError(fmt.Sprintf("it is at revision %d, which the voters have not reached", revision))
		}
		if err != nil {
			return fmt.Errorf("read a voter's keys: %w", err)
		}
		if err := samePage(got.Kvs, want.Kvs, revision); err != nil {
			return err
		}
		if c.keys += int64(len(got.Kvs)); !more {
			return nil
		}
		c.from, c.limit = request.RangeEnd, nextLimit(got.Kvs)
	}
}

// read reads one page. If that is too large, the next attempt asks for fewer keys.
func (c *comparison) read(ctx context.Context, kv pb.KVClient, r *pb.RangeRequest) (page *pb.RangeResponse, err error) {
	err = remote.Bounded(ctx, probe.HashTimeout, func(ctx context.Context) (err error) {
		page, err = kv.Range(ctx, r, grpc.MaxCallRecvMsgSize(maxPageBytes))
		return err
	})
	if status.Code(err) == codes.ResourceExhausted {
		c.limit = max(1, c.limit/firstPageKeys)
	}
	return page, err
}

// nextLimit returns how many keys like those of page make up pageBytes, but at most twice as many.
func nextLimit(page []*mvccpb.KeyValue) int64 {
	size, keys := int64(1), int64(len(page))
	for _, kv := range page {
		size += int64(len(kv.Key) + len(kv.Value))
	}
	return max(1, min(keys*pageBytes/size, 2*keys, maxPageKeys))
}

// samePage returns a differenceError for the first key in which two sorted pages differ.
func samePage(got, want []*mvccpb.KeyValue, revision int64) error {
	differs := func(how string, kv *mvccpb.KeyValue) error {
		key := kv.Key[:min(len(kv.Key), maxShownKeyBytes)]
		return differenceError(fmt.Sprintf("at revision %d, it %s key %q", revision, how, key))
	}
	for i := range max(len(got), len(want)) {
		switch {
		case i == len(got) || (i < len(want) && bytes.Compare(want[i].Key, got[i].Key) < 0):
			return differs("lacks the", want[i])
		case i == len(want) || !bytes.Equal(got[i].Key, want[i].Key):
			return differs("has the additional", got[i])
		case !proto.Equal(got[i], want[i]):
			return differs("has another version of the", got[i])
		}
	}
	return nil
}
