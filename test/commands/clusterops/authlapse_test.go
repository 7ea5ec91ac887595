package clusterops

import (
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func TestRestartOfEtcd30AsksBeforeAuthenticationLapses(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Size: 1, Binary: cluster.Etcd(t, "3.0"), Auth: true})
	c.refuses("add --allow-auth-off", "restart")
	c.Exits(3, "restart", "--allow-auth-off", "--yes")
}
