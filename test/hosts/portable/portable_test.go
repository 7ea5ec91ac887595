//go:build portable

package portable

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/base/platform"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/hosttest"
)

// theseus runs the portable binary with the words of line, and expects it to print want.
func theseus(t *testing.T, succeeds bool, want, line string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, strings.Fields(line)...).CombinedOutput()
	t.Logf("$ theseus %s\n%s", line, out)
	if (err == nil) != succeeds || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
		t.Fatalf("theseus %s: %v; want success: %t, and the text %q", line, err, succeeds, want)
	}
}

func TestDataDirectoryIsLocked(t *testing.T) {
	m := cluster.New(t, cluster.Options{}).Members[0]
	host := cluster.FreeHost(t)
	theseus(t, false, "holds its lock", fmt.Sprintf("serve --data-dir %s --listen-peer-urls http://%[2]s:2380 "+
		"--listen-client-urls http://%[2]s:2379 --advertise-client-urls http://%[2]s:2379", m.Dir, host))
}

func TestRefusals(t *testing.T) {
	m := cluster.New(t, cluster.Options{}).Members[0]
	t.Chdir(t.TempDir())
	hosttest.WriteFile(t, "local.yaml", fmt.Sprintf(`cluster: local
target: {binary: /opt/theseus}
members:
  - {name: %s, endpoint: %q, host: {kind: process, pidFile: pid, command: [/opt/etcd]}}
`, m.Name, m.ClientURL()))
	for _, line := range []string{
		"upgrade rehearse -f local.yaml", "upgrade check -f local.yaml", "cluster stop --yes -f local.yaml",
	} {
		theseus(t, false, platform.ErrNotLinux.Error(), line)
	}
	m.WaitHealthy()
}

const memberEntry = `  - name: m%d
    endpoint: http://%[2]s:2379
    host: {kind: systemd, unit: etcd, ssh: root@%[2]s}
`

// startEtcd takes the member's number, its address and the initial cluster.
const startEtcd = `printf '%%s\n' '[Service]' 'ExecStart=/opt/etcd --name m%d --data-dir /var/lib/etcd \
--listen-client-urls http://%[2]s:2379 --advertise-client-urls http://%[2]s:2379 --listen-peer-urls http://%[2]s:2380 \
--initial-advertise-peer-urls http://%[2]s:2380 --initial-cluster %[3]s' >/etc/systemd/system/etcd.service
systemctl start etcd`

// TestLinuxHosts shows that the commands run no host script on the operator's machine, where it would be refused.
func TestLinuxHosts(t *testing.T) {
	etcd, all := cluster.Etcd(t, "3.5"), hosts.Boot(t, hosts.Options{Count: 3})
	var initial []string
	inventory := fmt.Sprintf("cluster: test\ntarget: {binary: /opt/theseus-linux}\nbackup: {archive: %q}\nmembers:\n",
		"dir:"+t.TempDir())
	for i, h := range all {
		h.Copy(etcd.Path, "/opt/etcd")
		h.Copy(filepath.Join(cluster.Root(), "build/theseus"), "/opt/theseus-linux")
		initial = append(initial, fmt.Sprintf("m%d=http://%s:2380", i, h.Address))
		inventory += fmt.Sprintf(memberEntry, i, h.Address)
	}
	for i, h := range all {
		h.Run(fmt.Sprintf(startEtcd, i, h.Address, strings.Join(initial, ",")))
	}
	t.Chdir(t.TempDir())
	var at string
	for _, h := range all {
		at = " --endpoints http://" + h.Address + ":2379 "
		theseus(t, true, "OK", "ctl --dial-timeout 1m --command-timeout 1m"+at+"put greeting hello")
	}
	theseus(t, true, "3 members", "upgrade init -o found.yaml --ssh root@"+at)
	hosttest.WriteFile(t, "upgrade.yaml", inventory)
	theseus(t, true, "", "upgrade apply --no-hold --yes")
	theseus(t, true, "serving on Theseus", "cluster tls enable --yes")
}
