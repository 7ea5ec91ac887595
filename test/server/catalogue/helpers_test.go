package catalogue

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

// callTime bounds one call of a client.
const callTime = time.Minute

// start is cluster.New. THESEUS_CATALOGUE_BINARY=3.7 has the real etcd of that version met
// instead of Theseus, which shows what the tests judge.
func start(t testing.TB, o cluster.Options) *cluster.Cluster {
	t.Helper()
	if minor := os.Getenv("THESEUS_CATALOGUE_BINARY"); minor != "" && o.Binary.Path == "" && len(o.Binaries) == 0 {
		o.Binary = cluster.Etcd(t, minor)
	}
	return cluster.New(t, o)
}

// must ends the test at an error.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// got is must for what also answers.
func got[T any](t testing.TB) func(v T, err error) T {
	return func(v T, err error) T {
		t.Helper()
		must(t, err)
		return v
	}
}

func within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// put writes until it is acknowledged and returns the revision.
func put(t testing.TB, cli *clientv3.Client, key, value string, opts ...clientv3.OpOption) int64 {
	t.Helper()
	var rev int64
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		r, err := cli.Put(ctx, key, value, opts...)
		if err == nil {
			rev = r.Header.Revision
		}
		return err
	}))
	return rev
}

// fill writes n keys of a prefix.
func fill(t testing.TB, cli *clientv3.Client, prefix string, n int) {
	t.Helper()
	for i := range n {
		put(t, cli, fmt.Sprintf("%s%04d", prefix, i), fmt.Sprintf("value-%d", i))
	}
}

// leader waits for the member that leads among those that run.
func leader(t testing.TB, c *cluster.Cluster) int {
	t.Helper()
	found := -1
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		for _, m := range c.Members {
			if !m.Running() {
				continue
			}
			s, err := m.Status(ctx)
			if err != nil {
				continue
			}
			for i, x := range c.Members {
				if s.Leader != 0 && x.Running() && x.ID() == s.Leader {
					found = i
					return nil
				}
			}
		}
		return fmt.Errorf("nobody leads")
	}))
	return found
}

// agree waits until all running members have applied the same, and demands that their
// hashes are equal there. It returns the revision.
func agree(t testing.TB, c *cluster.Cluster) int64 {
	t.Helper()
	var rev int64
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		var first *pb.HashKVResponse
		for _, m := range c.Members {
			if !m.Running() {
				continue
			}
			h, err := m.HashKV(ctx, 0)
			if err != nil {
				return err
			}
			switch {
			case first == nil:
				first = h
			case h.Header.Revision != first.Header.Revision || h.CompactRevision != first.CompactRevision:
				return fmt.Errorf("%s is at revision %d, the first at %d", m.Name, h.Header.Revision, first.Header.Revision)
			case h.Hash != first.Hash:
				t.Fatalf("%s has hash %d at revision %d, the first has %d", m.Name, h.Hash, h.Header.Revision, first.Hash)
			}
		}
		rev = first.Header.Revision
		return nil
	}))
	return rev
}

// revision is what a member says of its own.
func revision(ctx context.Context, m *cluster.Member) (int64, error) {
	s, err := m.Status(ctx)
	if err != nil {
		return 0, err
	}
	return s.Header.Revision, nil
}
