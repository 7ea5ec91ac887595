package packages

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestChartLeavesAVolumeForTheOldImage takes over the last pod of a chart that has a pre-stop hook and no runAsUser.
func TestChartLeavesAVolumeForTheOldImage(t *testing.T) {
	tier.Need(t, tier.Long)
	if os.Geteuid() != 0 {
		cluster.Missing(t, "this test needs root")
	}
	built := cluster.Theseus(t).Path
	t.Setenv("TMPDIR", "/tmp") // user 1001 must reach the program and the volumes
	dir := t.TempDir()
	check(t, os.Chmod(filepath.Dir(dir), 0o755))
	run(t, "install", built, filepath.Join(dir, "theseus"))
	t.Setenv("THESEUS_BINARY", filepath.Join(dir, "theseus"))

	r := newRelease(t, newProcessNode)
	r.extra["ETCD_DISASTER_RECOVERY"] = "yes"
	etcd := installEtcd(r, 0, 1, 2)
	r.write()()
	before := r.verify(3)
	r.stop(2)
	volume := r.node.(*processNode).volume(2)
	run(t, "chown", "-R", "1001", volume)
	run(t, "chown", "0", volume+"/data/member/snap/db") // as release 0.4.0 may have left it
	check(t, os.WriteFile(volume+"/data/member_id", []byte("1\n"), 0o600))
	check(t, os.WriteFile(volume+"/member_removal.log", []byte("Member 1 removed from cluster 2\n"), 0o600))

	r.up(ours, 2)
	r.ready(ours, 2)
	r.logged(2, "ETCD_DISASTER_RECOVERY has no effect")
	r.eventually("the removal log", func(context.Context) error {
		_, err := os.Stat(volume + "/member_removal.log")
		return errorIf(err == nil, "it is still there")
	})
	if id := run(t, "cat", volume+"/data/member_id"); id != fmt.Sprintf("%x", before["etcd-2"]) {
		t.Errorf("member_id has %s, and the member is %x", id, before["etcd-2"])
	}
	chart6 := variables{
		"ETCD_CLUSTER_DOMAIN": r.host(2), "ETCD_SNAPSHOTS_DIR": volume, "ETCD_ROOT_PASSWORD": rootPassword,
	}
	if out, err := r.job("snapshot.sh", chart6); err != nil {
		t.Errorf("the snapshot job without MY_STS_NAME: %v\n%s", err, out)
	}
	if out, err := r.exec(2, "prestop.sh"); err != nil {
		t.Fatalf("prestop.sh: %v\n%s", err, out)
	}
	r.stop(2)
	if files := run(t, "find", volume, "!", "-uid", "1001"); files != "" {
		t.Errorf("user 1001 does not own:\n%s", files)
	}
	r.up(etcd, 2)
	r.ready(etcd, 2)
	if after := r.verify(3); !maps.Equal(before, after) {
		t.Errorf("the members were %v, and are %v", before, after)
	}
}
