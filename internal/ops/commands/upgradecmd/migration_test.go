package upgradecmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// program runs the real binary in dir, and returns its exit code and output.
func program(t *testing.T, dir, line string) (int, string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, strings.Fields(line)...)
	cmd.Dir = dir
	defer removeDeliveredAtEnd(t, dir, deliveredPrograms())
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// removeDeliveredAtEnd cleans up the programs of the inventory in dir, unless the cluster had some before.
func removeDeliveredAtEnd(t *testing.T, dir string, before []string) {
	inv, err := inventory.Load(filepath.Join(dir, "upgrade.yaml"))
	for _, added := range deliveredPrograms() {
		if err == nil && filepath.Base(added) == inv.Cluster && !slices.Contains(before, added) {
			t.Cleanup(func() {
				if err := os.RemoveAll(added); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// deliveredPrograms returns the directory of each cluster that has programs on this machine.
func deliveredPrograms() []string {
	ofRoot, _ := filepath.Glob("/opt/theseus/*")
	ofUser, _ := filepath.Glob(os.Getenv("HOME") + "/.local/opt/theseus/*")
	return slices.Concat(ofRoot, ofUser)
}

func TestMigrationChangesNothingUnasked(t *testing.T) {
	tier.Need(t, tier.Long)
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
	const written = 1 // the inventory
	expect(dir, "http://10.0.0.1:2379", 2, "not an SSH login", 0)
	expect(dir, "--cluster unasked --dry-run --yes", 0, "free for the backup in backups-unasked", 0)
	withoutSpace(t, "migrate --cluster unasked --dry-run", 0, "need --no-rehearsal")
	withoutSpace(t, "migrate --cluster unasked --yes", 3, "add --no-rehearsal")
	expect(dir, "--cluster unasked", 3, "add --yes", written)
	if code, out := program(t, dir, "upgrade apply -o json"); code != 3 || !strings.Contains(out, `{"outcome":"refused"`) ||
		!strings.Contains(out, "for Theseus, add --yes") {
		t.Errorf("apply without a target: exit code %d\n%s", code, out)
	}
	dir = t.TempDir()
	expect(dir, "--cluster unasked", 3, "add --yes", written)
	expect(dir, "admin@other.invalid --yes", 1, "its members are on this machine", written)
	expect(dir, "--cluster other --yes", 1, "describes the cluster unasked", written)
	expect(dir, "--member typo --yes", 2, "the members are", written)
	c.Members[2].Kill()
	expect(t.TempDir(), "--cluster unasked --yes", 3, "could not find "+c.Members[2].Name, 0)
}

// withoutSpace runs a command line with a temporary directory that is too small for a rehearsal.
func withoutSpace(t *testing.T, line string, code int, text string) {
	t.Run("small TMPDIR", func(t *testing.T) {
		if err := exec.Command("unshare", "--mount", "true").Run(); err != nil {
			cluster.Missing(t, "this test needs a mount namespace: %v", err)
		}
		script := `mount -t tmpfs -o size=16m none "$0" && TMPDIR=$0 exec "$1" ` + line
		cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-c", script, t.TempDir(), cluster.Theseus(t).Path)
		cmd.Dir = t.TempDir()
		defer removeDeliveredAtEnd(t, cmd.Dir, deliveredPrograms())
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), "has 16 MiB free: set TMPDIR") ||
			!strings.Contains(string(out), text) {
			t.Errorf("%v; want exit code %d and %q:\n%s", err, code, text, out)
		}
	})
}

func TestMigrationToTheProgramThatRuns(t *testing.T) {
	tier.Need(t, tier.Long)
	cluster.New(t, cluster.Options{Token: "sameprogram"})
	code, out := program(t, t.TempDir(), "migrate --cluster sameprogram --yes --no-rehearsal")
	if code != 0 || !strings.Contains(out, "nothing to do") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestPasswordIsKeptOnlyDuringARun(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5"), Token: "password", Args: []string{"--bcrypt-cost", "4"}})
	own := enableAuth(t, c)
	dir := t.TempDir()
	expect := func(line string, code int, text string, saved bool) {
		t.Helper()
		got, out := program(t, dir, line)
		_, err := os.Stat(filepath.Join(dir, "secrets-password", inventory.UpgradePassword))
		if got != code || !strings.Contains(out, text) || (err == nil) != saved {
			t.Fatalf("%s: exit code %d, saved password: %v\n%s", line, got, err, out)
		}
	}
	expect("migrate --cluster password --user root:secret", 3, "add --yes", false)
	expect("upgrade status", 1, "add --password-file", false)
	// A journal stands for the run, which would replace the process that the test owns.
	inv, err := inventory.Load(filepath.Join(dir, "upgrade.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	j, err := journal.Open[plan.Plan, plan.Step](vfs.OS, inv.State, "")
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	if err := j.Begin(plan.Plan{Format: 1, Cluster: "password"}, nil); err != nil {
		t.Fatal(err)
	}
	expect("upgrade finish --user root:secret", 1, "not all members are upgraded", true)
	expect("upgrade finish", 1, "not all members are upgraded", true)
	if err := j.Append(journal.Record[plan.Step]{Kind: journal.End, Text: rollout.Ended}); err != nil {
		t.Fatal(err)
	}
	expect("upgrade finish", 0, "removed the saved password", false)
	expect("upgrade finish -o json --password-file "+own, 0, `"outcome":"complete"`, false)
	if _, err := os.Stat(own); err != nil {
		t.Errorf("the user's own file: %v", err)
	}
}
