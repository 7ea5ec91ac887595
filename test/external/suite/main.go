// Command suite runs etcd's own tests, from the release in etcd/go.mod, with the Theseus
// binary under the names etcd, etcdctl and etcdutl. It compares the results with those of
// real etcd, which are recorded in real.txt. The tests are fetched as a Go module and built
// outside the tree.
//
//	go run ./test/external/suite                     # all tests; about 40 minutes on two cores
//	go run ./test/external/suite -run common/        # those whose name matches
//	go run ./test/external/suite -quick              # the selection of the release check
//	go run ./test/external/suite -robustness -j 1    # the robustness scenarios instead
//	go run ./test/external/suite -peer 3.7           # against real etcd instead
//	go run ./test/external/suite -peer 3.7 -record   # and update real.txt
//
// Each test gets its own network and process namespaces, so tests that use the same ports
// can run in parallel and leave no processes behind.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"theseus/test/harness/cluster"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == cageArg {
		fmt.Fprintln(os.Stderr, "suite:", enterCage(os.Args[2:]))
		os.Exit(1)
	}
	var o options
	flag.StringVar(&o.run, "run", "", "only the tests whose package/Name matches this regular expression")
	flag.BoolVar(&o.quick, "quick", false, "only the selection of the release check")
	flag.BoolVar(&o.robustness, "robustness", false, "run the robustness scenarios instead of the other tests")
	flag.StringVar(&o.peer, "peer", "", "run this real release (3.7) from build/peers in the place of ours")
	flag.BoolVar(&o.record, "record", false, "with -peer: write what became of the tests to "+recordFile)
	flag.IntVar(&o.workers, "j", 2, "tests that run at the same time")
	flag.DurationVar(&o.limit, "limit", 10*time.Minute, "how long one test may take")
	flag.Parse()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

type options struct {
	run, peer     string
	quick, record bool
	robustness    bool
	workers       int
	limit         time.Duration
}

func run(o options) error {
	if o.record && o.peer == "" {
		return errors.New("-record writes down what a real release does: say which with -peer")
	}
	pattern, err := regexp.Compile(o.run)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	packages := []string{"common", "e2e"}
	if o.quick {
		packages = []string{"common"}
		// Each test has one cluster without and one with TLS then, and none of two releases.
		if err := os.Setenv("E2E_TEST_MINIMAL", "true"); err != nil {
			return err
		}
	}
	if o.robustness {
		packages = []string{robustness}
	}
	b, err := build(cluster.Root(), o.peer, packages)
	if err != nil {
		return err
	}
	tests, err := b.tests()
	if err != nil {
		return err
	}
	tests = slices.DeleteFunc(tests, func(name string) bool {
		return !pattern.MatchString(name) || o.quick && !slices.Contains(quick, name)
	})
	if len(tests) == 0 {
		return fmt.Errorf("no test matches %q", o.run)
	}
	if b.caged = canCage(context.Background()); !b.caged {
		fmt.Println("suite: this machine gives no process a network of its own: the tests run one by one, on its ports from 20000 on")
		o.workers = 1
	}
	results := b.runAll(tests, o.workers, o.limit)
	if o.robustness {
		return b.judgeScenarios(results)
	}
	defer reportSkips(results)
	if o.record {
		real, err := recorded()
		if err != nil {
			return err
		}
		return real.write(results)
	}
	if o.peer != "" {
		return nil
	}
	return judge(results)
}

// outcome is what became of one test, in go test's own words.
type outcome string

const (
	passed  outcome = "pass"
	failed  outcome = "fail"
	skipped outcome = "skip"
)

type result struct {
	name string
	outcome
	took  time.Duration
	cause string // the first line that says why, of one that failed or was skipped
}

// runAll runs the tests side by side and says what becomes of each as soon as it is known.
func (b *bench) runAll(tests []string, workers int, limit time.Duration) []result {
	var (
		next    = make(chan string)
		mu      sync.Mutex // guards results and the output
		results []result
		wg      sync.WaitGroup
	)
	for range workers {
		wg.Go(func() {
			for name := range next {
				r := b.runOne(name, limit)
				mu.Lock()
				results = append(results, r)
				fmt.Printf("%-4s %6.1fs %s%s\n", r.outcome, r.took.Seconds(), r.name, because(r.cause))
				mu.Unlock()
			}
		})
	}
	for _, name := range tests {
		next <- name
	}
	close(next)
	wg.Wait()
	slices.SortFunc(results, func(a, b result) int { return cmp.Compare(a.name, b.name) })
	return results
}

func because(cause string) string {
	if cause == "" {
		return ""
	}
	return "\n             " + cause
}
