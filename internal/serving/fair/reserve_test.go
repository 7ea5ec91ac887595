package fair

import (
	"testing"
	"time"
)

// TestReserveBesideGreedyRequests has a client take every token as it arrives.
func TestReserveBesideGreedyRequests(t *testing.T) {
	for _, limit := range []Limit{{Requests: 10}, {Bytes: 1000}} {
		var l Limiter
		l.Set(Limits{Anonymous: limit})
		const want, bytes = 100, 100
		began := time.Unix(0, 0)
		now, next, reserved := began, began, 0
		for ; reserved < want && now.Sub(began) < time.Minute; now = now.Add(time.Millisecond) {
			l.Allow(Client{}, bytes, now)
			if !now.Before(next) {
				delay := l.Reserve(Client{}, bytes, now)
				if next = now.Add(delay); delay == 0 {
					reserved++
				}
			}
		}
		if took := now.Sub(began); took < 8*time.Second || took > 11*time.Second {
			t.Errorf("%+v: %d requests took %s, want about 10 a second", limit, reserved, took)
		}
	}
}
