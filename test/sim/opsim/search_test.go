package opsim

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var (
	only    = flag.String("scenario", "", "run only the scenarios whose names begin with this")
	oneSeed = flag.Uint64("seed", 0, "run only this seed, and print its transcript")
	first   = flag.Uint64("first", 1, "the first seed")
	seeds   = flag.Uint64("seeds", 0, "run this many seeds")
	allowed = flag.Duration("time", 0, "run seeds for this long")
)

// The seeds of each scenario in a run without flags, and with -short.
const (
	defaultSeeds = 12
	shortSeeds   = 2
	// defaultSetSeeds is for a StatefulSet, whose runs take several times as long.
	defaultSetSeeds = 4
)

// frozenAfter is the real time after which a seed counts as frozen. Virtual time stands still while a
// goroutine waits for a mutex, or spins.
const frozenAfter = time.Minute

func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		panic("a command has bypassed the model and asked for a real address")
	}}
	os.Exit(m.Run())
}

// run is for a directed test. Only those count towards the coverage of the rules, because any change of a command
// gives each seed of a search other faults.
func run(t *testing.T, s Scenario, seed uint64) Result {
	r := watch(t, s, seed)
	cover(r)
	return r
}

// watch is Run with a watchdog.
func watch(t *testing.T, s Scenario, seed uint64) Result {
	watchdog := time.AfterFunc(frozenAfter, func() {
		_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 1)
		panic(fmt.Sprintf("scenario %s, seed %d is frozen", s.Name, seed))
	})
	defer watchdog.Stop()
	return Run(t, s, seed)
}

func selected(t *testing.T) []Scenario {
	if i := slices.IndexFunc(Scenarios, func(s Scenario) bool { return s.Name == *only }); i >= 0 {
		return Scenarios[i : i+1]
	}
	all := without(Scenarios, func(s Scenario) bool { return !strings.HasPrefix(s.Name, *only) })
	if len(all) == 0 {
		t.Fatalf("no scenario is named %s", *only)
	}
	return all
}

// particulars are the parts of a violation that differ between seeds with the same cause.
var particulars = regexp.MustCompile(`[0-9a-f]{12,}|\d+|alice|bob`)

// tally collects the results of a search.
type tally struct {
	mu            sync.Mutex // guards the rest
	seeds, failed int
	failures      map[string][]uint64 // the seeds of each kind of violation
	exits         map[string]int      // of the runs that passed
}

// add prints the transcript of the first failure.
func (t *tally) add(r Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.seeds++; *oneSeed != 0 || (r.Violation != nil && t.failed == 0) {
		fmt.Print(r.Report())
	}
	if r.Violation == nil {
		t.exits[fmt.Sprintf("%s exit %d", r.Scenario, r.World.Operators()[0].Last().Code)]++
		return
	}
	kind := fmt.Sprintf("%s: %.200s", r.Scenario, particulars.ReplaceAllString(r.Violation.Error(), "N"))
	t.failures[kind], t.failed = append(t.failures[kind], r.Seed), t.failed+1
}

// enough reports whether a run has failed and go test was given -failfast.
func (t *tally) enough() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failed > 0 && flag.Lookup("test.failfast").Value.String() == "true"
}

func seedRange(scenarios uint64) (from, count uint64) {
	switch {
	case *oneSeed != 0:
		return *oneSeed, 1
	case *seeds != 0:
		return *first, *seeds
	case testing.Short():
		return *first, shortSeeds * scenarios
	}
	return *first, defaultSeeds * scenarios
}

// nthRun numbers the runs from 1: seed 1 of each scenario, then seed 2 of each, and so on. A new scenario
// therefore does not change which seeds the others get.
func nthRun(scenarios []Scenario, n uint64) (s Scenario, seed uint64) {
	count := uint64(len(scenarios))
	return scenarios[(n-1)%count], (n-1)/count + 1
}

// TestSearch runs a range of seeds on every core that GOMAXPROCS allows.
func TestSearch(t *testing.T) {
	scenarios, began := selected(t), time.Now()
	if *allowed != 0 && *seeds == 0 {
		searchInBatches(t)
		return
	}
	from, count := seedRange(uint64(len(scenarios)))
	all := tally{failures: map[string][]uint64{}, exits: map[string]int{}}
	var taken atomic.Uint64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			t.Run("worker", func(t *testing.T) {
				for *allowed == 0 || time.Since(began) < *allowed {
					n := from + taken.Add(1) - 1
					if n >= from+count || all.enough() {
						return
					}
					s, seed := nthRun(scenarios, n)
					if *oneSeed+*seeds == 0 && strings.Contains(s.Name, "statefulset") && seed > defaultSetSeeds {
						continue
					}
					all.add(watch(t, s, seed))
				}
			})
		})
	}
	workers.Wait()
	for _, kind := range slices.Sorted(maps.Keys(all.failures)) {
		seeds := slices.Sorted(slices.Values(all.failures[kind]))
		t.Errorf("%s (%d seeds, such as %v)", kind, len(seeds), seeds[:min(len(seeds), 4)])
	}
	t.Logf("passed with %v", all.exits)
	fmt.Printf(summary, all.seeds, all.failed, from, time.Since(began).Round(time.Second))
}

const summary = "%d seeds, %d failed, from seed %d on, in %s\n"

// batchSeeds bounds the memory of a search. Cobra never frees the flags of a command that has completions.
const batchSeeds = 1000

// searchInBatches runs TestSearch in one process after another, and shows the output of those that fail.
func searchInBatches(t *testing.T) {
	began, total, failed := time.Now(), 0, 0
	for left := *allowed; left > 0; left = *allowed - time.Since(began) {
		out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSearch$", "-scenario="+*only,
			fmt.Sprint("-first=", *first+uint64(total)), fmt.Sprint("-seeds=", batchSeeds), "-time="+left.String(),
		).CombinedOutput()
		counts := regexp.MustCompile(`(?m)^(\d+) seeds, (\d+) failed`).FindSubmatch(out)
		if counts == nil {
			t.Fatalf("the batch after %d seeds has crashed: %v\n%s", total, err, out)
		}
		if err != nil {
			t.Errorf("%s", out)
		}
		ran, _ := strconv.Atoi(string(counts[1])) // both are digits
		bad, _ := strconv.Atoi(string(counts[2]))
		total, failed = total+ran, failed+bad
		fmt.Printf(summary, total, failed, *first, time.Since(began).Round(time.Second))
	}
}

func TestSeedReplays(t *testing.T) {
	count := max(*seeds, 100)
	if testing.Short() {
		count = 15
	}
	scenarios := selected(t)
	for n := *first; n < *first+count; n++ {
		s, seed := nthRun(scenarios, n)
		a, b := strings.Split(watch(t, s, seed).Report(), "\n"), strings.Split(watch(t, s, seed).Report(), "\n")
		for i := range min(len(a), len(b)) {
			if a[i] != b[i] {
				t.Errorf("scenario %s, seed %d differs in line %d:\n%s\n%s", s.Name, seed, i+1, a[i], b[i])
				break
			}
		}
	}
}
