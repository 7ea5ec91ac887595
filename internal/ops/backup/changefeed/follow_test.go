package changefeed_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/internal/ops/backup/changefeed"
	"theseus/internal/ops/backup/segment"
	"theseus/test/harness/cluster"
)

var errEnough = errors.New("enough")

// until gathers changes up to a revision that a quorum has confirmed to be the newest.
func until(t *testing.T, c *cluster.Cluster, from changefeed.Place, last func() int64, each func(segment.Moment)) (changefeed.Place, error) {
	t.Helper()
	b := segment.NewBuilder(segment.Header{First: from.Revision + 1})
	err := changefeed.Run(t.Context(), changefeed.Options{Endpoints: c.Endpoints(), Connect: func(endpoint string) (*clientv3.Client, error) {
		return clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
	}, Answer: time.Second, Beat: 100 * time.Millisecond, Tell: func(endpoint string, revision int64, why error) { t.Log(endpoint, revision, why) }}, from, func(m segment.Moment) error {
		if each != nil {
			each(m)
		}
		if err := b.Add(m); err != nil { // refuses a hole, and what comes twice
			return err
		}
		if len(m.Events) == 0 && b.Header().Last == last() {
			return errEnough
		}
		return nil
	})
	h := b.Header()
	if h.Last < h.First {
		return from, err
	}
	return changefeed.Place{Revision: h.Last, Digest: h.Tail}, err
}

// TestRun follows three members under load and ends, one after another, those it has to do
// with. Then it is asked for what is compacted, and for another history.
func TestRun(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5")})
	cli := c.Client()
	put := func(n int) (last int64) {
		for i := range n {
			if err := cluster.Eventually(t, func(ctx context.Context) error {
				r, err := cli.Txn(ctx).Then(clientv3.OpPut(fmt.Sprintf("k%d", i%7), "v"), clientv3.OpDelete(fmt.Sprintf("k%d", (i+1)%7)), clientv3.OpPut("last", fmt.Sprint(i))).Commit()
				if err == nil {
					last = r.Header.Revision
				}
				return err
			}); err != nil {
				t.Fatal(err)
			}
		}
		return last
	}
	last := put(200)
	seen := 0
	place, err := until(t, c, changefeed.Place{Revision: 1}, func() int64 { return last }, func(m segment.Moment) {
		if seen += len(m.Events); seen > 0 && c.Members[0].Running() {
			c.Members[0].Kill()
			last = put(50)
		}
	})
	if !errors.Is(err, errEnough) || place.Revision != last {
		t.Fatalf("followed to %d of %d: %v", place.Revision, last, err)
	}
	c.Members[0].Start()
	c.WaitHealthy()
	c.Members[0].Pause() // it takes connections and never answers
	last = put(10)
	if place, err = until(t, c, place, func() int64 { return last }, nil); !errors.Is(err, errEnough) || place.Revision != last {
		t.Fatalf("beside a member that hangs, followed to %d of %d: %v", place.Revision, last, err)
	}
	c.Members[0].Resume()

	gap := new(changefeed.GapError)
	other := changefeed.Place{Revision: place.Revision, Digest: strings.Repeat("0", 64)}
	if _, err := until(t, c, other, func() int64 { return last }, nil); !errors.As(err, &gap) || !strings.Contains(gap.Why, "a different history") {
		t.Errorf("another history: %v", err)
	}
	other.Revision += 100
	if _, err := until(t, c, other, func() int64 { return last }, nil); !errors.As(err, &gap) || !strings.Contains(gap.Why, "restored") {
		t.Errorf("a cluster that is younger: %v", err)
	}
	if last = put(10); last > 0 {
		if _, err := cli.Compact(t.Context(), last); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := until(t, c, place, func() int64 { return last }, nil); !errors.As(err, &gap) || !strings.Contains(gap.Why, "compacted to") {
		t.Errorf("compacted meanwhile: %v", err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errEnough)
	if err := changefeed.Run(ctx, changefeed.Options{Endpoints: []string{"x"}, Connect: func(string) (*clientv3.Client, error) { return nil, errors.New("x") }}, place, nil); !errors.Is(err, errEnough) {
		t.Error(err)
	}
}
