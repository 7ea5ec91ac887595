package packages

import (
	"os/exec"
	"testing"

	"theseus/test/cluster"
)

// TestAlertRules has Prometheus's own tool check the shipped rules and evaluate the backup and certificate alerts.
func TestAlertRules(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("promtool"); err != nil {
		cluster.Missing(t, "no promtool: apt-get install prometheus")
	}
	run(t, "promtool", "check", "rules", "../../packaging/prometheus/theseus.rules.yaml", "../../packaging/prometheus/backup.rules.yaml")
	run(t, "promtool", "test", "rules", "testdata/backup.rules.test.yaml", "testdata/theseus.rules.test.yaml")
}
