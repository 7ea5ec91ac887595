package clusterops

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/tier"
)

// unitStyles are three ways to define a member under systemd, as shell commands. FLAGS and VARIABLES
// stand for its settings.
var unitStyles = []string{
	// The operator's unit, with flags.
	`printf '%s\n' '[Service]' 'Restart=always' 'ExecStart=/opt/etcd FLAGS' >/etc/systemd/system/etcd.service`,
	// A package's unit, with an environment file.
	`printf '%s\n' '[Service]' 'EnvironmentFile=-/etc/default/%p' 'ExecStart=/opt/etcd $DAEMON_ARGS' \
		>/lib/systemd/system/etcd.service; printf '%s\n' VARIABLES >/etc/default/etcd`,
	// A package's unit, with flags.
	`printf '%s\n' '[Service]' 'Restart=on-failure' 'ExecStart=/opt/etcd FLAGS' >/lib/systemd/system/etcd.service`,
}

// TestRestartWithSettingsOnSystemd changes the settings of etcd on three hosts, over SSH and with sudo.
func TestRestartWithSettingsOnSystemd(t *testing.T) {
	tier.Need(t, tier.Long)
	etcd, all := cluster.Peer(t, "3.5", "etcd"), hosts.Boot(t, hosts.Options{Count: 3})
	c := &Cluster{t: t, Dir: t.TempDir()}
	c.File = filepath.Join(c.Dir, "cluster.yaml")
	var initial []string
	for i, h := range all {
		m := &Member{Name: three[i], c: c, address: h.Address}
		m.Spec.Kind, m.Spec.Unit, m.Spec.SSH, m.Spec.Sudo = "systemd", "etcd", hosts.Admin+"@"+h.Address, true
		c.Members, initial = append(c.Members, m), append(initial, m.Name+"="+m.PeerURL())
	}
	for i, h := range all {
		h.Copy(etcd, "/opt/etcd")
		h.Run(unitOf(c.Members[i], unitStyles[i], strings.Join(initial, ",")) + " && systemctl start etcd")
	}
	c.WriteInventory()
	for _, m := range c.Members {
		m.ID() // waits until it responds
	}
	load := c.Load()
	const definitions = "cat /lib/systemd/system/etcd.service /etc/systemd/system/etcd.service /etc/default/etcd 2>&1; true"
	before := []string{all[0].Run(definitions), all[1].Run(definitions), all[2].Run(definitions)}

	// The SSH port is taken, so the member exits, and systemd starts it again and again.
	c.Exits(1, "restart", "m1", "--yes", "--set", "listen-metrics-urls=http://0.0.0.0:22")
	if got := all[0].Run(definitions); got != before[0] {
		t.Errorf("after the undo, the unit is\n%s\nwant\n%s", got, before[0])
	}

	change := []string{"restart", "--set", "max-txn-ops=300", "--set", "snapshot-count=5000", "--unset", "max-wals"}
	c.KillAfter("-edit", change...)
	c.MustRun(append(change, "--yes")...)
	for i, h := range all {
		started := h.Run(`cd /proc/$(systemctl show -p MainPID --value etcd) && cat cmdline environ | tr '\0' ' '`)
		got := setting.Read(strings.Fields(started), setting.Environment(strings.Fields(started)))
		if got.Value("max-txn-ops") != "300" || got.Value("snapshot-count") != "5000" || got.Value("max-wals") != "" {
			t.Errorf("%s runs with %s", three[i], started)
		}
	}
	if got := all[2].Run(definitions); got != before[2] {
		t.Errorf("the package's unit was edited:\n%s", got)
	}
	load.Verify()
}

// unitOf returns the commands that define a member in one of unitStyles.
func unitOf(m *Member, style, initial string) string {
	var flags, variables []string
	for _, s := range [][2]string{
		{"name", m.Name}, {"data-dir", "/var/lib/etcd"}, {"max-wals", "7"}, {"max-txn-ops", "200"},
		{"listen-client-urls", m.ClientURL()}, {"advertise-client-urls", m.ClientURL()},
		{"listen-peer-urls", m.PeerURL()}, {"initial-advertise-peer-urls", m.PeerURL()}, {"initial-cluster", initial},
	} {
		flags = append(flags, fmt.Sprintf("\\\n  --%s=%s", s[0], s[1]))
		variables = append(variables, setting.VariableOf(s[0])+"="+s[1])
	}
	return strings.NewReplacer("FLAGS", strings.Join(flags, " "), "VARIABLES", strings.Join(variables,
		" ")).Replace(style)
}
