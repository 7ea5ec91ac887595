package release

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/upgrade/report"
	"theseus/test/harness/cluster"
)

// only returns the one file that matches a pattern.
func only(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(pattern)
	if err != nil || len(found) != 1 {
		t.Fatalf("%s matches %q, %v", pattern, found, err)
	}
	return found[0]
}

// checkServes checks that each member runs etcd 3.5, and has the key.
func checkServes(t *testing.T, key string, urls ...string) {
	t.Helper()
	for _, url := range urls {
		if got := run(t, ".", cluster.Theseus(t).Path, "ctl", "--endpoints", url, "get", key); got != key+"\n1\n" {
			t.Errorf("%s read %q", url, got)
		}
		if got := get(t, url+"/version"); !strings.Contains(got, `"etcdserver":"3.5.`) {
			t.Errorf("%s runs %s", url, got)
		}
	}
}

// checkEditRecord rolls back an upgrade that has edited a configuration file. Only the edit record has the file's
// earlier layout, and only the launch record has the member's environment.
func checkEditRecord(t *testing.T, dir string) {
	t.Helper()
	home, theseus := installRecorded(t, dir, "edited"), cluster.Theseus(t).Path
	decoder := json.NewDecoder(strings.NewReader(read(t, only(t, home+"/upgrade-edited/reports/*.json"))))
	decoder.DisallowUnknownFields()
	var r report.Report
	if err := decoder.Decode(&r); err != nil || r.Operation != report.Upgrade || len(r.Settings) == 0 {
		t.Errorf("the report is %+v, %v", r, err)
	}

	run(t, home, theseus, "cluster", "start", "-f", "upgrade.yaml", "--yes")
	run(t, home, theseus, "upgrade", "rollback", "--yes")
	checkServes(t, "edited", "http://127.0.91.43:2379")
	if got, want := read(t, home, "etcd.yml"), read(t, home, "original.yml"); got != want {
		t.Errorf("after the rollback, the configuration is\n%s\nwant\n%s", got, want)
	}
	if env := read(t, "/proc", lines(read(t, home, "r1.pid"))[0], "environ"); !strings.Contains(env, "RECORDED=yes") {
		t.Error("the member lacks the variable of its launch record")
	}
}

// checkRepairJournal repeats the release's repair, whose new plan takes the place of the journal. It then serves the
// data that the release has copied aside.
func checkRepairJournal(t *testing.T, dir string) {
	t.Helper()
	home := installRecorded(t, dir, "repaired")
	aside := only(t, home+"/r1/.theseus-aside-*-copy")
	recorded := strings.TrimRight(read(t, home, "upgrade-repaired", "journal.jsonl"), "\x00")

	run(t, home, cluster.Theseus(t).Path, "upgrade", "--to", home+"/3.5/etcd", "--yes")
	checkServes(t, "repaired", "http://127.0.91.44:2379")
	if after := read(t, only(t, home+"/upgrade-repaired/*-journal.jsonl")); !strings.HasPrefix(after, recorded) {
		t.Errorf("the archived journal lacks records of the release:\n%s", after)
	}
	if got := keys(t, start(t, aside), 0); got != "repaired=1@2" {
		t.Errorf("the copy has the keys %s", got)
	}
}

// checkPutBackJournal ends the release's put-back. Every member has stopped since.
func checkPutBackJournal(t *testing.T, dir string) {
	t.Helper()
	home := installRecorded(t, dir, "crashed")
	run(t, home, cluster.Theseus(t).Path, "upgrade", "rollback", "--yes")
	checkServes(t, "crashed", "http://127.0.91.45:2379", "http://127.0.91.46:2379", "http://127.0.91.47:2379")
}
