package interop

import (
	"context"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// A member misses 24 MB of entries that hardly change the store, and returns on a slow link.
// All of them are in the leader's log.
func TestCatchUpBySmallerSnapshot(t *testing.T) {
	tier.Need(t, tier.Long)
	ours := cluster.Theseus(t)
	for _, binary := range []cluster.Binary{ours, cluster.Etcd(t, "3.7")} {
		t.Run(binary.Name, func(t *testing.T) {
			if binary.Name == ours.Name {
				tier.Need(t, tier.Long)
			}
			c := cluster.New(t, cluster.Options{Size: 3, Proxied: true, Binaries: []cluster.Binary{ours, ours, binary}})
			late, client := c.Members[2], c.Client(0, 1)
			late.Stop()
			var revision int64
			unused := clientv3.OpPut("k", strings.Repeat("x", 1e6))
			for range 24 {
				if err := cluster.Eventually(t, func(ctx context.Context) error {
					resp, err := client.Txn(ctx).Then(clientv3.OpPut("k", "v")).Else(unused).Commit()
					if err == nil {
						revision = resp.Header.Revision
					}
					return err
				}); err != nil {
					t.Fatal(err)
				}
			}
			before := strings.Count(late.Log(), "received and saved database snapshot")
			c.Delay(2, 50*time.Millisecond) // for every 32 KiB
			late.Start()
			late.WaitHealthy()
			if strings.Count(late.Log(), "received and saved database snapshot") == before {
				t.Error("it caught up by the log")
			}
			want, err := c.Members[0].HashKV(t.Context(), revision)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := late.HashKV(t.Context(), revision); err != nil || got.Hash != want.Hash {
				t.Errorf("hash %v, %v; want %v", got, err, want)
			}
		})
	}
}
