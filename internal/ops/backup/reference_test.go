package backup

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"theseus/test/harness/generated"
)

// TestReferenceMetrics keeps docs/reference/metrics.md equal to what `backup run` registers.
func TestReferenceMetrics(t *testing.T) {
	r := prometheus.NewRegistry()
	run := runner{o: RunOptions{Archive: "dir:a", Cluster: "prod", Care: Care{Metrics: r, VerifyEvery: time.Hour}}}
	newGauges(run.o.Care, run.o.Cluster)
	run.newMonitor(nil)
	generated.Section(t, "metrics.md", "backup", generated.Metrics(t, r, "theseus_"))
}
