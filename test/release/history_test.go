package release

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup/status"
	"theseus/internal/ops/commands/cluster/known"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/objectstore"
	"theseus/internal/storage/timeline"
	"theseus/test/harness/cluster"
)

// checkHistory starts a member that the release restored. It must stay in that history.
func checkHistory(t *testing.T, dir string) {
	t.Helper()
	record := func() timeline.Record {
		r, err := timeline.Decode([]byte(read(t, dir, "data", "member", "theseus-history.json")))
		if err != nil || !r.Restored() {
			t.Fatalf("history record: %+v, %v", r, err)
		}
		return r
	}
	before := record()
	if got := keys(t, start(t, filepath.Join(dir, "data")), 0); !strings.Contains(got, "n=9@") {
		t.Errorf("the restored member has %s", got)
	}
	if after := record(); after.ID != before.ID {
		t.Errorf("the history was %+v, and is %+v", before, after)
	}
}

// checkArchiveRecords reads the status report, the damage record and the index of that member's archive.
func checkArchiveRecords(t *testing.T, dir string, release version.Version) {
	t.Helper()
	store, err := objectstore.Open("dir:" + filepath.Join(dir, "archive"))
	if err != nil {
		t.Fatal(err)
	}
	if report, err := status.Read(t.Context(), store, "c"); !strings.Contains(report.Keep, "daily=36500") {
		t.Errorf("status report: %+v, %v", report, err)
	}
	if failed, err := status.Failed(t.Context(), store, "c"); len(failed) != 1 {
		t.Errorf("damage records: %+v, %v", failed, err)
	}
	// With this manifest blanked, only the index knows the backup that has n=1.
	manifests, _ := filepath.Glob(filepath.Join(dir, "archive", "*.json"))
	if err := os.WriteFile(manifests[1], bytes.Repeat([]byte(" "), len(read(t, manifests[1]))), 0o600); err != nil {
		t.Fatal(err)
	}
	revision := "8"
	if release.AtLeast(version.V(0, 9, 0)) { // its restore has raised the revision
		revision = "1000000008"
	}
	got := run(t, dir, cluster.Theseus(t).Path, "backup", "get", "n", "--archive", "dir:archive", "--revision", revision)
	if !strings.Contains(got, "1\n") {
		t.Errorf("revision %s has %q", revision, got)
	}
}

// checkKnownHosts reads the hosts that the release's commands have noted for the created cluster.
func checkKnownHosts(t *testing.T, dir string) {
	t.Helper()
	record, err := known.Load(&inventory.Inventory{State: filepath.Join(dir, "created", "upgrade-local")})
	if err != nil || len(record.Members) != 1 || record.Members[0].Name != "m1" {
		t.Errorf("known hosts: %+v, %v", record, err)
	}
}
