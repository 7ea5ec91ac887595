package servermetrics

import (
	"testing"

	dto "github.com/prometheus/client_model/go"
)

func TestOnlySlowSyncsAreDated(t *testing.T) {
	for seconds, dated := range map[float64]bool{0.9: false, 2.5: true} {
		m := New(nil)
		m.Storage().WALSync.Observe(seconds)
		var got dto.Metric
		if err := m.lastSlowSync.Write(&got); err != nil || (got.GetGauge().GetValue() > 0) != dated {
			t.Errorf("after a sync of %v s: %v, %v", seconds, &got, err)
		}
	}
}
