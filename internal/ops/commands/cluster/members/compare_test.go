package members

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"theseus/internal/storage/storehash"
	"theseus/test/harness/bigstore"
)

// store serves ranges of sorted keys at one revision.
type store struct {
	pb.KVClient
	keys     []*mvccpb.KeyValue
	revision int64
	fail     func() bool
	walked   int // keys in the ranges that were asked for, whatever their limit
}

func (s *store) Range(_ context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	if s.fail != nil && s.fail() {
		return nil, rpctypes.ErrGRPCCompacted
	}
	if r.Revision > s.revision {
		return nil, rpctypes.ErrGRPCFutureRev
	}
	page := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: s.revision}}
	for _, kv := range s.keys {
		if bytes.Compare(kv.Key, r.Key) >= 0 && (string(r.RangeEnd) == "\x00" || bytes.Compare(kv.Key, r.RangeEnd) < 0) {
			s.walked++
			if page.More = int64(len(page.Kvs)) == r.Limit; !page.More {
				page.Kvs = append(page.Kvs, kv)
			}
		}
	}
	return page, nil
}

func testKeys(n int) (keys []*mvccpb.KeyValue) {
	for i := range n {
		keys = append(keys, &mvccpb.KeyValue{Key: fmt.Appendf(nil, "k%04d", i), Value: []byte("v"), Version: 1})
	}
	return keys
}

// compareAll repeats a comparison until it has a result.
func compareAll(t *testing.T, learner, voter *store, minRevision int64) (keys int64, differ bool) {
	var c comparison
	for {
		err := c.run(t.Context(), learner, voter, minRevision, func() {})
		if differ := errors.As(err, new(differenceError)); differ || err == nil {
			return c.keys, differ
		}
	}
}

// TestComparisonFindsEveryDifference damages each key in each way, on either side, while reads fail.
func TestComparisonFindsEveryDifference(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	flaky := func(keys []*mvccpb.KeyValue) *store {
		return &store{keys: keys, revision: 9, fail: func() bool { return rng.IntN(3) == 0 }}
	}
	changes := []func(*mvccpb.KeyValue){
		nil, // the key is missing
		func(kv *mvccpb.KeyValue) { kv.Value = nil },
		func(kv *mvccpb.KeyValue) { kv.Key = append(kv.Key, 0) },
		func(kv *mvccpb.KeyValue) { kv.CreateRevision++ },
		func(kv *mvccpb.KeyValue) { kv.ModRevision++ },
		func(kv *mvccpb.KeyValue) { kv.Version++ },
		func(kv *mvccpb.KeyValue) { kv.Lease++ },
	}
	for _, n := range []int{0, 1, firstPageKeys, firstPageKeys + 1, 3 * firstPageKeys, 60} {
		if keys, differ := compareAll(t, flaky(testKeys(n)), flaky(testKeys(n)), 9); differ || keys != int64(n) {
			t.Errorf("%d equal keys: %d compared, differ is %t", n, keys, differ)
		}
		for i := range n {
			for how, change := range changes {
				damaged := testKeys(n)
				if change == nil {
					damaged = slices.Delete(damaged, i, i+1)
				} else {
					change(damaged[i])
				}
				_, onLearner := compareAll(t, flaky(damaged), flaky(testKeys(n)), 9)
				_, onVoter := compareAll(t, flaky(testKeys(n)), flaky(damaged), 9)
				if !onLearner || !onVoter {
					t.Errorf("change %d of key %d of %d: found on the learner %t, on the voter %t", how, i, n, onLearner, onVoter)
				}
			}
		}
	}
}

func TestComparisonChecksRevisions(t *testing.T) {
	for _, revision := range []int64{8, 10} {
		if _, differ := compareAll(t, &store{revision: revision}, &store{revision: 9}, 9); !differ {
			t.Errorf("a learner at revision %d passes beside a voter at 9", revision)
		}
	}
}

func TestComparisonWalksTheVoterOnce(t *testing.T) {
	const n = 5000
	voter := &store{keys: testKeys(n)}
	if _, differ := compareAll(t, &store{keys: testKeys(n)}, voter, 0); differ || voter.walked != n {
		t.Errorf("the voter walked %d of %d keys, differ is %t", voter.walked, n, differ)
	}
}

// snapshotOf returns a replica at the revision of its snapshot, whose values have the given size.
func snapshotOf(t *testing.T, keys, valueBytes int) replica {
	file := filepath.Join(t.TempDir(), "db")
	if err := (bigstore.Shape{Keys: keys, ValueBytes: valueBytes}).Write(file); err != nil {
		t.Fatal(err)
	}
	return replica{&store{revision: int64(keys) + 1}, func(context.Context) (*storehash.Digest, error) {
		db, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(db)
		return storehash.Read(bytes.NewReader(append(db, sum[:]...)))
	}}
}

func TestBySnapshotsConfirmsOnlyEqualData(t *testing.T) {
	const keys, revision = 10, 11
	voter := snapshotOf(t, keys, 8)
	refusing := replica{voter.kv, func(context.Context) (*storehash.Digest, error) {
		return nil, rpctypes.ErrGRPCNotSupportedForLearner
	}}
	for name, c := range map[string]struct {
		learner     replica
		minRevision int64
		want        bool
	}{
		"equal":                    {snapshotOf(t, keys, 8), revision, true},
		"other values":             {snapshotOf(t, keys, 9), revision, false},
		"behind the voters":        {snapshotOf(t, keys, 8), revision + 1, false},
		"ahead of the voter":       {snapshotOf(t, keys+1, 8), revision, false},
		"a snapshot that lacks it": {replica{voter.kv, snapshotOf(t, keys-1, 8).digest}, revision, false},
		"no snapshot":              {refusing, revision, false},
	} {
		var state comparison
		if got := state.bySnapshots(t.Context(), c.learner, voter, c.minRevision); got != c.want || got != (state.keys == keys) {
			t.Errorf("%s: got %t and %d keys, want %t", name, got, state.keys, c.want)
		}
		if state.bySnapshots(t.Context(), voter, voter, revision) {
			t.Errorf("%s: the snapshots were read again", name)
		}
	}
}
