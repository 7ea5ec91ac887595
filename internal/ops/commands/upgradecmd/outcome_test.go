package upgradecmd

import (
	"strings"
	"testing"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/upgrade/plan"
	"theseus/test/harness/cluster"
)

func TestADryRunEndsWithTheComparisonThatItLeftOut(t *testing.T) {
	omitted := []plan.Remark{{Code: finding.HashUnknown.String(), Severity: finding.Info, Why: "the data is compared later"}}
	for name, c := range map[string]struct {
		plans    bool
		findings []plan.Remark
		listed   bool
	}{"a large store": {true, omitted, true}, "a small store": {true, nil, false}, "a stored plan": {false, nil, true}} {
		for format, mark := range map[string]string{"text": "not checked: ", "json": `"notChecked":["`} {
			var out strings.Builder
			m := new(migration)
			m.Call = &runcli.Call{Stdout: &out, Stderr: &out, Format: format}
			m.change, m.events = new(command.Change), format == "json"
			m.inv = &inventory.Inventory{Members: make([]inventory.Member, 3)}
			if c.plans {
				m.findings = new(m.outcomeOfFindings(c.findings))
			}
			err := m.endDryRun(plan.Plan{})
			lines := strings.Split(strings.TrimSpace(out.String()), "\n")
			if err != nil || strings.Contains(lines[len(lines)-1], mark) != c.listed {
				t.Errorf("%s as %s: %v\n%s", name, format, err, &out)
			}
		}
	}
}

func TestNothingToDoIsIncompleteWithAMemberDown(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5")})
	file := inventoryOf(t, c, "limits: {catchup: 10s}\n")
	if out := mustRun(t, 0, "finish", "-f", file); !strings.Contains(out, "verified: m1, m2, m3 serving") {
		t.Errorf("got:\n%s", out)
	}
	down := c.Members[2]
	down.Kill()
	if out := mustRun(t, 3, "finish", "-f", file); !strings.Contains(out, "incomplete: "+down.Name+" does not answer") {
		t.Errorf("got:\n%s", out)
	}
}
