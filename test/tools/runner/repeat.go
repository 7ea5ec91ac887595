package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"sync"

	"theseus/test/tools/results"
)

// repeat runs go test several times on busy cores, also after a failure. It returns the first error.
func repeat(interrupted context.Context, count string, args []string) error {
	runs, err := strconv.Atoi(count)
	if err != nil || runs < 1 {
		return fmt.Errorf("the number of runs must be 1 or more, not %q", count)
	}
	stop := loadCores(interrupted)
	defer stop()

	failures := map[string]int{}
	var firstErr error
	var done, failed int
	for done < runs {
		fmt.Printf("Run %d of %d\n", done+1, runs)
		tests, err := goTest(append([]string{"-count", "1"}, args...)) // a cached result shows nothing
		if interrupted.Err() != nil {
			break // the tests that Ctrl-C ended have not failed
		}
		done++
		if err != nil {
			failed++
			firstErr = cmp.Or(firstErr, err)
		}
		for _, t := range tests {
			if t.Outcome == results.Failed {
				failures[t.String()]++
			}
		}
	}
	fmt.Printf("\n%d of %d runs failed\n%s", failed, done, failureTable(failures, done))
	return cmp.Or(firstErr, interrupted.Err())
}

// loadCores keeps every core busy until ctx ends or stop is called. The load is part of this process, so it
// cannot outlive the runner.
func loadCores(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var spinners sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		spinners.Go(func() {
			for ctx.Err() == nil {
				continue
			}
		})
	}
	return func() {
		cancel()
		spinners.Wait()
	}
}

// failureTable has a line for each test that failed, the most frequent first.
func failureTable(failures map[string]int, runs int) (table string) {
	names := slices.SortedFunc(maps.Keys(failures), func(a, b string) int {
		return cmp.Or(failures[b]-failures[a], cmp.Compare(a, b))
	})
	for _, name := range names {
		table += fmt.Sprintf("%5d of %d: %s\n", failures[name], runs, name)
	}
	return table
}
