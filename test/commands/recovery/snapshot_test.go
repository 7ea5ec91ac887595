package recovery_test

import (
	"archive/zip"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"theseus/test/commands/clusterops"
	"theseus/test/harness/tier"
)

// saveSnapshot writes a member's snapshot to a file beside the inventory, zipped as k3s does.
func saveSnapshot(t *testing.T, c *clusterops.Cluster, name string) {
	t.Helper()
	stream, err := c.Client(c.Members[0]).Snapshot(t.Context())
	check(t, err)
	var zipped bytes.Buffer
	z := zip.NewWriter(&zipped)
	entry, err := z.Create("etcd-snapshot")
	check(t, err)
	_, err = io.Copy(entry, stream)
	check(t, errors.Join(err, stream.Close(), z.Close()))
	check(t, os.WriteFile(filepath.Join(c.Dir, name), zipped.Bytes(), 0o600))
}

func TestRestoreSnapshot(t *testing.T) {
	t.Parallel()
	tier.Need(t, tier.Long)
	for _, s := range []setup{{killed: true}, {etcd: "3.2"}, {etcd: "3.3"}, {etcd: "3.4"}, {etcd: "3.5", secure: true}, {etcd: "3.7"}} {
		t.Run(s.String(), func(t *testing.T) {
			c := s.start(t, clusterops.Options{})
			client := c.Client()
			put(t, client, "key", "good")
			c.Healthy(all...)
			saveSnapshot(t, c, "nightly.zip")
			seen := put(t, client, "key", "bad")

			s.run(c, "restore", "--snapshot", "nightly.zip")
			c.Healthy(all...)
			want(t, client, "key", "good")
			wantBump(t, client, seen)
			wantNoCopies(t, c)
		})
	}
}

func TestRestoreCopiedDatabaseAfterLosingAllDisks(t *testing.T) {
	t.Parallel()
	tier.Need(t, tier.Long)
	for _, s := range []setup{{}, {etcd: "3.5"}} {
		t.Run(s.String(), func(t *testing.T) {
			c := s.start(t, clusterops.Options{})
			put(t, c.Client(), "key", "value")
			c.Healthy(all...)
			c.Member("m1").Stop()
			check(t, os.Rename(filepath.Join(c.Member("m1").DataDir, "member/snap/db"), filepath.Join(c.Dir, "db")))
			for _, m := range c.Members {
				m.Wipe()
			}
			c.Expect(1, "--snapshot", "restore", "--archive", "db", "--yes")
			c.Expect(2, "--snapshot is empty", "restore", "--snapshot", "", "--yes")
			c.Exits(2, "restore", "--snapshot", "db", "--revision", "2", "--yes")
			c.Exits(3, "restore", "--snapshot", "cluster.yaml", "--yes")
			c.MustRun("restore", "--snapshot", "db", "--yes")
			c.Healthy(all...)
			want(t, c.Client(), "key", "value")
		})
	}
}

func TestRestoreRefusesAReplacedSnapshot(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 1})
	saveSnapshot(t, c, "nightly.zip")
	c.KillAfter("rebuild", "restore", "--snapshot", "nightly.zip")
	_, err := c.Client().RoleAdd(t.Context(), "later") // the revision stays, so the plan is not outdated
	check(t, err)
	saveSnapshot(t, c, "nightly.zip")
	c.Exits(3, "restore", "--snapshot", "nightly.zip", "--yes")
	wantUndone(t, c)
	c.Healthy("m1")
}

func TestRestoreNamesNewerDataUnderAnotherName(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 1, Inventory: withArchive})
	takeBackup(t, c)
	saveSnapshot(t, c, "nightly.zip")
	put(t, c.Client(), "key", "newer")
	takeBackup(t, c, "--cluster", "prod")
	const advice = "restore that with `theseus cluster restore --cluster prod -f cluster.yaml`"
	c.Expect(0, advice, "restore", "--snapshot", "nightly.zip", "--dry-run")
	c.Member("m1").Kill()
	c.Expect(3, advice, "restore", "--yes")
	aside := filepath.Join(c.Member("m1").DataDir, ".theseus-aside-restore-*")
	c.Expect(0, "remove "+aside+" on m1", "restore", "--cluster", "prod", "--yes")
	if found, _ := filepath.Glob(aside); len(found) != 1 {
		t.Errorf("the advice names %v", found)
	}
	want(t, c.Client(), "key", "newer")
}

func TestRecoverNamesNewerDataUnderAnotherName(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Inventory: withArchive})
	c.Member("m3").Kill()
	seen := put(t, c.Client(), "missed", "1")
	takeBackup(t, c, "--cluster", "prod")
	c.Member("m1").Wipe()
	c.Member("m2").Wipe()
	c.Exits(3, "recover", "--yes")
	c.Exits(3, "recover", "--yes", "--exact")
	c.Healthy(all...)
	wantBump(t, c.Client(), seen)
}
