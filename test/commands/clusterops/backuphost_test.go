package clusterops

import (
	"strings"
	"testing"
	"time"

	"theseus/test/harness/hosts"
	"theseus/test/harness/tier"
)

// TestBackupToDirectoryOnSystemd has one host, which shares no directory with this machine.
func TestBackupToDirectoryOnSystemd(t *testing.T) {
	tier.Need(t, tier.Long)
	c := Blank(t)
	address := hosts.Boot(t, hosts.Options{Count: 1})[0].Address
	dir := "/var/backups/theseus-test-archive"
	c.MustRun("create", "prod", "--hosts", address, "--ssh=root@", "--yes")
	c.Theseus("ctl", "put", "key", "archived")
	c.Expect(0, "ssh://root@"+address+dir, "backup", "--host", address, "--archive", dir, "--yes")
	c.MustRun("backup", "--keep=daily=3", "--yes")
	for _, line := range []string{"backup take", "backup verify --all", "backup prune --keep daily=1", "top --once"} {
		if r := c.Theseus(strings.Fields(line)...); r.Code != 0 || strings.Contains(r.Stdout, "cannot be read") {
			t.Errorf("%s fails", line)
		}
	}
	before := time.Now().Format(time.RFC3339Nano)
	c.Theseus("ctl", "del", "key")
	awaitOutput(c, "backup log --prefix key", "delete")
	c.MustRun("restore", "--at", before, "--yes")
	awaitOutput(c, "ctl get key", "archived")
}
