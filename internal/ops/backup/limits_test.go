package backup_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// rewrite overwrites one key n times with 100 kB, and returns the last revision.
func rewrite(t *testing.T, cli *clientv3.Client, n int) (revision int64) {
	t.Helper()
	for range n {
		r, err := cli.Put(t.Context(), "k", strings.Repeat("v", 100_000))
		okay(t)(r, err)
		revision = r.Header.Revision
	}
	return revision
}

// startRestored starts a member from the latest state of an archive.
func startRestored(t *testing.T, url string, o cluster.Options) *clientv3.Client {
	t.Helper()
	c := cluster.Prepare(t, o)
	succeeds(t, "restore", "--keep-revisions", "--archive", url, "--initial-cluster", c.InitialCluster(), "--data-dir", c.Members[0].Dir)
	c.Members[0].Start()
	c.WaitHealthy()
	return c.Client()
}

func TestRestoreStaysBelowTheQuota(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	o := cluster.Options{Binary: cluster.Etcd(t, "3.6"), Args: []string{"--quota-backend-bytes", "6000000"}}
	c := cluster.New(t, o)
	cli := c.Client()
	ok := okay(t)
	url := "dir:" + t.TempDir()
	told, _ := start(t, url, c)
	hear(t, told, "full backup prod")
	var compacted int64
	for range 8 {
		compacted = rewrite(t, cli, 8)
		reaches(t, url, compacted)
		ok(cli.Compact(t.Context(), compacted, clientv3.WithCompactPhysical()))
	}
	restore := "restore --archive " + url + " --file " + t.TempDir()
	commandSays(t, 0, restore+"/all --history all", "the members' quota is", "REFUSE WRITES")
	ok(nil, cluster.Eventually(t, func(ctx context.Context) error {
		r, err := cli.Put(ctx, "k", "small")
		ok(r, err)
		reaches(t, url, r.Header.Revision)
		at, _, err := backup.Export(ctx, url, "", backup.Point{}, filepath.Join(t.TempDir(), "db"))
		if err == nil && at.Database.Compacted != compacted {
			err = fmt.Errorf("got %+v, want compact revision %d", at.Database, compacted)
		}
		return err
	}))
	at, _, err := backup.Export(t.Context(), url, "", backup.Point{Revision: compacted}, filepath.Join(t.TempDir(), "db"))
	if err != nil || at.Database.Compacted > compacted-8 {
		t.Errorf("before the last compaction: %+v, %v", at.Database, err)
	}
	restored := startRestored(t, url, o)
	ok(restored.Put(t.Context(), "after", ""))
	r, err := restored.Get(t.Context(), "k", clientv3.WithRev(compacted))
	if err != nil || len(r.Kvs) != 1 || r.Kvs[0].ModRevision != compacted {
		t.Errorf("the history that the cluster had is gone: %v", err)
	}
}

func TestRestoreKeepsTheTTLOfManyLeases(t *testing.T) {
	t.Parallel()
	const leases = 1000
	const day = 86400
	c := cluster.New(t, cluster.Options{Args: []string{"--max-txn-ops", "1000", "--unsafe-no-fsync"}})
	cli := c.Client()
	url := "dir:" + t.TempDir()
	told, stop := start(t, url, c)
	hear(t, told, "full backup prod")
	var puts []clientv3.Op
	want := map[clientv3.LeaseID]int64{}
	for i := range int64(leases) {
		l, err := cli.Grant(t.Context(), day+i)
		okay(t)(l, err)
		want[l.ID] = day + i
		puts = append(puts, clientv3.OpPut(fmt.Sprint(i), "", clientv3.WithLease(l.ID)))
	}
	okay(t)(cli.Txn(t.Context()).Then(puts...).Commit())
	reaches(t, url, 2)
	_ = stop()
	restored := startRestored(t, url, cluster.Options{})
	for id, ttl := range want {
		if r, err := restored.TimeToLive(t.Context(), id); err != nil || r.GrantedTTL != ttl {
			t.Fatalf("got %+v, %v; want TTL %d", r, err, ttl)
		}
	}
}

func TestUndeleteAdaptsToTheMembersLimits(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Args: []string{"--max-request-bytes", "10485760"}})
	ok := okay(t)
	cli, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints(), MaxCallSendMsgSize: 4 << 20})
	ok(cli, err)
	defer cli.Close()
	for key, size := range map[string]int{"a": 1, "large": 3_000_000, "w": 60_000, "x": 60_000, "y": 1, "z": 1} {
		ok(cli.Put(t.Context(), key, strings.Repeat("v", size)))
	}
	o := options(t, c)
	ok(backup.Take(t.Context(), o))
	ok(cli.Delete(t.Context(), "", clientv3.WithFromKey()))
	line := "undelete --all --revision 7 --archive " + o.Archive + " --endpoints "
	commandSays(t, 0, line+o.Endpoint, "restored 6 keys")

	small := cluster.New(t, cluster.Options{Args: []string{"--max-request-bytes", "100000", "--max-txn-ops", "2"}})
	commandSays(t, 1, line+small.Endpoints()[0], "restored 5 keys", "the largest is large", "--max-request-bytes")
}

func TestNoCommandUsesADamagedValue(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	cli := c.Client()
	ok := okay(t)
	ok(cli.Put(t.Context(), "db", "primary=17"))
	o := options(t, c)
	m, err := backup.Take(t.Context(), o)
	ok(m, err)
	ok(cli.Delete(t.Context(), "db"))
	ok(cli.Compact(t.Context(), 3)) // only the backup has the value
	dir := strings.TrimPrefix(o.Archive, "dir:")
	data, err := os.ReadFile(filepath.Join(dir, m.File))
	ok(data, err)
	data = bytes.ReplaceAll(data[:len(data)-sha256.Size], []byte("primary=17"), []byte("primary=13"))
	sum := sha256.Sum256(data) // a valid snapshot, but not the manifest's
	ok(nil, os.WriteFile(filepath.Join(dir, m.File), append(data, sum[:]...), 0o600))
	for _, line := range []string{
		"undelete db --endpoints " + o.Endpoint, "get db", "diff 2 2", "verify",
		"restore --file -", "restore --data-dir " + t.TempDir(),
	} {
		fresh := t.TempDir() // without the record of an earlier failure
		ok(nil, os.CopyFS(fresh, os.DirFS(dir)))
		var out, errs strings.Builder
		code := command.Main(backupcmd.Command(), strings.Fields(line+" --archive "+fresh), &out, &errs)
		if code != 1 || out.Len() > 0 || !strings.Contains(errs.String(), "is damaged") {
			t.Errorf("%s: exit code %d, %d bytes of output\n%s", line, code, out.Len(), &errs)
		}
	}
	_, _, err = backup.Export(t.Context(), o.Archive, "", backup.Point{}, filepath.Join(t.TempDir(), "db"))
	if !errors.As(err, new(*backup.DamagedError)) {
		t.Errorf("export: %v", err)
	}
	if r, err := cli.Get(t.Context(), "db"); err != nil || r.Count != 0 {
		t.Errorf("the cluster has %v, %v", r, err)
	}
}
