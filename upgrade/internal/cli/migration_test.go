package cli

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"theseus/test/cluster"
	"theseus/test/short"
)

// program runs the real binary in dir, and returns its exit code and output.
func program(t *testing.T, dir, line string) (int, string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, strings.Fields(line)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

func TestMigrationChangesNothingUnasked(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.4"), Token: "unasked"})
	expect := func(dir, args string, code int, text string, files int) {
		t.Helper()
		got, out := program(t, dir, "migrate "+args)
		left, err := os.ReadDir(dir)
		if got != code || !strings.Contains(out, text) || len(left) != files {
			t.Errorf("migrate %s: exit code %d, files %v, %v\n%s", args, got, left, err, out)
		}
	}
	dir := t.TempDir()
	const written = 4 // the inventory and three pid files
	expect(dir, "http://10.0.0.1:2379", 2, "not an SSH login", 0)
	expect(dir, "--cluster unasked --dry-run --yes", 0, "free for the backup in backups-unasked", 0)
	expectSpaceWarning(t, "migrate --cluster unasked --dry-run")
	expect(dir, "--cluster unasked", 3, "add --yes", written)
	expect(dir, "admin@other.invalid --yes", 1, "its members are on this machine", written)
	expect(dir, "--cluster other --yes", 1, "describes the cluster unasked", written)
	expect(dir, "--member typo --yes", 2, "the members are", written)
	c.Members[2].Kill()
	expect(t.TempDir(), "--cluster unasked --yes", 3, "could not find "+c.Members[2].Name, 0)
}

// expectSpaceWarning runs a command line with a temporary directory that is too small for a rehearsal.
func expectSpaceWarning(t *testing.T, line string) {
	t.Run("small TMPDIR", func(t *testing.T) {
		if err := exec.Command("unshare", "--mount", "true").Run(); err != nil {
			cluster.Missing(t, "this test needs a mount namespace: %v", err)
		}
		script := `mount -t tmpfs -o size=16m none "$0" && TMPDIR=$0 exec "$1" ` + line
		cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-c", script, t.TempDir(), cluster.Theseus(t).Path)
		cmd.Dir = t.TempDir()
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), "has 16 MiB free: set TMPDIR") {
			t.Errorf("%v; want success with a warning:\n%s", err, out)
		}
	})
}

func TestMigrationToTheProgramThatRuns(t *testing.T) {
	short.SkipSlow(t)
	cluster.New(t, cluster.Options{Token: "sameprogram"})
	code, out := program(t, t.TempDir(), "migrate --cluster sameprogram --yes --no-rehearsal")
	if code != 0 || !strings.Contains(out, "nothing to do") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}
