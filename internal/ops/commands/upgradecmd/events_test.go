package upgradecmd

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/upgrade/plan"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// jsonLine has the keys of all lines of JSON output that the tests read.
type jsonLine struct {
	Event   string
	Remarks []plan.Remark `json:"findings"`
	Plan    plan.Plan
	Steps   []plan.Step // of the dry run of a verb
	outcome.Report
}

// expectJSON runs the real binary with -o json. It checks that each line of its standard output is JSON, that the
// output begins with the events in first, and that the last line has the result.
func expectJSON(t *testing.T, dir, line string, want outcome.Outcome, changed bool, first ...string) (lines []jsonLine) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, strings.Fields(line+" -o json")...)
	cmd.Dir = dir
	defer removeDeliveredAtEnd(t, dir, deliveredPrograms())
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != want.ExitCode() || len(out) == 0 {
		t.Fatalf("%s: %v, want the outcome %s:\n%s%s", line, err, want, out, &stderr)
	}
	var events []string
	for text := range strings.Lines(string(out)) {
		var l jsonLine
		if err := json.Unmarshal([]byte(text), &l); err != nil {
			t.Fatalf("%s: %v in %q", line, err, text)
		}
		lines = append(lines, l)
		events = append(events, l.Event)
	}
	last := lines[len(lines)-1]
	begins := slices.Equal(events[:min(len(first), len(events))], first)
	if !begins || last.Outcome != want || last.Changed == nil || *last.Changed != changed {
		t.Fatalf("%s: want the events %q, the outcome %s and changed %t:\n%s", line, first, want, changed, out)
	}
	return lines
}

func expectEmpty(t *testing.T, dir string) {
	t.Helper()
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Fatalf("the commands have left %v: %v", files, err)
	}
}

// stopAtEnd stops the only member of the inventory in dir, whose process a run replaces.
func stopAtEnd(t *testing.T, dir string) {
	t.Helper()
	inv, err := inventory.Load(filepath.Join(dir, "upgrade.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		x, err := inv.Host(inv.Members[0].Host)
		if err != nil || x.Stop(context.Background()) != nil {
			t.Error("the member could not be stopped")
		}
	})
}

func TestMigrationAsJSON(t *testing.T) {
	tier.Need(t, tier.Long)
	cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5"), Token: "asjson"})
	dir := t.TempDir()
	const host = " localhost --cluster asjson"
	lines := expectJSON(t, dir, "migrate --dry-run"+host, outcome.Complete, false, "findings", "plan", "summary")
	if !slices.ContainsFunc(lines[1].Plan.Steps, func(s plan.Step) bool { return s.Kind == plan.Swap }) {
		t.Errorf("the plan has no swap: %+v", lines[1].Plan)
	}
	for _, verb := range []string{"apply", "rehearse --with-log"} {
		lines = expectJSON(t, dir, "upgrade "+verb+" --dry-run"+host, outcome.Complete, false)
		if len(lines) != 1 || len(lines[0].Steps) == 0 {
			t.Errorf("the dry run of %s has printed %+v", verb, lines)
		}
	}
	expectEmpty(t, dir)

	expectJSON(t, dir, "migrate --ssh"+host, outcome.Refused, false, "findings", "plan")
	stopAtEnd(t, dir)
	expectJSON(t, dir, "migrate --yes"+host, outcome.Complete, true, "findings", "plan", "rehearsal")
	expectJSON(t, dir, "migrate --dry-run"+host, outcome.Complete, false, "plan", "summary")
	expectJSON(t, dir, "migrate --yes"+host, outcome.Complete, false)

	other := t.TempDir()
	if lines = expectJSON(t, other, "upgrade rollback --dry-run"+host, outcome.Complete, false); len(lines[0].Steps) == 0 {
		t.Error("the dry run of a rollback has no steps")
	}
	expectJSON(t, other, "upgrade finish --dry-run"+host, outcome.Complete, false)
	expectEmpty(t, other)
	expectJSON(t, dir, "upgrade rollback"+host, outcome.Complete, true)
	expectJSON(t, dir, "upgrade rollback"+host, outcome.Complete, false)
}

func TestUpgradeTo_asJSON(t *testing.T) {
	short.SkipSlow(t)
	cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.4"), Token: "toasjson"})
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	dir := t.TempDir()
	releases := cluster.EtcdArchives(t, "3.6")
	upgrade := "upgrade --cluster toasjson --releases " + releases
	expectJSON(t, dir, upgrade+" --to 3.4.23 --dry-run", outcome.Complete, false, "summary")
	expectJSON(t, dir, upgrade+" --to 3.7 --dry-run", outcome.Failed, false)
	expectEmpty(t, dir)

	archives, _ := filepath.Glob(filepath.Join(releases, "*.gz"))
	lines := expectJSON(t, dir, "migrate --cluster toasjson --yes --binary "+archives[0], outcome.Refused, false, "findings")
	blocks := func(r plan.Remark) bool { return r.Severity == finding.Block }
	if !slices.ContainsFunc(lines[0].Remarks, blocks) || lines[len(lines)-1].Gaps[0].Why == "" {
		t.Errorf("the refusal has no reason: %+v", lines)
	}
}

func TestApplyByLogin(t *testing.T) {
	tier.Need(t, tier.Long)
	c := cluster.New(t, cluster.Options{
		Size: 1, Binary: cluster.Etcd(t, "3.5"), Token: "bylogin", Args: []string{"--bcrypt-cost", "4"},
	})
	enableAuth(t, c)
	dir := t.TempDir()
	const host = " localhost --cluster bylogin --user root:secret"
	if code, out := program(t, dir, "upgrade plan"+host); code != 0 || !strings.Contains(out, "wrote upgrade.yaml") {
		t.Fatalf("plan: exit code %d:\n%s", code, out)
	}
	stopAtEnd(t, dir)
	if _, err := os.Stat(filepath.Join(dir, "secrets-bylogin", inventory.UpgradePassword)); err == nil {
		t.Error("plan has left the password")
	}
	expectJSON(t, dir, "upgrade apply"+host, outcome.Refused, false) // no target is named
	expectJSON(t, dir, "upgrade apply --yes"+host, outcome.Complete, true)
	expectJSON(t, dir, "upgrade finish"+host, outcome.Complete, true)
	expectJSON(t, dir, "upgrade finish"+host, outcome.Complete, false)
}
