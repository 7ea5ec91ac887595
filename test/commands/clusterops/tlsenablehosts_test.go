package clusterops

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/tier"
)

// plainEtcdUnit defines and starts etcd under a user of its own. It takes a name, an address and the
// initial cluster.
const plainEtcdUnit = `set -e
useradd -r etcd
cat >/etc/default/etcd <<END
ETCD_NAME=%[1]s
ETCD_DATA_DIR=/var/lib/etcd/data
ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://%[2]s:2380
ETCD_LISTEN_CLIENT_URLS=http://%[2]s:2379,http://127.0.0.1:2379
ETCD_ADVERTISE_CLIENT_URLS=http://%[2]s:2379
ETCD_INITIAL_CLUSTER=%[3]s
END
cat >/etc/systemd/system/etcd.service <<END
[Service]
Type=notify
User=etcd
StateDirectory=etcd
EnvironmentFile=/etc/default/etcd
ExecStart=/usr/local/bin/etcd
Restart=on-failure
END
systemctl daemon-reload
systemctl start --no-block etcd`

// TestEnableTLSOnSystemd converts etcd on hosts that it reaches over SSH, with sudo.
func TestEnableTLSOnSystemd(t *testing.T) {
	tier.Need(t, tier.Long)
	etcd, machines := cluster.Etcd(t, "3.5"), hosts.Boot(t, hosts.Options{Count: 3})
	c := &Cluster{t: t, Dir: t.TempDir()}
	c.File = filepath.Join(c.Dir, "cluster.yaml")
	var initial []string
	for i, h := range machines {
		m := &Member{Name: three[i], c: c, address: h.Address}
		m.Spec = host.Spec{Kind: "systemd", Unit: "etcd", SSH: hosts.Admin + "@" + h.Address, Sudo: true}
		c.Members, initial = append(c.Members, m), append(initial, m.Name+"="+m.PeerURL())
	}
	for i, h := range machines {
		h.Copy(etcd.Path, "/usr/local/bin/etcd")
		h.Run(fmt.Sprintf(plainEtcdUnit, three[i], h.Address, strings.Join(initial, ",")))
	}
	c.WriteInventory()
	load := c.Load()
	c.KillAfter("-add-url", "tls", "enable")
	c.MustRun("tls", "enable", "--yes")
	c.secured()
	r := c.Exits(3, "tls", "close-plain", "--dry-run", "--watch=0s")
	if strings.Contains(r.Stdout+r.Stderr, "unknown") {
		t.Error("a connection table was not read")
	}
	load.Verify()
	c.MustRun("tls", "close-plain", "--yes", "--watch=0s", "--ignore-clients")
	for _, m := range c.secured() {
		if versionStatus(t.Context(), c.Member(m.Name).ClientURL()) != 0 {
			t.Errorf("%s still serves its plain port", m.Name)
		}
	}
}
