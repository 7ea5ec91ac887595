package backup_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/objectstore"
	"theseus/internal/statemachine/mvcc"
	"theseus/internal/storage/backend"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/archivetest"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// change makes n transactions, and a few revisions of other kinds, and returns the last.
func change(t *testing.T, cli *clientv3.Client, n int) int64 {
	t.Helper()
	ctx := t.Context()
	lease, err := cli.Grant(ctx, 600)
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		ops := []clientv3.Op{clientv3.OpPut("z", fmt.Sprint(i)), clientv3.OpPut(fmt.Sprintf("k%d", i%9), strings.Repeat("v", i), clientv3.WithLease(lease.ID))}
		if i%5 == 4 { // in the middle of a transaction
			ops = append(ops, clientv3.OpDelete("p/", clientv3.WithPrefix()), clientv3.OpPut("a", "1"))
		} else {
			ops = append(ops, clientv3.OpPut(fmt.Sprintf("p/%d", i%5), "x"))
		}
		if _, err := cli.Txn(ctx).Then(ops...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	brief, err := cli.Grant(ctx, 600)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"l/2", "l/1", "l/3"} {
		if _, err := cli.Put(ctx, key, "x", clientv3.WithLease(brief.ID)); err != nil {
			t.Fatal(err)
		}
	}
	r, err := cli.Revoke(ctx, brief.ID) // deletes three keys at once
	if err != nil {
		t.Fatal(err)
	}
	return r.Header.Revision
}

// connect makes a client of one member.
func connect(endpoint string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
}

// reaches waits until a backup and the changes after it lead to a revision.
func reaches(t *testing.T, archive string, revision int64) {
	t.Helper()
	if err := cluster.Eventually(t, func(ctx context.Context) error {
		_, at, err := archivetest.Get(ctx, archive, "", []byte("z"), backup.Point{Revision: revision})
		if err == nil && at.Revision != revision {
			err = fmt.Errorf("it ends at %d", at.Revision)
		}
		return err
	}); err != nil {
		t.Fatalf("revision %d is not in the archive: %v", revision, err)
	}
}

// hashAt restores a revision as a snapshot, and hashes it.
func hashAt(t *testing.T, archive string, revision int64) uint32 {
	t.Helper()
	file := filepath.Join(t.TempDir(), "snapshot.db")
	if _, err := backup.Rewind(t.Context(), backup.RewindOptions{Archive: archive, To: backup.Point{Revision: revision}, File: file}); err != nil {
		t.Fatal(err)
	}
	b, err := backend.Open(backend.Options{Path: file, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = b.Close() }()
	s, err := mvcc.Open(b, mvcc.Options{})
	if err != nil {
		t.Fatal(err)
	}
	h, err := s.HashKV(0)
	if err != nil || h.HashRevision != revision {
		t.Fatalf("restored, revision %d is %+v %v", revision, h, err)
	}
	return h.Hash
}

// TestRunKilled backs up etcd and Theseus by a process that is killed twice while keys are
// written. Whatever revision is brought back has the hash that the live member tells for it.
func TestRunKilled(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	ours := cluster.Theseus(t)
	for _, b := range []cluster.Binary{cluster.Etcd(t, "3.5"), ours} {
		t.Run(b.Name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Size: 1, Binary: b})
			cli := c.Client()
			first := change(t, cli, 20)
			dir := filepath.Join(t.TempDir(), "archive")
			var last int64
			for i := range 3 {
				run := exec.Command(ours.Path, "backup", "run", "--archive", dir, "--endpoints", c.Endpoints()[0], "--backup-lag", "50ms")
				out, err := run.StdoutPipe()
				if err != nil {
					t.Fatal(err)
				}
				if err := run.Start(); err != nil {
					t.Fatal(err)
				}
				said := "following"
				if i == 0 {
					said = "full backup" // before which nothing can be restored
				}
				for lines := bufio.NewScanner(out); lines.Scan() && !strings.Contains(lines.Text(), said); {
				}
				last = change(t, cli, 60)
				reaches(t, "dir:"+dir, last-30)
				_ = run.Process.Signal(syscall.SIGKILL)
				_ = run.Wait()
				change(t, cli, 10) // nobody looks
			}
			reaches(t, "dir:"+dir, last-30)
			for _, revision := range []int64{first + 7, first + 63, last - 31, last - 30} {
				live, err := c.Members[0].HashKV(t.Context(), revision)
				if err != nil {
					t.Fatal(err)
				}
				if h := hashAt(t, "dir:"+dir, revision); h != live.Hash {
					t.Errorf("revision %d has the hash %d, live it is %d", revision, h, live.Hash)
				}
			}
			startsAt(t, "dir:"+dir, first+63, b, c)
			leads(t, dir, c)
		})
	}
}

// leads takes one more full backup, to which the changes after the one before lead.
func leads(t *testing.T, dir string, c *cluster.Cluster) {
	t.Helper()
	if _, err := c.Client().Compact(t.Context(), 50); err != nil { // of which the older one knows nothing
		t.Fatal(err)
	}
	var out, errs bytes.Buffer
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	full, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- backup.Run(ctx, backup.RunOptions{Archive: "dir:" + dir, Cluster: "etcd", Endpoints: c.Endpoints(), Connect: connect, FullEvery: time.Millisecond, Tell: func(s string) {
			if strings.HasPrefix(s, "full backup") {
				close(full)
				<-ctx.Done() // it is to be the only one
			}
		}})
	}()
	select {
	case <-full:
	case err := <-ended:
		t.Fatalf("it ends before there is a backup: %v", err)
	}
	all, err := backup.List(t.Context(), "dir:"+dir)
	if err != nil || len(all) != 2 {
		t.Fatalf("%d full backups, %v", len(all), err)
	}
	if err := cluster.Eventually(t, func(context.Context) error { // the changes up to it may still be on their way
		out.Reset()
		errs.Reset()
		if code := command.Main(backupcmd.Command(), []string{"verify", "--archive", dir, "--id", all[0].ID}, &out, &errs); code != 0 || !strings.Contains(out.String(), "the same hash as "+all[1].ID) {
			return fmt.Errorf("exit code %d\n%s%s", code, out.String(), errs.String())
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
	cancel()
	<-ended
}

// startsAt restores a revision for a member, as for Kubernetes, and starts it.
func startsAt(t *testing.T, archive string, revision int64, b cluster.Binary, live *cluster.Cluster) {
	t.Helper()
	c := cluster.Prepare(t, cluster.Options{Size: 1, Binary: b})
	one := c.Members[0]
	const bump = 1_000_000
	_, err := backup.Rewind(t.Context(), backup.RewindOptions{Archive: archive, To: backup.Point{Revision: revision}, Members: []offline.RestoreOptions{
		{DataDir: one.Dir, Name: one.Name, Cluster: c.InitialCluster(), PeerURLs: one.PeerURL(), Bump: bump}}})
	if err != nil {
		t.Fatal(err)
	}
	one.Start()
	c.WaitHealthy()
	want, err := live.Client().Get(t.Context(), "", clientv3.WithFromKey(), clientv3.WithRev(revision))
	if err != nil {
		t.Fatal(err)
	}
	got, err := c.Client().Get(t.Context(), "", clientv3.WithFromKey())
	if err != nil || fmt.Sprint(got.Kvs) != fmt.Sprint(want.Kvs) || got.Header.Revision != revision+bump {
		t.Errorf("restored at %d: %v %v\nwant %v", revision, got, err, want.Kvs)
	}
	if w := <-c.Client().Watch(t.Context(), "a", clientv3.WithRev(revision)); w.CompactRevision == 0 {
		t.Errorf("a watch from before the restore goes on: %+v", w)
	}
	leases, err := c.Client().Leases(t.Context())
	if err != nil || len(leases.Leases) == 0 {
		t.Errorf("leases are %v %v", leases, err)
	}
}

// start runs a backup in this process. What it tells is passed on until stop.
func start(t *testing.T, archive string, c *cluster.Cluster) (told chan string, stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	told = make(chan string, 1000)
	ended := make(chan error, 1)
	go func() {
		ended <- backup.Run(ctx, backup.RunOptions{Archive: archive, Cluster: "prod", Endpoints: c.Endpoints(), Connect: connect, Lag: 50 * time.Millisecond, Tell: func(s string) {
			t.Log(s)
			told <- s
		}})
	}()
	stop = sync.OnceValue(func() error { cancel(); return <-ended })
	t.Cleanup(func() { _ = stop() })
	return told, stop
}

func hear(t *testing.T, told chan string, part string) {
	t.Helper()
	late := time.After(time.Minute)
	for {
		select {
		case s := <-told:
			if strings.Contains(s, part) {
				return
			}
		case <-late:
			t.Fatalf("nobody said %q", part)
		}
	}
}

// TestRunGap has a compaction overtake a backup that does not run: the gap is named, in it
// nothing can be asked for, and behind it everything.
func TestRunGap(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")})
	cli := c.Client()
	dir := "dir:" + t.TempDir()
	change(t, cli, 5)
	told, stop := start(t, dir, c)
	hear(t, told, "full backup prod")
	last := change(t, cli, 5)
	reaches(t, dir, last)
	if err := stop(); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	lost := change(t, cli, 5)
	if _, err := cli.Compact(t.Context(), lost); err != nil {
		t.Fatal(err)
	}
	told, _ = start(t, dir, c)
	hear(t, told, "GAP: changes are missing after revision")
	hear(t, told, "full backup prod")
	newest := change(t, cli, 5)
	reaches(t, dir, newest)
	reaches(t, dir, last)
	if _, _, err := archivetest.Get(t.Context(), dir, "", []byte("z"), backup.Point{Revision: lost - 1}); err == nil || !strings.Contains(err.Error(), "the archive does not cover revision") {
		t.Errorf("in the gap: %v", err)
	}
	gap := ""
	changes := 0
	if err := backup.History(t.Context(), dir, "", []byte("z"), backup.Point{}, backup.Point{}, func(e *replay.Entry, g string) error {
		if gap += g; e != nil {
			changes++
		}
		return nil
	}); err != nil || changes != 10 || !strings.Contains(gap, "was compacted to revision") {
		t.Errorf("%d changes, gap %q, %v", changes, gap, err)
	}
}

// TestRunFullArchive fills an archive that is no directory: the backup says so and waits,
// and nothing is missing when there is room again.
func TestRunFullArchive(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	var full atomic.Bool
	s, err := objectstore.Dir(vfstest.NewFault(vfs.OS, func(op vfstest.Op, _ string) error {
		if op == vfstest.OpWrite && full.Load() {
			return syscall.ENOSPC
		}
		return nil
	}), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const url = "test:full"
	backup.Store(url, s)
	told, _ := start(t, url, c)
	hear(t, told, "full backup prod")
	full.Store(true)
	change(t, c.Client(), 5)
	hear(t, told, "free some space in the archive")
	last := change(t, c.Client(), 50)
	full.Store(false)
	reaches(t, url, last)
	live, err := c.Members[0].HashKV(t.Context(), last)
	if err != nil {
		t.Fatal(err)
	}
	if h := hashAt(t, url, last); h != live.Hash {
		t.Errorf("the hash is %d, live %d", h, live.Hash)
	}
	all, err := backup.List(t.Context(), url)
	if err != nil || len(all) != 1 {
		t.Fatal(all, err)
	}
	if _, err := backup.Verify(t.Context(), url, all[0].ID); err != nil {
		t.Error(err)
	}
}

// TestRunDamaged changes a byte in the last segment, which is written anew from the members,
// and then in one that lies between: what it does not belong to is there all the same.
func TestRunDamaged(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	dir := t.TempDir()
	told, stop := start(t, "dir:"+dir, c)
	hear(t, told, "full backup prod")
	var ends []int64
	for range 4 {
		ends = append(ends, change(t, c.Client(), 5))
		reaches(t, "dir:"+dir, ends[len(ends)-1])
	}
	_ = stop()
	// holding finds the segment with a revision, or, for 0, the newest.
	holding := func(revision int64) (file string) {
		all, err := filepath.Glob(dir + "/*.log/*")
		if err != nil {
			t.Fatal(err)
		}
		var until time.Time
		for _, name := range all {
			data, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			s, err := archivetest.Segment(data)
			if err == nil && (revision == 0 || s.First <= revision && revision <= s.Last) && s.Until.After(until) {
				file, until = name, s.Until
			}
		}
		return file
	}
	spoil := func(file string) {
		t.Helper()
		data, err := os.ReadFile(file)
		if err == nil {
			data[len(data)/2] ^= 1
			err = os.WriteFile(file, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for changes, last := holding(ends[3]), ""; last != changes; { // behind them one says that nothing happened
		last = holding(0)
		spoil(last)
	}
	told, stop = start(t, "dir:"+dir, c)
	hear(t, told, "is damaged")
	for _, revision := range append(ends, change(t, c.Client(), 5)) {
		reaches(t, "dir:"+dir, revision)
	}
	_ = stop()
	spoil(holding(ends[1]))
	reaches(t, "dir:"+dir, ends[0])
	_, _, err := archivetest.Get(t.Context(), "dir:"+dir, "", []byte("z"), backup.Point{Revision: ends[2]})
	if err == nil || !strings.Contains(err.Error(), "is damaged") || !strings.Contains(err.Error(), "the archive is complete up to") {
		t.Errorf("beyond a damaged segment: %v", err)
	}
}

// TestUndelete puts a deleted prefix back by the command, but for a key that is in use again.
func TestUndelete(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	dir := "dir:" + t.TempDir()
	told, _ := start(t, dir, c)
	hear(t, told, "full backup prod")
	cli, ctx := c.Client(), t.Context()
	var last int64
	for i := range 250 { // more than one transaction holds
		r, err := cli.Put(ctx, fmt.Sprintf("q/%03d", i), strings.Repeat("v", 10*i))
		if err != nil {
			t.Fatal(err)
		}
		last = r.Header.Revision
	}
	if _, err := cli.Delete(ctx, "q/", clientv3.WithPrefix()); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"q/007", "q/new", "z"} {
		if _, err := cli.Put(ctx, key, "new"); err != nil {
			t.Fatal(err)
		}
	}
	reaches(t, dir, last+4)
	for _, k := range []struct{ args, want string }{
		{"diff %d now --prefix q/", "-q/001 \"vvvvvvvvvv\"\n"},
		{"log --since %d", "delete  q/249"},
		{"get q/007 --revision %d", strings.Repeat("v", 70) + "\n"},
		{"undelete --revision %d --prefix q/", "restored 249 keys"},
		{"undelete --revision %d --prefix q/ --overwrite", "restored 1 key as"},
		{"undelete --revision %d --prefix q/", "restored 0 keys as of revision 251; 250 already had that value"},
	} {
		var out, errs bytes.Buffer
		args := strings.Fields(fmt.Sprintf(k.args, last) + " --archive " + dir)
		if args[0] == "undelete" {
			args = append(args, "--endpoints", c.Endpoints()[0])
		}
		if code := command.Main(backupcmd.Command(), args, &out, &errs); code != 0 || !strings.Contains(out.String(), k.want) {
			t.Errorf("%q: exit code %d, no %q in\n%.2000s%s", args, code, k.want, out.String(), errs.String())
		}
	}
	o := options(t, c)
	o.Archive, o.Cluster = dir, "other"
	if _, err := backup.Take(ctx, o); err != nil {
		t.Fatal(err)
	}
	if _, _, err := archivetest.Get(ctx, dir, "", []byte("z"), backup.Point{}); err == nil || !strings.Contains(err.Error(), "--cluster: other, prod") {
		t.Errorf("one of two clusters was taken: %v", err)
	}
	was, err := cli.Get(ctx, "q/", clientv3.WithPrefix(), clientv3.WithRev(last))
	if err != nil {
		t.Fatal(err)
	}
	now, err := cli.Get(ctx, "q/", clientv3.WithPrefix())
	if err != nil || len(now.Kvs) != 251 || string(now.Kvs[250].Value) != "new" {
		t.Fatalf("%d keys %v", len(now.Kvs), err)
	}
	for i, kv := range was.Kvs {
		if !bytes.Equal(kv.Value, now.Kvs[i].Value) {
			t.Errorf("%s is not what it was", kv.Key)
		}
	}
}

// TestParsePoint reads what people write for a time.
func TestParsePoint(t *testing.T) {
	t.Parallel()
	zone := time.FixedZone("", 2*3600)
	now := time.Date(2026, 12, 19, 9, 30, 0, 0, zone)
	for text, want := range map[string]backup.Point{
		"now": {}, "1234": {Revision: 1234},
		"03:12":                {Time: time.Date(2026, 12, 19, 3, 12, 0, 0, zone)},
		"23:12:05":             {Time: time.Date(2026, 12, 18, 23, 12, 5, 0, zone)},
		"2026-12-01 03:12":     {Time: time.Date(2026, 12, 1, 3, 12, 0, 0, zone)},
		"2026-12-01T03:12:00Z": {Time: time.Date(2026, 12, 1, 5, 12, 0, 0, zone)},
		"10m":                  {Time: time.Date(2026, 12, 19, 9, 20, 0, 0, zone)},
	} {
		if got, _, err := backup.PointArgument("at", text, now); err != nil || got.Revision != want.Revision || !got.Time.Equal(want.Time) {
			t.Errorf("%q is %v %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-5", "0", "yesterday", "25:00", "3:1:2:3"} {
		if got, _, err := backup.PointArgument("at", text, now); err == nil {
			t.Errorf("%q was taken for %v", text, got)
		}
	}
}
