package clusterops

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/tier"
)

// TestPrintedAdviceOnSystemd gets out of each trouble by a command or an action that was printed.
func TestPrintedAdviceOnSystemd(t *testing.T) {
	tier.Need(t, tier.Long)
	d := &dayTwo{Cluster: Blank(t), archive: t.TempDir()}
	d.h = hosts.Boot(t, hosts.Options{Count: 4, Mounts: []string{d.archive + ":" + d.archive}})
	d.MustRun("create", "prod", "--hosts", hosts.Addresses(d.h[:3]...), "--ssh=root@", "--yes")
	expectCtl(t, d.Cluster, "OK", "put", "k", "kept")
	d.blockLeaderPort()
	d.outputOf(0, "upgrade apply --binary "+anotherBuild(t))
	d.replaceDeadHost()
	d.rollBackAfterMove()
	d.recoverBesideBackup()
	expectCtl(t, d.Cluster, "kept", "get", "k")
}

// outputOf runs a command line, which must exit with code.
func (d *dayTwo) outputOf(code int, line string) string {
	d.t.Helper()
	r := d.Theseus(strings.Fields(line)...)
	if r.Code != code {
		d.t.Fatalf("%s: exit code %d, want %d", line, r.Code, code)
	}
	return r.Stdout + r.Stderr
}

// advised returns the command in out that matches pattern.
func (d *dayTwo) advised(out, pattern string) string {
	d.t.Helper()
	found := regexp.MustCompile("theseus (" + pattern + ")").FindStringSubmatch(out)
	if found == nil {
		d.t.Fatalf("no command like %q was printed", pattern)
	}
	return found[1]
}

func (d *dayTwo) leaderHost() (leader *hosts.Host) {
	inv := d.Inventory()
	client, err := inv.Client()
	d.must(err)
	defer client.Close()
	d.must(cluster.Eventually(d.t, func(ctx context.Context) error {
		for i, m := range inv.Members {
			if s, err := client.Status(ctx, m.Endpoint); err == nil && s.Leader == s.Header.MemberId {
				leader = d.h[i]
				return nil
			}
		}
		return errors.New("no member leads")
	}))
	return leader
}

func (d *dayTwo) blockLeaderPort() {
	open := d.leaderHost().Drop(2379)
	for _, line := range []string{topLine, "cluster restart --yes", "upgrade check"} {
		r := d.Theseus(strings.Fields(line)...)
		if out := r.Stdout + r.Stderr; !strings.Contains(out, "client port") || strings.Contains(out, "cluster recover") {
			d.t.Errorf("%s must advise opening the port, and no recovery", line)
		}
	}
	open()
	awaitOutput(d.Cluster, topLine, "healthy: 3 members")
}

func (d *dayTwo) replaceDeadHost() {
	d.h[2].Lose()
	var move string
	for _, line := range []string{topLine, "cluster replace m3 --yes", "upgrade check", "upgrade rollback"} {
		move = d.advised(d.outputOf(3, line), `cluster replace m3 --host ADDRESS -f cluster.yaml`)
	}
	d.outputOf(0, strings.Replace(move, "ADDRESS", d.h[3].Address, 1)+" --yes")
}

// rollBackAfterMove meets a host that has never had the old program.
func (d *dayTwo) rollBackAfterMove() {
	out := d.outputOf(3, "upgrade rollback")
	if strings.Contains(out, ": done") {
		d.t.Error("the refusal has the summary of the update")
	}
	old := cluster.Theseus(d.t).Path
	d.outputOf(0, strings.Replace(d.advised(out, `upgrade apply -f cluster.yaml --binary FILE`), "FILE", old, 1))
	for _, h := range []*hosts.Host{d.h[0], d.h[1], d.h[3]} {
		h.Copy(old, "/opt/expected")
		h.Run("cmp /opt/expected /proc/$(systemctl show -P MainPID " + memberUnit + ")/exe")
	}
}

func (d *dayTwo) recoverBesideBackup() {
	d.MustRun("backup", "--host", d.h[0].Address, "--archive", d.archive, "--yes")
	d.checkArchiving("before")
	for _, h := range []*hosts.Host{d.h[1], d.h[3]} {
		h.Run("systemctl stop " + memberUnit + " && rm -r /var/lib/theseus-prod/data")
	}
	out := awaitOutput(d.Cluster, topLine, "cluster recover")
	d.outputOf(0, d.advised(out, `cluster recover -f cluster.yaml`)+" --yes")
	d.checkArchiving("after")
	d.h[0].Run("! journalctl -u " + backupUnit + " | grep GAP")
}
