package servermetrics

import "github.com/prometheus/client_golang/prometheus"

// slowSyncSeconds is the bound of a bucket, so the histogram counts the same syncs that syncObserver dates.
const slowSyncSeconds = 1.024

// syncObserver also records when the last slow sync ended, which a histogram cannot show.
type syncObserver struct {
	histogram prometheus.Observer
	lastSlow  prometheus.Gauge
}

func (s syncObserver) Observe(seconds float64) {
	s.histogram.Observe(seconds)
	if seconds > slowSyncSeconds {
		s.lastSlow.SetToCurrentTime()
	}
}
