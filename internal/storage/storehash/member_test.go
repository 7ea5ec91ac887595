package storehash

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/facts"
	"theseus/test/harness/cluster"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func single(t *testing.T, b cluster.Binary, args ...string) (Member, *clientv3.Client) {
	c := cluster.New(t, cluster.Options{Binary: b, Args: append(args, "--unsafe-no-fsync")})
	cli := c.Client()
	return Member{Client: cli, Endpoint: c.Members[0].ClientURL(), HTTP: &http.Client{}}, cli
}

// change makes random puts and deletes, with values from nothing to many pages.
func change(t *testing.T, cli *clientv3.Client, rng *rand.Rand) (rev int64) {
	for range 30 {
		var ops []clientv3.Op
		for _, k := range rng.Perm(60)[:1+rng.IntN(8)] {
			op := clientv3.OpPut(fmt.Sprint("key", k), strings.Repeat("v", rng.IntN(1<<rng.IntN(16))))
			if rng.IntN(4) == 0 {
				op = clientv3.OpDelete(fmt.Sprint("key", k))
			}
			ops = append(ops, op)
		}
		r, err := cli.Txn(t.Context()).Then(ops...).Commit()
		check(t, err)
		rev = r.Header.Revision
	}
	return rev
}

// TestDigestAnswersLikeHashKV compares the hashes from snapshots with the member's own, also for a
// compaction that came after the snapshot.
func TestDigestAnswersLikeHashKV(t *testing.T) {
	for _, minor := range []string{"3.5", "3.7"} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			m, cli := single(t, cluster.Etcd(t, minor))
			ctx, rng := t.Context(), rand.New(rand.NewPCG(1, 2))
			same := func(d *Digest, rev, compacted int64) {
				t.Helper()
				want, err := m.Ask(ctx, facts.Member{}, rev)
				check(t, err)
				count, err := cli.Get(ctx, "key", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithRev(rev))
				check(t, err)
				if got, err := d.Hash(rev, compacted); err != nil || got != want {
					t.Errorf("hash is %+v, %v; etcd has %+v", got, err, want)
				}
				if got, err := d.Keys(rev); err != nil || got != count.Count {
					t.Errorf("%d keys at revision %d, %v; etcd has %d", got, rev, err, count.Count)
				}
			}
			d, err := m.Digest(ctx)
			check(t, err)
			same(d, 1, 0)
			for round := range 6 {
				rev := change(t, cli, rng)
				if round == 4 { // no key is left, which changes the rule
					r, err := cli.Delete(ctx, "key", clientv3.WithPrefix())
					check(t, err)
					rev = r.Header.Revision
				}
				d, err = m.Digest(ctx)
				check(t, err)
				same(d, rev, 0)
				same(d, rev-15, 0)
				_, err = cli.Compact(ctx, rev-10, clientv3.WithCompactPhysical())
				check(t, err)
				same(d, rev, rev-10)
				same(d, rev-9, rev-10)
			}
			if _, err := d.Hash(d.Revision+1, 0); !errors.Is(err, rpctypes.ErrFutureRev) {
				t.Errorf("a future revision: %v", err)
			}
			if _, err := d.Hash(d.Compacted-1, 0); !errors.Is(err, rpctypes.ErrCompacted) {
				t.Errorf("a compacted revision: %v", err)
			}
		})
	}
}

// byName is an Asker of real members.
type byName map[string]Member

func (b byName) Hash(ctx context.Context, name string, rev int64) (facts.Hash, error) {
	return b[name].Hash(ctx, rev)
}

func (b byName) Digest(ctx context.Context, name string) (*Digest, error) { return b[name].Digest(ctx) }

// Two members have the same history and are compacted at their last revision. One has restarted since.
func TestCollectFromIdleCompactedMembers(t *testing.T) {
	for _, release := range []string{"3.4", "3.5.9", "3.7"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			members, rev := byName{}, int64(0)
			for _, name := range []string{"running", "restarted"} {
				m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, release)}).Members[0]
				rev = change(t, m.Client(), rand.New(rand.NewPCG(1, 2)))
				_, err := m.Client().Compact(t.Context(), rev, clientv3.WithCompactPhysical())
				check(t, err)
				if name == "restarted" {
					m.Stop()
					m.Start()
					m.WaitHealthy()
				}
				members[name] = Member{Client: m.Client(), Endpoint: m.ClientURL(), HTTP: &http.Client{}}
			}
			views := []facts.Member{{Name: "running", Revision: rev}, {Name: "restarted", Revision: rev}}
			if all := Collect(t.Context(), members, views, rev); all[0].Err != nil || all[0] != all[1] {
				t.Errorf("the answers are %+v", all)
			}
		})
	}
}

// stuck opens a real snapshot and never reads it.
type stuck struct {
	Client
	opened chan struct{}
}

func (s stuck) Snapshot(ctx context.Context) (io.ReadCloser, error) {
	r, err := s.Client.Snapshot(ctx)
	close(s.opened)
	<-ctx.Done()
	return r, err
}

// TestDigestYieldsToTheQuota: a file that grows to the quota under an open snapshot ends it.
func TestDigestYieldsToTheQuota(t *testing.T) {
	t.Parallel()
	const quota = 16 << 20
	m, cli := single(t, cluster.Etcd(t, "3.5"), fmt.Sprint("--quota-backend-bytes=", quota))
	put := func(bytes int) {
		_, err := cli.Put(t.Context(), "key", strings.Repeat("v", bytes))
		check(t, err)
	}
	put(1)
	s := stuck{m.Client, make(chan struct{})}
	m.Client = s
	done := make(chan error, 1)
	go func() {
		_, err := m.Digest(t.Context())
		done <- err
	}()
	<-s.opened
	for {
		select {
		case err := <-done:
			if !errors.Is(err, ErrNearQuota) {
				t.Errorf("the snapshot ended with %v", err)
			}
			put(1) // no alarm was raised
			return
		case <-time.After(quotaEvery / 10):
			put(quota / 100)
		}
	}
}
