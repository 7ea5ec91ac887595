package interop

import (
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// TestStoredBracketURL: etcd 3.4 stores peer URLs that net/url now refuses, and Theseus must dial them.
func TestStoredBracketURL(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, cluster.Options{Size: 2, Binary: cluster.Etcd(t, "3.4")})
	brackets := strings.NewReplacer("://", "://[", ":", "]:").Replace
	for _, m := range c.Members {
		m.Args = []string{"--initial-advertise-peer-urls", brackets(m.PeerURL()),
			"--initial-cluster", brackets(c.InitialCluster())}
		m.Start()
	}
	for _, m := range c.Members {
		m.WaitHealthy()
	}
	for _, m := range c.Members {
		m.Kill()
		m.Binary, m.Args = cluster.Theseus(t), nil
		m.Start()
	}
	c.Members[0].WaitHealthy()
	list, err := c.Members[0].Client().MemberList(t.Context())
	if err != nil || !strings.Contains(list.Members[0].PeerURLs[0], "[") {
		t.Errorf("the member list must keep the stored spelling: %v, %v", list, err)
	}
}
