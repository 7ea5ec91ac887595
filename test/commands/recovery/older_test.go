package recovery_test

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"theseus/internal/ops/backup"
	"theseus/test/commands/clusterops"
	"theseus/test/harness/tier"
)

func TestRestoreRefusesAnArchiveWithoutItsEnd(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 1, Inventory: withArchive})
	await := runBackup(t, c)
	await(backup.Point{Revision: put(t, c.Client(), "key", "1")})
	await(backup.Point{Revision: put(t, c.Client(), "key", "2")})
	c.Members[0].Wipe()
	segments, err := filepath.Glob(filepath.Join(c.Dir, "archive", "*.log", "0*"))
	check(t, err)
	for _, path := range segments {
		check(t, os.WriteFile(path, []byte("damaged"), 0o600))
	}
	end, err := backup.End(t.Context(), "dir:"+filepath.Join(c.Dir, "archive"), "test")
	check(t, err)
	revision := strconv.FormatInt(end.Revision, 10)
	c.Expect(3, "--revision "+revision, "restore", "--yes")
	c.Expect(0, "to revision "+revision, "restore", "--revision", revision, "--dry-run")
}
