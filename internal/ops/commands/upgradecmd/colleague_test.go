package upgradecmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/clusterlock"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func TestMigrateWithAVerb(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", "") // no word may reach ssh
	for line, want := range map[string]string{
		"rollback":                   "rollback`",
		"finish --yes -f prod.yaml":  "finish -f prod.yaml`",
		"admin@node1.invalid Status": "status --ssh admin@node1.invalid`",
		"undo --ssh a@node1.invalid": "rollback --ssh a@node1.invalid`",
		"undo --member m2 --dry-run": "rollback --member m2 --dry-run`",
	} {
		var out strings.Builder
		code := command.Main(MigrationCommand(), strings.Fields(line), &out, &out)
		if code != command.CodeUsage || !strings.Contains(out.String(), "`theseus upgrade "+want) {
			t.Errorf("migrate %s: exit code %d\n%s", line, code, &out)
		}
	}
}

func TestColleagueRollsBack(t *testing.T) {
	tier.Need(t, tier.Long)
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5"), Token: "colleague"})
	expect := func(dir, line string, code int, text string) {
		t.Helper()
		if got, out := program(t, dir, line); got != code || !strings.Contains(out, text) {
			t.Fatalf("%s: exit code %d, want %d and %q\n%s", line, got, code, text, out)
		}
	}
	first := t.TempDir()
	second := t.TempDir()
	const migrate = "migrate --cluster colleague --no-rehearsal"
	expect(first, migrate, command.CodeBlocked, "add --yes")
	moved := filepath.Join(t.TempDir(), "moved")
	if err := os.Rename(first, moved); err != nil {
		t.Fatal(err)
	}
	inv, err := inventory.Load(filepath.Join(moved, "upgrade.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	stopAtEnd(t, moved)

	inv.State = t.TempDir()
	rival := clusterlock.New(inv, clusterlock.Options{})
	defer rival.Close()
	if err := rival.Hold(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{migrate, migrate + " --dry-run", "upgrade apply --dry-run"} {
		expect(moved, line, command.CodeBlocked, "--take-over")
	}
	rival.Release(t.Context())

	expect(moved, migrate+" --yes", 0, "roll back from another directory")
	for _, pattern := range []string{"programs-*", "*.pid*"} {
		if left, err := filepath.Glob(filepath.Join(moved, pattern)); len(left) > 0 || err != nil {
			t.Errorf("the operator's directory has the member's files: %v, %v", left, err)
		}
	}
	expect(second, "upgrade init --endpoints "+c.Members[0].ClientURL(), 0, "")
	expect(second, "upgrade status", 0, "version pinned, according to the hosts")
	expect(second, "upgrade rollback", 0, "/opt/theseus/colleague/build-")
	expect(moved, "upgrade status", 0, "rolled back, according to the hosts")
	expect(moved, migrate+" --dry-run", 0, "Take a verified backup")
}
