package backup_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

func TestARestoreRaisesTheRevisionAndKeepsThePin(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	ctx, ok := t.Context(), okay(t)
	old := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")})
	ok(clientv3.RetryLeaseClient(old.Client()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: version.HoldLease, TTL: 6000}))
	last := change(t, old.Client(), 2)
	dir := t.TempDir()
	take := "take --cluster c --archive " + dir + " --endpoints " + old.Endpoints()[0]
	expect(t, take, 0, "")

	// The archive grows between the two members.
	c := cluster.Prepare(t, cluster.Options{Size: 2, Binary: cluster.Theseus(t)})
	restore := fmt.Sprint("restore --archive ", dir, " --revision ", last)
	for _, m := range c.Members {
		one := restore + " --initial-cluster " + c.InitialCluster() + " --name " + m.Name + " --data-dir " + m.Dir
		expect(t, one, 3, "restore every member with --bump-revision")
		expect(t, fmt.Sprint(one, " --mark-compacted --bump-revision ", backup.KubernetesBump), 0, "version pin is kept")
		change(t, old.Client(), 1)
		expect(t, take, 0, "")
	}
	for _, m := range c.Members {
		m.Start()
	}
	c.WaitHealthy()
	for _, m := range c.Members {
		cli := m.Client()
		status, err := cli.Status(ctx, m.ClientURL())
		if ok(status, err); status.Header.Revision != last+backup.KubernetesBump {
			t.Errorf("%s is at revision %d after a restore of %d", m.Name, status.Header.Revision, last)
		}
		if r := <-cli.Watch(ctx, "k", clientv3.WithRev(last+1)); !errors.Is(r.Err(), rpctypes.ErrCompacted) {
			t.Errorf("a watcher that resumes gets %v", r.Err())
		}
		if pin, err := cli.TimeToLive(ctx, version.HoldLease); err != nil || pin.GrantedTTL != 6000 {
			t.Errorf("the pin: %v, %v", pin, err)
		}
	}

	var seen int64
	for range 2 {
		time.Sleep(time.Second / 5) // the clock is the input
		at, err := backup.Rewind(ctx, backup.RewindOptions{Archive: "dir:" + dir, File: filepath.Join(t.TempDir(), "db"), ToClock: true})
		if noError(t, err); at.StartRevision < seen+50_000 {
			t.Errorf("a restore starts at revision %d, and the one before it at %d", at.StartRevision, seen)
		}
		seen = at.StartRevision
	}
	for flag, revision := range map[string]int64{"--keep-revisions": last, "--history cluster": last} {
		file := filepath.Join(t.TempDir(), "db")
		expect(t, restore+" -o json --file "+file+" "+flag, 0, `"outcome": "complete"`)
		expect(t, "diff now now --snapshot "+file, 0, fmt.Sprintf("revision %d,", revision))
	}
}

func TestARestoreOfAnIncompleteBackup(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Theseus(t)})
	change(t, c.Client(), 1)
	o := options(t, c)
	whole, err := backup.Take(t.Context(), o)
	noError(t, err)
	for flag, spoil := range map[string]func(*manifest.Manifest){
		"--allow-stale": func(m *manifest.Manifest) { m.Stale = true },
		"--no-v2":       func(m *manifest.Manifest) { m.V2Err = "the login may not read them" },
	} {
		m, dir := whole, o.Archive[len("dir:"):]
		spoil(&m)
		data, err := m.Encode()
		noError(t, errors.Join(err, os.WriteFile(filepath.Join(dir, m.ID+".json"), data, 0o600), os.RemoveAll(dir+"/index")))
		out := t.TempDir()
		restore := "restore --archive " + dir + " --data-dir " + out
		expect(t, restore+"/1", 3, flag)
		expect(t, restore+"/2 -o json --id "+m.ID, 3, `"outcome": "incomplete"`)
		expect(t, restore+"/3 "+flag, 0, "")
		noError(t, os.Rename(out+"/1/member", out+"/written"))
	}
}

func TestAnOlderStateIsRefused(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Theseus(t)})
	dir := t.TempDir()
	url := "dir:" + dir
	told, stop := start(t, url, c)
	hear(t, told, "full backup prod")
	time.Sleep(time.Second) // no time in the second of the first full backup can be restored
	before := change(t, c.Client(), 1)
	reaches(t, url, before)
	_ = stop()
	change(t, c.Client(), 1)
	outage := time.Now().Format(time.RFC3339Nano)
	told, stop = start(t, url, c)
	hear(t, told, "following")
	reaches(t, url, change(t, c.Client(), 1))
	_ = stop()

	file := filepath.Join(t.TempDir(), "db")
	from, instead := " --archive "+dir, fmt.Sprint("--revision ", before)
	expect(t, "restore --file "+file+from+" --at "+outage, 3, instead)
	expect(t, "undelete --all --endpoints "+c.Endpoints()[0]+from+" --at "+outage, 3, instead)
	expect(t, "diff -o json "+outage+from, 3, `"outcome": "incomplete"`)
	expect(t, "log -o json"+from, 0, `{"outcome":"complete"}`)

	segments, err := filepath.Glob(dir + "/*.log/0*")
	noError(t, errors.Join(err, os.WriteFile(segments[len(segments)-1], []byte("damaged"), 0o600)))
	expect(t, "restore -o json --file "+file+from, 3, `"outcome":"refused"`)
	found, err := backup.Locate(t.Context(), url, "", backup.Point{})
	if err != nil || found.Older == nil {
		t.Fatalf("a plan gets %+v, %v", found, err)
	}
	expect(t, fmt.Sprint("restore --file ", file, from, " --revision ", found.Older.Instead.Revision), 0, "snapshot: ")
}
