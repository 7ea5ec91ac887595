package backup_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/prometheus/client_golang/prometheus"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/retention"
	"theseus/internal/ops/objectstore"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// TestCare has Run take many full backups, remove those that nothing needs, and prove what is
// left, while every revision can still be brought back; and each metric that the alerts ask
// for is there.
func TestCare(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")})
	url, metrics := "dir:"+t.TempDir(), prometheus.NewRegistry()
	keep, err := retention.Parse("changes=1h")
	if err != nil {
		t.Fatal(err)
	}
	first := change(t, c.Client(), 10)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	var fulls atomic.Int32
	go func() {
		ended <- backup.Run(ctx, backup.RunOptions{Archive: url, Cluster: "prod", Endpoints: c.Endpoints(), Connect: connect, FullEvery: 300 * time.Millisecond, Lag: 50 * time.Millisecond,
			Care: backup.Care{Keep: keep, VerifyEvery: 200 * time.Millisecond, PackEvery: 50 * time.Millisecond, Metrics: metrics}, Tell: func(line string) {
				t.Log(line)
				switch {
				case strings.HasPrefix(line, "old backups removed: "):
					fulls.Add(1)
				case strings.HasPrefix(line, "VERIFICATION FAILED"): // as if there had to be something before the first backup
					t.Error(line)
				}
			}})
	}()
	defer func() {
		stop()
		<-ended
	}()
	reaches(t, url, first)
	last := change(t, c.Client(), 10)
	if err := cluster.Eventually(t, func(context.Context) error {
		if n, proven := fulls.Load(), value(t, metrics, "theseus_backup_proof_timestamp_seconds"); n < 5 || proven == 0 {
			return fmt.Errorf("%d full backups, proven at %v", n, proven)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	reaches(t, url, last)
	if err := cluster.Eventually(t, func(ctx context.Context) error {
		all, err := backup.List(ctx, url)
		if err == nil && (len(all) < 2 || len(all) > 4) { // the first, the newest, and one that is taken just now
			return fmt.Errorf("%d full backups are left", len(all))
		}
		return err
	}); err != nil {
		t.Error(err)
	}
	hashAt(t, url, first+3)
	if got := value(t, metrics, "theseus_backup_proof_failed"); got != 0 {
		t.Errorf("a proof failed")
	}
	if behind := float64(time.Now().Unix()) - value(t, metrics, "theseus_backup_changes_timestamp_seconds"); behind > 120 {
		t.Errorf("the changes are %v s behind", behind)
	}
	alerts, err := os.ReadFile("../../../packaging/prometheus/backup.rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`theseus_[a-z_]+`).FindAllString(string(alerts), -1) {
		value(t, metrics, name)
	}
}

// TestPruneFollowsVerification holds a verification until a full backup has been taken, and then allows no
// further backup.
func TestPruneFollowsVerification(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")})
	keep, err := retention.Parse("changes=1h")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	held, release := context.WithCancel(ctx)
	defer release()
	var verifying, pruned atomic.Bool
	var fulls atomic.Int32
	o := backup.RunOptions{
		Archive: "dir:" + t.TempDir(), Cluster: "prod", Endpoints: c.Endpoints(), Connect: connect,
		FullEvery: 100 * time.Millisecond, Care: backup.Care{Keep: keep, VerifyEvery: 50 * time.Millisecond},
	}
	o.Tell = func(line string) {
		switch {
		case strings.HasPrefix(line, "verified again"):
			verifying.Store(true)
			<-held.Done()
		case strings.HasPrefix(line, "full backup ") && verifying.Load() && fulls.Add(1) == 2:
			release()
			<-ctx.Done()
		case strings.HasPrefix(line, "old backups removed: "):
			pruned.Store(verifying.Load())
		}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := backup.Run(ctx, o); ctx.Err() == nil {
			t.Errorf("the run ended by itself: %v", err)
		}
	}()
	defer func() { stop(); <-ended }()
	if err := cluster.Eventually(t, func(context.Context) error {
		if !pruned.Load() {
			return errors.New("nothing was pruned after the verification")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// value is that of a metric without labels of its own.
func value(t *testing.T, r *prometheus.Registry, name string) float64 {
	t.Helper()
	all, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all {
		if f.GetName() == name {
			return f.GetMetric()[0].GetGauge().GetValue() + f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	t.Fatalf("there is no metric %s", name)
	return 0
}

// held is an archive that has locked some objects, and loses its connection after some
// removals.
type held struct {
	objectstore.Store
	locked string
	left   atomic.Int32
}

func (h *held) Remove(ctx context.Context, name string) error {
	switch {
	case strings.Contains(name, h.locked):
		return &objectstore.LockedError{Name: name, Until: time.Now().Add(time.Hour)}
	case h.left.Add(-1) < 0:
		return errors.New("the archive is away")
	}
	return h.Store.Remove(ctx, name)
}

// TestPrune removes in steps that fail, and leaves what is locked.
func TestPrune(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")})
	dir, ctx := "dir:"+t.TempDir(), t.Context()
	var ids []string
	for range 4 {
		change(t, c.Client(), 1)
		m, err := backup.Take(ctx, backup.Options{Archive: dir, Cluster: "prod", Source: c.Client(), Endpoint: c.Endpoints()[0]})
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, m.ID)
	}
	disk, err := objectstore.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	s := &held{Store: disk, locked: ids[1]}
	backup.Store("held:"+dir, s)
	keep := retention.Keep{Changes: time.Hour}
	files := func() (n int) {
		all, err := disk.List(ctx, "")
		if err != nil {
			t.Fatal(err)
		}
		return len(all)
	}
	if all, err := backup.Prune(ctx, "held:"+dir, "", keep, true); err != nil || len(all) != 4 || !all[0].Gone() || all[3].Gone() || files() != 8 {
		t.Errorf("--dry-run: %+v, %v; %d files are left", all, err, files())
	}
	s.left.Store(1)
	if _, err := backup.Prune(ctx, "held:"+dir, "prod", keep, false); err == nil || files() != 7 {
		t.Errorf("broken off: %v; %d files are left", err, files())
	}
	s.left.Store(100)
	all, err := backup.Prune(ctx, "held:"+dir, "prod", keep, false)
	if err != nil || len(all) != 4 || !all[0].Gone() || all[1].Locked == "" || !all[2].Gone() || all[3].Gone() || files() != 4 {
		t.Errorf("%+v, %v; %d files are left", all, err, files())
	}
	for _, m := range []string{ids[1], ids[3]} {
		if _, err := backup.Verify(ctx, dir, m); err != nil {
			t.Error(err)
		}
	}
	bad := 0
	if n, err := backup.VerifyEach(ctx, dir, "", func(_ *manifest.Manifest, _ backup.Led, err error) {
		if err != nil {
			bad++
		}
	}); err != nil || n != 0 || bad != 0 {
		t.Errorf("%d are bad, %v", n, err)
	}
	if err := os.Truncate(strings.TrimPrefix(dir, "dir:")+"/"+ids[1]+".db", 1000); err != nil {
		t.Fatal(err)
	}
	if n, err := backup.VerifyEach(ctx, dir, "", func(*manifest.Manifest, backup.Led, error) {}); err != nil || n != 1 {
		t.Errorf("%d are bad, %v", n, err)
	}
	if err := os.WriteFile(strings.TrimPrefix(dir, "dir:")+"/"+ids[1]+".json", []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := backup.Prune(ctx, dir, "prod", keep, false); err == nil {
		t.Error("pruned beside a backup that cannot be read")
	}
}

// TestS3 has Run fill a bucket, encrypted, and brings a revision back from there.
func TestS3(t *testing.T) {
	endpoint, _ := cluster.S3(t, minio.MakeBucketOptions{})
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	key := t.TempDir() + "/key"
	if err := os.WriteFile(key, []byte(id.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	url := objectstore.Sealed("s3://etcd/prod?endpoint="+endpoint, nil, key)
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")})
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- backup.Run(ctx, backup.RunOptions{Archive: url, Cluster: "prod", Endpoints: c.Endpoints(), Connect: connect, Lag: 50 * time.Millisecond, Tell: func(line string) { t.Log(line) }})
	}()
	defer func() {
		stop()
		<-ended
	}()
	if err := cluster.Eventually(t, func(ctx context.Context) error {
		all, err := backup.List(ctx, url)
		if err == nil && len(all) == 0 {
			err = errors.New("no full backup found")
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	last := change(t, c.Client(), 20)
	reaches(t, url, last)
	live, err := c.Client().HashKV(ctx, c.Endpoints()[0], last-5)
	if err != nil {
		t.Fatal(err)
	}
	if got := hashAt(t, url, last-5); got != live.Hash {
		t.Errorf("brought back from the bucket, revision %d has the hash %d, and the member %d", last-5, got, live.Hash)
	}
	if bad, err := backup.VerifyEach(ctx, url, "", func(*manifest.Manifest, backup.Led, error) {}); bad > 0 || err != nil {
		t.Errorf("%d are bad, %v", bad, err)
	}
}
