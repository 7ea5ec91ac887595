package release

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// pinnedDir is where record.sh upgraded one member. The journal has that path.
const pinnedDir = "/tmp/theseus-release-pinned"

// recordedWith has the patch releases of etcd that the recordings name.
var recordedWith = map[string]string{"3.5": "3.5.35", "3.6": "3.6.16"}

// fill puts etcd into a program that was recorded as an empty file. A rollback insists on the recorded patch release,
// so today's gets that number.
func fill(t *testing.T, file, minor string) {
	t.Helper()
	etcd := cluster.Etcd(t, minor).Path
	today := strings.Fields(run(t, ".", etcd, "--version"))[2]
	run(t, ".", "sh", "-ec", `LC_ALL=C sed "s/$1/$2/g" "$3" >"$4"`, "sh", regexp.QuoteMeta(today), recordedWith[minor], etcd, file)
}

// checkKeptProgram rolls back the release's upgrade. The site's etcd is gone, so only the kept copy can serve.
// The caller has reserved the recorded addresses.
func checkKeptProgram(t *testing.T, dir string) {
	t.Helper()
	run(t, dir, "rm", "-rf", pinnedDir)
	t.Cleanup(func() {
		killStarted(filepath.Join(pinnedDir, "p1.pid"))
		_ = os.RemoveAll(pinnedDir)
	})
	run(t, dir, "mv", "-T", "pinned", pinnedDir)
	binary := cluster.Theseus(t).Path
	run(t, pinnedDir, "ln", "-s", binary, "theseus")
	kept, err := filepath.Glob(pinnedDir + "/p1.pid.theseus-kept/*/etcd")
	if err != nil || len(kept) != 1 {
		t.Fatalf("kept programs: %q, %v", kept, err)
	}
	fill(t, kept[0], "3.5")

	run(t, pinnedDir, binary, "upgrade", "rollback", "--yes")
	pid, _, _ := strings.Cut(read(t, pinnedDir, "p1.pid"), "\n")
	if program, err := os.Readlink("/proc/" + pid + "/exe"); program != kept[0] {
		t.Errorf("the member runs %s, %v; want %s", program, err, kept[0])
	}
	if got := run(t, pinnedDir, binary, "ctl", "-f", "upgrade.yaml", "get", "pinned"); got != "pinned\n1\n" {
		t.Errorf("after the rollback, etcd read %q", got)
	}
}
