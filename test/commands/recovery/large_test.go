package recovery_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/client/traffic"
	"theseus/test/commands/clusterops"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

const megabyte = 1_000_000

// etcd 3.5 takes a Raft snapshot every 100,000 entries, so all values are in its log too. So are they
// in the archive's changes, which follow a backup of the empty store.
func TestMemoryDoesNotGrowWithTheValues(t *testing.T) {
	tier.Need(t, tier.Long)
	const keys, valueBytes, limit = 800, megabyte / 2, 250 * megabyte // the database has 470 MB
	c := clusterops.New(t, largeOptions(cluster.Etcd(t, "3.5")))
	runBackup(t, c)
	fill(t, c, keys, valueBytes)
	last := put(t, c.Client(), "last", "1")
	check(t, cluster.Eventually(t, func(ctx context.Context) error { // unlike Locate, this reads one segment
		catalog, err := backup.ReadCatalog(ctx, "dir:"+filepath.Join(c.Dir, "archive"))
		if err != nil {
			return err
		}
		if through := catalog.Backups[0].Through; through == nil || through.Revision < last {
			return fmt.Errorf("the archive ends at %v, before revision %d", through, last)
		}
		return nil
	}))
	changes := c.Measure("backup", "restore", "--file", "changes.db")
	if t.Logf("backup restore of the changes: %d MB", changes.ResidentBytes/megabyte); changes.ResidentBytes > limit {
		t.Errorf("backup restore of the changes took %d MB", changes.ResidentBytes/megabyte)
	}
	rebuildEveryWay(t, c, keys, limit, func(command string, cost clusterops.Cost) {
		t.Logf("%s: %d MB\n%s", command, cost.ResidentBytes/megabyte, cost.Stderr)
		if strings.Contains(cost.Stdout, "%, about ") {
			t.Errorf("%s reports progress on standard output:\n%s", command, cost.Stdout)
		}
	})
}

func largeOptions(binary cluster.Binary) clusterops.Options {
	return clusterops.Options{
		Binary: binary, Inventory: withArchive, Args: []string{"--quota-backend-bytes", strconv.FormatInt(2<<40, 10)},
	}
}

// fill writes values that do not compress, to keys in an order that is not their own.
func fill(t testing.TB, c *clusterops.Cluster, keys, valueBytes int) {
	client := c.Client()
	var next atomic.Uint64
	writers := min(max(4*megabyte/valueBytes, 1), 256)
	check(t, traffic.Loop(writers, traffic.Counted(int64(keys)), func(int, int) error {
		const scatter = 0x9e3779b97f4a7c15 // odd, so no two keys are equal
		key, value := fmt.Sprintf("/registry/pods/%016x", next.Add(1)*scatter), make([]byte, valueBytes)
		_, _ = rand.Read(value) // never fails
		return cluster.Eventually(t, func(ctx context.Context) error {
			_, err := client.Put(ctx, key, string(value))
			return err
		})
	}).Err)
}

// rebuildEveryWay takes a backup, restores it to a directory, recovers the cluster from its only
// survivor, and restores the serving cluster.
func rebuildEveryWay(t testing.TB, c *clusterops.Cluster, keys int, limit int64, report func(string, clusterops.Cost)) {
	run := func(command string, flags ...string) {
		cost := c.Measure(append(strings.Fields(command), flags...)...)
		report(command, cost)
		if cost.ResidentBytes == 0 || cost.ResidentBytes > limit {
			t.Errorf("%s took %d MB; want at most %d", command, cost.ResidentBytes/megabyte, limit/megabyte)
		}
	}
	checkAndClean := func() {
		got, err := c.Client().Get(t.Context(), "/registry/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if check(t, err); got.Count != int64(keys) {
			t.Errorf("the cluster has %d keys, want %d", got.Count, keys)
		}
		for _, m := range c.Members {
			aside, err := filepath.Glob(filepath.Join(m.DataDir, ".theseus-aside-*", "member"))
			check(t, err)
			for _, dir := range aside {
				check(t, os.RemoveAll(dir))
			}
		}
	}
	run("backup take")
	run("backup restore", "--data-dir", "restored")
	check(t, os.RemoveAll(filepath.Join(c.Dir, "restored")))
	c.Member("m2").Wipe()
	c.Member("m3").Wipe()
	run("cluster recover", "--yes")
	checkAndClean()
	run("cluster restore", "--yes")
	checkAndClean()
}
