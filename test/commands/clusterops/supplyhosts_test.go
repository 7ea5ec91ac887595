package clusterops

import (
	"strings"
	"testing"

	"theseus/test/harness/hosts"
	"theseus/test/harness/tier"
)

// reinstall leaves only the data of the cluster test on a host, under a user that is not the member's.
const reinstall = `systemctl disable --now theseus-test && chown -hR 4242 /var/lib/theseus-test &&
	rm -r /etc/systemd/system/theseus-test.service* /etc/theseus/test.* /etc/theseus/pki/test /opt/theseus/test &&
	systemctl daemon-reload`

// TestRepairsOnSystemd takes a cluster through the loss of files, hosts and addresses, beside another cluster.
func TestRepairsOnSystemd(t *testing.T) {
	tier.Need(t, tier.Long)
	h := hosts.Boot(t, hosts.Options{Count: 6})
	c := Blank(t)
	create := []string{"create", "test", "--ssh", "root@", "--hosts", hosts.Addresses(h[:3]...)}
	if out := c.Exits(3, create...).Stdout; strings.Contains(out, "result:") {
		t.Error("a plan that was not confirmed reports a result")
	}
	c.MustRun(append(create, "--yes")...)
	expectCtl(t, c, "OK", "put", "k", "kept")
	c.MustRun("restart", "--set", "snapshot-count=12345", "--unset", "auto-compaction-mode", "--yes")
	const hasSettings = "grep SNAPSHOT_COUNT=12345 /etc/theseus/test.env && ! grep _MODE= /etc/theseus/test.env"

	replaceWithLinkedWAL(c, h[0])
	h[0].Run(hasSettings)
	h[1].Run("rm -r /opt/theseus /etc/theseus/pki && systemctl kill -s KILL theseus-test")
	c.MustRun("replace", "m2", "--ca-key", "pki-test/peer-ca.key", "--yes")

	other := Blank(t)
	other.MustRun("create", "other", "--ssh", "root@", "--hosts", hosts.Addresses(h[3:]...), "--port", "2479", "--yes")
	h[3].Run("systemctl stop theseus-other")
	c.Exits(3, "add", "m4", "--host", h[3].Address, "--port", "2479", "--yes")
	h[3].Run("systemctl start theseus-other")
	c.MustRun("add", "m4", "--host", h[3].Address, "--port", "2579", "--yes")
	c.MustRun("remove", "m4", "--yes")
	c.MustRun("retire", "m4", "--yes")
	h[4].Run("mkdir /opt/wal")
	c.MustRun("replace", "m3", "--host", h[4].Address, "--yes")
	h[4].Run("ls /opt/wal/*.wal")

	expectCtl(t, c, "saved", "snapshot", "save", "s.db", "--endpoints", c.Inventory().Endpoints()[0])
	for _, i := range []int{0, 1, 2, 4} {
		h[i].Lose()
	}
	left := []*hosts.Host{h[3], h[5]}
	c.Expect(0, "--snapshot-count=12345", "restore", "--snapshot", "s.db", "--hosts", hosts.Addresses(left...), "--yes")
	h[5].Run(hasSettings)
	expectCtl(t, other, "OK", "put", "k", "v", "--endpoints", other.Inventory().Endpoints()[0])

	expectCtl(t, c, "OK", "put", "k", "later")
	h[5].Run(reinstall)
	for _, host := range left {
		old := host.Address
		host.Readdress()
		editInventory(c, old+":", host.Address+":")
		editInventory(c, old+`"`, host.Address+`"`)
	}
	c.MustRun("recover", "--yes")
	expectCtl(t, c, "later", "get", "k")

	for _, host := range left {
		host.Run(reinstall)
	}
	c.MustRun("restore", "--snapshot", "s.db", "--yes")
	h[3].Run(hasSettings + " && systemctl is-enabled theseus-test")
	expectCtl(t, c, "kept", "get", "k")
}

func replaceWithLinkedWAL(c *Cluster, m1 *hosts.Host) {
	m1.Run(`set -e; systemctl stop theseus-test; cd /var/lib/theseus-test/data/member; mv wal /opt; ln -s /opt/wal
		sed -i 's|^ReadWritePaths=.*|& /opt/wal|' /etc/systemd/system/theseus-test.service
		systemctl daemon-reload; systemctl start theseus-test`)
	const writesThere = "ls -l /proc/$(systemctl show -P MainPID theseus-test)/fd | grep '/opt/wal/.*wal$'"
	c.Expect(0, "stays in /opt/wal", "replace", "m1", "--yes")
	m1.Run(writesThere)
	m1.Run(reinstall)
	c.Expect(0, "define m1", "replace", "m1", "--yes")
	m1.Run(writesThere)
}
