package proxy

import (
	"testing"

	"theseus/test/harness/generated"
)

// TestReferenceMetrics keeps docs/reference/metrics.md equal to what the gRPC proxy registers.
func TestReferenceMetrics(t *testing.T) {
	generated.Section(t, "metrics.md", "proxy", generated.Metrics(t, newMetrics().registry, "etcd_", "theseus_"))
}
