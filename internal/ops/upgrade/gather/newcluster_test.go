package gather

import (
	"testing"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/health"
	"theseus/test/harness/cluster"
)

// A leader that is elected before the last member has started sets cluster version 3.0, for a few seconds.
func TestWaitsForTheVersionOfANewCluster(t *testing.T) {
	c := cluster.Prepare(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5")})
	inv, err := inventory.Load(inventoryOf(t, c, ""))
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range [][]*cluster.Member{c.Members[:2], c.Members[2:]} {
		for _, m := range group {
			m.Start()
		}
		for _, m := range group {
			m.WaitHealthy()
		}
	}
	f, err := WithoutHashes(t.Context(), inv, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := health.ClusterVersion(f.Members); !got.SameMinor(version.V3_5) {
		t.Errorf("the cluster version is %s, want 3.5", got)
	}
}
