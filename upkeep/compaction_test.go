package upkeep

import (
	"testing"
	"time"
)

func TestPauseAfter(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct{ step, busy, want time.Duration }{
		{ms / 10, 0, 10 * ms},
		{ms / 10, 9 * time.Second, 10 * ms},
		{ms / 10, 10 * time.Second, 5 * ms},
		{ms, 20 * time.Second, 3 * ms}, // the foreground keeps three quarters
		{ms / 10, 1000 * time.Hour, 3 * ms / 10},
		{time.Second, time.Hour, 10 * ms}, // a disk that is slow sets the pace itself
	} {
		if got := pauseAfter(tt.step, tt.busy); got != tt.want {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}
