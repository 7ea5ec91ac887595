package backup_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/backup"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// TestLatestCountsOnlyGoodBackups damages two backups, one after the other.
func TestLatestCountsOnlyGoodBackups(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")})
	dir := t.TempDir()
	archive := " --archive " + dir + " --cluster prod"
	latest := func() backup.Freshness {
		f, _ := backup.Latest(t.Context(), "dir:"+dir, "prod") // a damaged manifest is an error too
		return f
	}
	take := func() string {
		fill(t, c.Client())
		expect(t, "take"+archive+" --endpoints "+c.Endpoints()[0], 0, "")
		return latest().Backup
	}
	older, newer := take(), take()
	for _, step := range []struct {
		truncate, good, unusable string
	}{
		{newer + ".db", older, ""},
		{older + ".db", newer, "is missing or truncated"},
		{newer + ".json", "", "is missing or truncated"},
		{older + ".json", "", ".json"},
	} {
		if err := os.Truncate(filepath.Join(dir, step.truncate), 10); err != nil {
			t.Fatal(err)
		}
		f := latest()
		if f.Backup != step.good || !strings.Contains(f.Unusable, step.unusable) || (f.Unusable == "") != (step.unusable == "") {
			t.Errorf("without %s: %+v", step.truncate, f)
		}
	}
}
