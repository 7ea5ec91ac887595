package peer_test

import (
	"context"
	"fmt"
	"testing"

	"theseus/internal/consensus/peer"
	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
)

// TestIsRemovedAtEtcd asks the survivor of a forced new cluster, in old and new etcd releases.
func TestIsRemovedAtEtcd(t *testing.T) {
	for _, minor := range []string{"3.0", "3.4", "3.7"} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Size: 2, Binary: cluster.Etcd(t, minor)})
			survivor, lost := c.Members[0], c.Members[1].ID()
			client := peer.NewClient(nil, 0, "")
			defer client.Close()
			want := func(id uint64, removed bool) {
				t.Helper()
				err := cluster.Eventually(t, func(ctx context.Context) error {
					_, clusterID, err := client.GetMembers(ctx, survivor.PeerURL())
					if err != nil {
						return err
					}
					got, err := client.IsRemoved(ctx, survivor.PeerURL(), clusterID, id, version.Current)
					if err == nil && got != removed {
						err = fmt.Errorf("member %x: removed is %v", id, got)
					}
					return err
				})
				if err != nil {
					t.Error(err)
				}
			}
			want(lost, false)
			c.Members[1].Kill()
			survivor.Kill()
			survivor.Args = []string{"--force-new-cluster"}
			survivor.Start()
			want(lost, true)
			want(lost+1, false)
		})
	}
}
