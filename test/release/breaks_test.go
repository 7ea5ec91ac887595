package release

import (
	"path/filepath"
	"testing"
	"time"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup/records"
	"theseus/internal/ops/objectstore"
)

// checkBreakMarks reads the marks of a break whose backups on both sides have been pruned.
func checkBreakMarks(t *testing.T, dir string, release version.Version) {
	t.Helper()
	store, err := objectstore.Open("dir:" + filepath.Join(dir, "archive"))
	if err != nil {
		t.Fatal(err)
	}
	marks, err := records.ListBreaks(t.Context(), store, "c")
	if err != nil {
		t.Fatal(err)
	}
	type manifest struct{ Backup struct{ Taken time.Time } }
	last := decode[manifest](t, read(t, dir, "last.json")).Backup.Taken
	next := decode[manifest](t, read(t, dir, "next.json")).Backup.Taken
	marked := release.Less(version.V(0, 9, 0)) // later releases have this break in their manifests
	if marks.Breaks(0, last, next) != marked || !marks.Releases(0, last, next) || marks.Breaks(0, next, next.Add(time.Hour)) {
		t.Errorf("the marks %v do not show one break, between %s and %s, that was given up", marks, last, next)
	}
}
