package release

import (
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
)

// TestBackupService takes over the unit, inventory and login that a release installed for its backup service.
func TestBackupService(t *testing.T) {
	for _, release := range released(t) {
		if release.Less(version.V(0, 5, 0)) {
			continue
		}
		t.Run(release.String(), func(t *testing.T) {
			old := cluster.Release(t, release).Path
			current := cluster.Theseus(t).Path
			h := hosts.Boot(t, hosts.Options{Count: 1})[0]
			h.Copy(old, "/opt/old")
			h.Copy(current, "/opt/current")
			const installed = "/opt/theseus/c/theseus-backup/theseus"
			for _, line := range []string{
				"./old cluster create c --local 1 -f c.yaml --yes",
				"./old cluster backup --host local --archive /var/lib/archive --keep daily=3 --yes",

				"rm " + installed + " && cp current " + installed,
				"systemctl restart theseus.backup-c",
				"./current ctl put k archived",
				"until ./current backup get k | grep archived; do sleep 1; done",

				"./current cluster backup --yes",
				"systemctl cat theseus.backup-c | grep daily=3",
				"./current cluster backup --remove --yes",
				"! systemctl cat theseus.backup-c && test ! -e /etc/theseus/backup/c && test ! -e " + installed,
				"./current backup verify --all",
			} {
				h.Run("cd /opt && export THESEUS_INVENTORY=c.yaml && " + line)
			}
		})
	}
}
