package packages

import (
	"bytes"
	"os"
	"os/exec"
	"testing"

	"theseus/test/harness/cluster"
)

// TestAlertRules has Prometheus's own tool check the shipped rules and evaluate the backup and certificate alerts.
func TestAlertRules(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("promtool"); err != nil {
		cluster.Missing(t, "no promtool: apt-get install prometheus")
	}
	run(t, "promtool", "check", "rules", "../../../packaging/prometheus/theseus.rules.yaml", "../../../packaging/prometheus/backup.rules.yaml")
	run(t, "promtool", "test", "rules", "testdata/backup.rules.test.yaml", "testdata/theseus.rules.test.yaml")
}

// TestChartRules checks the chart's copies of the rules. Helm reads no file outside a chart.
func TestChartRules(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"theseus.rules.yaml", "backup.rules.yaml"} {
		want, err := os.ReadFile("../../../packaging/prometheus/" + name)
		check(t, err)
		got, err := os.ReadFile("../../../packaging/chart/theseus/rules/" + name)
		check(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("copy packaging/prometheus/%s to packaging/chart/theseus/rules", name)
		}
	}
}
