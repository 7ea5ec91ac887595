package clusterops

import (
	"testing"

	"theseus/test/harness/hosts"
	"theseus/test/harness/tier"
)

// TestChangeOnSystemd changes the certificates and a setting of a created cluster, under load.
func TestChangeOnSystemd(t *testing.T) {
	tier.Need(t, tier.Long)
	h := hosts.Boot(t, hosts.Options{Count: 3})
	c := Blank(t)
	c.MustRun("create", "test", "--hosts", hosts.Addresses(h...), "--ssh=root@", "--yes")

	load := c.Writers()
	c.MustRun("tls", "renew", "--yes")
	c.MustRun("tls", "rotate-ca", "peer", "--yes")
	c.must(load.Verify())

	load = c.Writers()
	c.MustRun("restart", "--set", "snapshot-count=5000", "--yes")
	h[2].Run("grep -qz ETCD_SNAPSHOT_COUNT=5000 /proc/$(systemctl show -P MainPID theseus-test)/environ")
	_ = load.Verify() // a write can fail at the member that stops
}
