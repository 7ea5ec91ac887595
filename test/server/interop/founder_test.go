package interop

import (
	"context"
	"fmt"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestLateFounder: two members of Theseus found a cluster without the third, an etcd 3.7 that
// comes much later. Until then the cluster is of 3.0, and its members publish themselves in a
// form that every old server knows, and that one dies of: it begins behind that.
func TestLateFounder(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, restarted := range []bool{false, true} {
		t.Run(map[bool]string{false: "as they are", true: "after their restart"}[restarted], func(t *testing.T) {
			t.Parallel()
			ours := cluster.Theseus(t)
			c := cluster.Prepare(t, cluster.Options{
				Binaries: []cluster.Binary{ours, ours, cluster.Etcd(t, "3.7")},
				MemberOf: func(i int) []string { return [][]string{{"--birth-wait=1s"}, {"--birth-wait=1s"}, nil}[i] },
			})
			early, late := c.Members[:2], c.Members[2]
			for _, m := range early {
				m.Start()
			}
			must(t, cluster.Eventually(t, func(ctx context.Context) error {
				all, err := c.Client(0).MemberList(ctx)
				if err != nil {
					return err
				}
				for _, m := range all.Members {
					if m.Name == "" || m.ID != late.ID() && len(m.ClientURLs) == 0 {
						return fmt.Errorf("member %x is not published", m.ID)
					}
				}
				return nil
			}))
			if restarted {
				for _, m := range early {
					m.Stop()
				}
				for _, m := range early {
					m.Start()
				}
			}
			late.Start()
			late.WaitHealthy()
			published(t, c, 3)
			waitVersions(t, c, "3.7")
			alive(t, c)
			sameEverywhere(t, c)
		})
	}
}
