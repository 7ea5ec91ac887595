package faults

import (
	"context"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"theseus/test/harness/cluster"
)

// TestSoak shows that full load on busy cores causes no election:
//
//	THESEUS_SOAK=10m go test -timeout 20m -v ./test/server/faults -run TestSoak
//
// Clients write small and large values and read through all members as fast as they can, while one
// spinning thread for each core competes with them. The members compact, flush and take snapshots.
func TestSoak(t *testing.T) {
	setting := os.Getenv("THESEUS_SOAK")
	if setting == "" {
		t.Skip("set THESEUS_SOAK to a duration, such as 10m, to run it")
	}
	length, err := time.ParseDuration(setting)
	if err != nil || length <= 0 {
		t.Fatalf("THESEUS_SOAK=%s is not a duration such as 10m", setting)
	}
	c := cluster.New(t, cluster.Options{Size: 3, Args: []string{"--auto-compaction-retention", "10s", "--quota-backend-bytes", "8000000000"}})
	before := term(t, c.Members[c.Leader()])
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2 * runtime.NumCPU())) // the spinning must not starve the clients
	ctx, cancel := context.WithTimeout(t.Context(), length)
	defer cancel()
	var wg sync.WaitGroup
	for range runtime.NumCPU() {
		wg.Go(func() {
			for ctx.Err() == nil {
				continue
			}
		})
	}
	var served, failed atomic.Int64
	for _, m := range c.Members {
		cli := m.Client()
		for worker := range 128 {
			value := strings.Repeat("x", 256)
			if worker == 0 {
				value = strings.Repeat("x", 100<<10)
			}
			wg.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					var err error
					if key := strconv.Itoa(worker*100 + n%100); worker%4 == 3 {
						_, err = cli.Get(ctx, key)
					} else {
						_, err = cli.Put(ctx, key, value)
					}
					if err == nil {
						served.Add(1)
					} else if ctx.Err() == nil && failed.Add(1) <= 10 {
						t.Logf("a request to %s failed: %v", m.Name, err)
					}
				}
			})
		}
	}
	wg.Wait()
	t.Logf("%d requests served and %d failed in %v", served.Load(), failed.Load(), length)
	if served.Load() == 0 {
		t.Error("there was no load")
	}
	for _, m := range c.Members {
		if after := term(t, m); after != before {
			t.Errorf("the term of %s has gone from %d to %d", m.Name, before, after)
		}
	}
}
