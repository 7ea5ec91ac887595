package operator

import (
	"context"
	"errors"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestFullDatabaseIsFreedAtOnce: what every handbook says to do about NOSPACE, back to back.
// Each step must have had its effect when it returns, or the next does nothing.
func TestFullDatabaseIsFreedAtOnce(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, b := range []cluster.Binary{cluster.Etcd(t, "3.7"), cluster.Theseus(t)} {
		t.Run(b.Name, func(t *testing.T) {
			c := cluster.New(t, cluster.Options{Binary: b, Args: []string{"--quota-backend-bytes=8388608"}})
			cli, ctx := c.Client(0), t.Context()
			value := strings.Repeat("x", 256<<10)
			put := func() (int64, error) {
				res, err := cli.Put(ctx, "a", value)
				if err != nil {
					return 0, err
				}
				return res.Header.Revision, nil
			}
			for round := range 3 {
				rev, err := put()
				for last := rev; err == nil; last, err = put() {
					rev = last
				}
				if !errors.Is(err, rpctypes.ErrNoSpace) {
					t.Fatal("no end of space:", err)
				}
				for _, step := range []struct {
					name string
					do   func(context.Context) error
				}{
					{"compact", func(ctx context.Context) error {
						_, err := cli.Compact(ctx, rev, clientv3.WithCompactPhysical())
						return err
					}},
					{"defrag", func(ctx context.Context) error { _, err := cli.Defragment(ctx, cli.Endpoints()[0]); return err }},
					{"disarm", func(ctx context.Context) error {
						_, err := cli.AlarmDisarm(ctx, &clientv3.AlarmMember{})
						return err
					}},
					{"put", func(context.Context) error { _, err := put(); return err }},
				} {
					if err := step.do(ctx); err != nil {
						t.Fatalf("round %d: %s: %v", round, step.name, err)
					}
				}
				st, err := cli.Status(ctx, cli.Endpoints()[0])
				if err != nil || st.DbSize > 2<<20 || len(st.Errors) > 0 {
					t.Fatalf("round %d: %d bytes are left, %v %v", round, st.DbSize, st.Errors, err)
				}
			}
		})
	}
}
