//go:build race

package backup_test

import (
	"sync"
	"testing"
	"time"
)

// siteProcs is GOMAXPROCS while a site runs. Go 1.26 gives all timers of a virtual clock one race detector context,
// and crashes if two threads use it at once. The detector finds races on one thread too.
const siteProcs = 1

// TestSiteRunsConcurrentTimers crashes the race detector if a site has more than one thread.
func TestSiteRunsConcurrentTimers(t *testing.T) {
	onSite(t, func(s *site) {
		start := time.Now()
		var group sync.WaitGroup
		for range 8 {
			group.Go(func() {
				for range 50_000 {
					<-time.After(0)
				}
			})
		}
		group.Wait()
		if elapsed := time.Since(start); elapsed != 0 {
			s.t.Errorf("timers that were already due advanced the clock by %v", elapsed)
		}
	})
}
