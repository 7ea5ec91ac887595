package swap

import (
	"context"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopAllStopsTheLeaderJustAfterTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		began, asked := time.Now(), map[string]time.Duration{}
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		w := Swap{Leader: "m1", Stop: func(_ context.Context, name string) error {
			mu.Lock()
			asked[name] = time.Since(began)
			mu.Unlock()
			interrupt()
			time.Sleep(time.Minute)
			return nil
		}}
		err := w.StopAll(ctx, []string{"m1", "m2", "m3"})
		if want := (map[string]time.Duration{"m1": followersLead, "m2": 0, "m3": 0}); err != nil || !maps.Equal(asked, want) {
			t.Errorf("the members were asked to stop after %v (%v), want %v", asked, err, want)
		}
	})
}
