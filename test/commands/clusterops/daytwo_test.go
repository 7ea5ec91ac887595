package clusterops

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// dayTwo is a cluster on systemd hosts, with the backup service beside m3, and a spare host.
type dayTwo struct {
	*Cluster
	h       []*hosts.Host
	archive string
}

const (
	memberUnit  = "theseus-prod"
	topLine     = "top --leftovers --wait-for-hosts=1m"
	explainLine = "explain --wait-for-hosts=1m"
	backupUnit  = "theseus.backup-prod"
)

// TestDayTwoOnSystemd has outdated inventories, hosts that come back, and what commands leave behind.
func TestDayTwoOnSystemd(t *testing.T) {
	tier.Need(t, tier.Long)
	shared := t.TempDir()
	d := &dayTwo{Cluster: Blank(t), archive: shared + "/new"}
	d.h = hosts.Boot(t, hosts.Options{Count: 4, Mounts: []string{shared + ":" + shared}})
	hosttest.MustCommand(t, "mkdir", shared+"/old", d.archive)
	d.MustRun("create", "prod", "--hosts", hosts.Addresses(d.h[:3]...), "--ssh=root@", "--yes")
	d.MustRun("backup", "--host", d.h[2].Address, "--archive", shared+"/old", "--keep=daily=9,changes=2d", "--yes")
	d.useCopiedDirectory()
	d.bootReplacedHost()
	d.restoreFiveTimes()
	d.regainAccess()
	d.destroyWithFormerHost()
}

func (d *dayTwo) copyDirectory() *Cluster {
	c := Blank(d.t)
	hosttest.MustCommand(d.t, "cp", "-aT", d.Dir, c.Dir)
	return c
}

// awaitOutput repeats a command until it prints all texts, and returns that output.
func awaitOutput(c *Cluster, line string, texts ...string) (out string) {
	c.t.Helper()
	c.must(cluster.Eventually(c.t, func(context.Context) error {
		out = c.Theseus(strings.Fields(line)...).Stdout
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Errorf("%s does not print %q", line, text)
			}
		}
		return nil
	}))
	return out
}

func (d *dayTwo) checkArchiving(key string) {
	d.t.Helper()
	awaitOutput(d.Cluster, "ctl put "+key+" is-archived", "OK")
	awaitOutput(d.Cluster, "backup get --archive "+d.archive+" "+key, "is-archived")
}

// awaitUnit waits until a unit has run, and is in a state after a number of restarts.
func awaitUnit(h *hosts.Host, unit, state string, restarts int) {
	h.Run(fmt.Sprintf(`is() { [ "$(systemctl show -P $1 %s)" = $2 ]; }
		until ! is ExecMainPID 0 && is SubState %s && is NRestarts %d; do sleep 0.5; done`, unit, state, restarts))
}

func (d *dayTwo) useCopiedDirectory() {
	copied := d.copyDirectory()
	d.MustRun("backup", "--archive", d.archive, "--yes")
	copied.Expect(0, "set backup.archive to dir:"+d.archive, "tls", "issue", "web", "--yes")
	copied.Expect(3, "outdated copy", "backup", "--yes")
	awaitOutput(copied, topLine, "outdated copy")
	d.h[2].Reboot()
	d.checkArchiving("copied")
	hosttest.MustCommand(d.t, "cp", d.File, copied.File)
	copied.Expect(0, "gets any members, certificates or login", "tls", "issue", "web", "--dry-run")
}

func (d *dayTwo) bootReplacedHost() {
	earlier := d.copyDirectory()
	old := d.h[2]
	old.Lose()
	d.Expect(3, "incomplete: the backup service was not updated", "replace", "m3", "--host", d.h[3].Address, "--yes")
	d.Expect(3, "was not removed", "backup", "--host", d.h[0].Address, "--yes")
	old.Reboot()
	awaitUnit(old, memberUnit, "dead", 0)
	old.Run("until journalctl -u " + backupUnit + " | grep -q 'standing by'; do sleep 0.5; done")
	awaitUnit(old, backupUnit, "running", 0)
	awaitUnit(d.h[0], backupUnit, "running", 0)
	log := old.Run("journalctl -o cat -u " + memberUnit + " | grep 'permanently removed'")
	if strings.Contains(log, "cluster replace") || !strings.Contains(log, "cluster retire m3") {
		d.t.Errorf("the log has the wrong advice: %s", log)
	}
	earlier.Expect(3, "use the current inventory", "stop", "--yes")
	earlier.Expect(0, "outdated copy: the member m3 is at", "tls", "issue", "web", "--dry-run")

	// Many sites' units have Restart=always.
	old.Run("sed -i s/^Restart=.*/Restart=always/ /etc/systemd/system/" + memberUnit + ".service")
	old.Run("systemctl daemon-reload && systemctl start " + memberUnit)
	old.Run("until journalctl -u " + memberUnit + " | grep -q 'now waits'; do sleep 0.5; done")
	awaitUnit(old, memberUnit, "running", 1)

	awaitOutput(d.Cluster, explainLine, "old member (m3)", "theseus cluster retire m3", "old backup service")
	d.Expect(3, "it serves clients", "retire", "m3", "--host", d.h[3].Address)
	d.Expect(0, "remove the old m3", "retire", "m3", "--host", old.Address, "--dry-run")
	d.MustRun("retire", "m3", "--yes")
	d.removeAsPrinted(awaitOutput(d.Cluster, topLine, "/retire-"))
	d.checkClean(old)
	d.checkArchiving("replaced")
}

// removeAsPrinted runs the ssh commands in the output of top.
func (d *dayTwo) removeAsPrinted(out string) {
	keys := filepath.Join(os.Getenv("HOME"), ".ssh") // ssh itself ignores HOME
	ssh := fmt.Sprintf("ssh -F /dev/null -i %[1]s/id_ed25519 -o UserKnownHostsFile=%[1]s/known_hosts ", keys)
	for line := range strings.Lines(out) {
		if _, args, ok := strings.Cut(line, "need it: ssh "); ok {
			hosttest.MustCommand(d.t, "sh", "-c", ssh+args)
		}
	}
}

func (d *dayTwo) checkClean(h *hosts.Host) {
	d.t.Helper()
	if left := h.Run("find /etc /opt /var/lib -xdev -path '*theseus*' ! -type d"); left != "" {
		d.t.Errorf("%s still has %s", h.Name, left)
	}
}

func (d *dayTwo) restoreFiveTimes() {
	for i := range 5 {
		d.MustRun("restore", "--yes")
		d.checkArchiving(fmt.Sprint("restored", i))
	}
	want := []string{"data set aside (m1)", "data set aside (m2)", "data set aside (m3)", "B in 5 places"}
	awaitOutput(d.Cluster, explainLine, want...)
	d.removeAsPrinted(awaitOutput(d.Cluster, topLine, want...))
	d.h[0].Run("! ls -d /var/lib/theseus-prod/data/.theseus-aside-*")
}

func (d *dayTwo) regainAccess() {
	d.Cluster = Blank(d.t)
	login := func(i int) string { return "--ssh=root@" + d.h[i].Address }
	if r := d.Theseus("upgrade", "init", login(0), login(1), login(3)); r.Code != 0 {
		d.t.Fatal(r.Stderr)
	}
	adopt := "theseus cluster backup --host " + d.h[0].Address
	d.Expect(0, adopt, "tls", "rotate-ca", "client", "--new-keys", "--yes")
	awaitOutput(d.Cluster, topLine, adopt)
	d.Expect(3, adopt, "tls", "rotate-ca", "client", "--clients-ready", "--yes")
	d.Expect(0, "daily=9", append(strings.Fields(adopt)[2:], "--yes")...)
	d.Expect(0, "--new-password", "tls", "rotate-ca", "client", "--clients-ready", "--yes")
	d.MustRun("tls", "rotate-ca", "peer", "--new-keys", "--yes")
	d.h[0].Run("systemctl restart " + backupUnit)
	d.checkArchiving("regained")
}

func (d *dayTwo) destroyWithFormerHost() {
	d.h[0].Lose()
	d.Expect(3, "incomplete: the backup service was not updated", "replace", "m1", "--host", d.h[2].Address, "--yes")
	d.Expect(3, "was not removed", "backup", "--host", d.h[1].Address, "--yes")
	d.h[0].Reboot()
	awaitUnit(d.h[0], memberUnit, "dead", 0) // it has recorded its removal
	d.MustRun("destroy", "prod", "--delete-data", "--yes")
	for _, h := range d.h {
		d.checkClean(h)
	}
}
