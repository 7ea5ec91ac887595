package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/objectstore"
	"theseus/test/harness/cluster"
)

// coldStore counts requests, and refuses to read anything from the year 2020.
type coldStore struct {
	objectstore.Store
	requests atomic.Int64
}

func (s *coldStore) List(ctx context.Context, prefix string) ([]objectstore.Object, error) {
	s.requests.Add(1)
	return s.Store.List(ctx, prefix)
}

func (s *coldStore) Read(ctx context.Context, name string) (io.ReadCloser, error) {
	s.requests.Add(1)
	if strings.HasPrefix(name, "prod-2020") {
		return nil, fs.ErrPermission
	}
	return s.Store.Read(ctx, name)
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestCommandsLeaveOldObjectsAlone(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	dir := t.TempDir()
	for n := range 300 {
		day := time.Date(2020, 1, n+1, 0, 0, 0, 0, time.UTC)
		name := filepath.Join(dir, day.Format("prod-20060102T150405Z")+"-0000")
		noError(t, os.Mkdir(name+".log", 0o700))
		noError(t, os.WriteFile(name+".log/0000000001", nil, 0o600))
		noError(t, os.WriteFile(name+".json", nil, 0o600))
	}
	disk, err := objectstore.Open("dir:" + dir)
	noError(t, err)
	s := &coldStore{Store: disk}
	url := "cold:" + dir
	backup.Store(url, s)
	cheap := func(command string, err error) {
		t.Helper()
		if n := s.requests.Swap(0); err != nil || n > 100 {
			t.Fatalf("%s: %d requests, %v", command, n, err)
		}
	}
	o := backup.Options{Archive: url, Cluster: "prod", Source: c.Client(), Endpoint: c.Endpoints()[0]}
	m, err := backup.Take(ctx, o)
	cheap("take", err)
	told, stop := start(t, url, c)
	hear(t, told, "full backup prod")
	cheap("run", nil)
	last := change(t, c.Client(), 3)
	reaches(t, url, last)
	_ = stop()
	s.requests.Store(0)

	at, err := backup.Rewind(ctx, backup.RewindOptions{Archive: url, File: filepath.Join(t.TempDir(), "db")})
	cheap("restore", err)
	end, err := backup.End(ctx, url, "prod")
	_, unread := backup.ReadEnds(ctx, url, m.ClusterID)
	cheap("recover", errors.Join(err, unread, end.Damage))
	_, err = backup.Latest(ctx, url, "")
	cheap("top", err)
	if at.Revision != last || end.Revision != last {
		t.Errorf("restored revision %d, and the archive ends at %d; want %d", at.Revision, end.Revision, last)
	}
}

func TestADamagedNewestBackupIsPassedOver(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	dir := t.TempDir()
	url := "dir:" + dir
	told, stop := start(t, url, c)
	hear(t, told, "full backup prod")
	reaches(t, url, change(t, c.Client(), 3))
	_ = stop()
	good, err := backup.End(t.Context(), url, "")
	noError(t, err)
	takeDamaged := func(log string) manifest.Manifest {
		o := backup.Options{Archive: url, Cluster: "prod", Source: c.Client(), Endpoint: c.Endpoints()[0], Log: log}
		m, err := backup.Take(t.Context(), o)
		noError(t, err)
		noError(t, os.Truncate(filepath.Join(dir, m.File), 8192))
		return m
	}
	bad := takeDamaged(good.Backup.Log)

	found, err := backup.Locate(t.Context(), url, "", backup.Point{})
	if err != nil || found.Backup.ID != good.Backup.ID || found.Revision != bad.Revision || len(found.Warnings) != 1 {
		t.Errorf("a plan gets %+v, %v", found, err)
	}
	flag := " --archive " + dir
	restore := "restore" + flag + " --file " + t.TempDir() + "/"
	expect(t, "get z"+flag, 0, "is damaged; using the older backup "+good.Backup.ID)
	expect(t, restore+"1", 0, "is damaged; using the older backup")
	expect(t, restore+"2", 0, "failed verification; using the older backup")
	expect(t, restore+"3 --id "+bad.ID, 1, "damaged")
	expect(t, "list"+flag, 0, "DAMAGED SNAPSHOT")

	later := change(t, c.Client(), 1)
	takeDamaged("")
	expect(t, restore+fmt.Sprint("4 --revision ", later), 1, fmt.Sprint("which you get with --revision ", bad.Revision))
}

func TestABackupTakenBesideTheLog(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	dir := t.TempDir()
	url := "dir:" + dir
	told, stop := start(t, url, c)
	hear(t, told, "full backup prod")
	reaches(t, url, change(t, c.Client(), 5))
	first, err := backup.End(t.Context(), url, "")
	noError(t, err)
	o := backup.Options{Archive: url, Cluster: "prod", Source: c.Client(), Endpoint: c.Endpoints()[0]}
	single, err := backup.Take(t.Context(), o)
	noError(t, err)
	last := change(t, c.Client(), 1)
	reaches(t, url, last)
	_ = stop()
	flag := " --archive " + dir
	expect(t, "verify --all"+flag, 0, "the same hash as "+single.ID)

	want := hashAt(t, url, last)
	noError(t, os.Truncate(filepath.Join(dir, first.Backup.File), 8192))
	restore := "restore" + flag + " --file " + t.TempDir() + "/"
	expect(t, restore+"1", 0, "is damaged; using the later backup "+single.ID)
	if got := hashAt(t, url, last); got != want {
		t.Errorf("the later backup leads to hash %d, want %d", got, want)
	}
	expect(t, "verify --all"+flag, 1, "1 backup failed")

	// Two backups of one revision with different hashes are not of the same history.
	first.Backup.Revision = single.Revision
	file, err := first.Backup.Encode()
	noError(t, err)
	noError(t, os.WriteFile(filepath.Join(dir, first.Backup.ID+".json"), file, 0o600))
	noError(t, os.RemoveAll(filepath.Join(dir, "index")))
	expect(t, restore+"2", 1, fmt.Sprint(" --revision ", single.Revision))
}
