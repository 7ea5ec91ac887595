package backup_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/objectstore"
	"theseus/test/harness/cluster"
)

// identityFile writes a new age key and returns its path.
func identityFile(t *testing.T) string {
	t.Helper()
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(id.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// wantEnd checks that End agrees with what Locate has found for the newest state.
func wantEnd(t *testing.T, url string, want backup.Located) {
	t.Helper()
	got, err := backup.End(t.Context(), url, "")
	if err != nil || got.Revision != want.Revision || got.Backup.ID != want.Backup.ID || *got.Auth != *want.Auth {
		t.Errorf("the end is %+v, %v; want %+v", got, err, want)
	}
}

// TestLocate asks an encrypted archive what recovery and status tools need to know.
func TestLocate(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	ctx, dir := t.Context(), t.TempDir()
	url, keyless := objectstore.URLOf(dir, nil, identityFile(t)), objectstore.URLOf(dir, nil, "")
	if _, err := backup.Latest(ctx, url, ""); !errors.Is(err, backup.ErrNoBackup) {
		t.Errorf("an empty archive: %v", err)
	}
	first := change(t, c.Client(), 3)
	told, stop := start(t, url, c)
	hear(t, told, "full backup prod")
	last := change(t, c.Client(), 3)
	reaches(t, url, last)
	_ = stop()

	at, err := backup.Locate(ctx, url, "", backup.Point{})
	if err != nil || at.Revision != last || at.Backup.Revision != first || at.Until.Before(at.Seen) {
		t.Fatalf("the newest point is %+v, %v; want revision %d", at, err, last)
	}
	wantEnd(t, url, at)
	if _, err := backup.Locate(ctx, keyless, "", backup.Point{}); !errors.Is(err, objectstore.ErrSealed) {
		t.Errorf("without the key: %v", err)
	}
	for after, want := range map[int64]string{
		last + 5: fmt.Sprintf("%d-%d 0 0 []", last+6, last+5),
		last:     fmt.Sprintf("%d-%d 0 0 []", last+1, last),
		last - 2: fmt.Sprintf("%d-%d 1 3 [l/3 l/1 l/2]", last-1, last),
		1:        fmt.Sprintf("%d-%d 12 3 [z k0 p/0 k1 p/1 k2 p/2 l/2 l/1 l/3]", first+1, last),
	} {
		s, err := backup.ChangesAfter(ctx, url, "", after)
		if got := fmt.Sprintf("%d-%d %d %d %s", s.From, s.Last, s.Puts, s.Deletes, s.Keys); got != want || err != nil {
			t.Errorf("after revision %d: %s, %v; want %s", after, got, err, want)
		}
	}
	file := filepath.Join(t.TempDir(), "snapshot.db")
	if got, v2, err := backup.Export(ctx, url, "", backup.Point{Revision: last - 1}, file); err != nil || got.Revision != last-1 || v2 != nil {
		t.Errorf("exported %v, %q, %v", got, v2, err)
	}
	if info, err := os.Stat(file); err != nil || info.Size() == 0 || info.Size()%512 != 0 {
		t.Errorf("the exported file is no database: %v, %v", info, err)
	}

	exact, err := backup.Latest(ctx, url, "")
	if err != nil || exact.Estimated || !exact.Changes.Equal(at.Until) || !exact.Full.Equal(at.Backup.Taken) || exact.ClusterID != at.Backup.ClusterID {
		t.Errorf("with the key: %+v, %v", exact, err)
	}
	rough, err := backup.Latest(ctx, keyless, "prod")
	if err != nil || !rough.Estimated || rough.Backup != exact.Backup || rough.Changes.Sub(exact.Changes).Abs() > time.Hour {
		t.Errorf("without the key: %+v, %v", rough, err)
	}
	if _, err := backup.Latest(ctx, keyless, "other"); !errors.Is(err, backup.ErrNoBackup) || !strings.Contains(err.Error(), "other") {
		t.Errorf("an unknown cluster: %v", err)
	}
}
