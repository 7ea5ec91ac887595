// Package tier says how often a test runs: in CI, before a release, or weekly.
//
// THESEUS_TIER selects ci (the default), release or weekly. Each tier includes those before it.
// THESEUS_FULL=1 selects everything, like weekly. No other package reads these variables.
package tier

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

// Tier is a set of tests.
type Tier int

const (
	// CI runs on every change.
	CI Tier = iota
	// Release adds what must pass before a release: upgrades and rollbacks on every layout, emergencies, kills at
	// every step, the compatibility promises, procedures, simulators and packages.
	Release
	// Weekly adds the wide version matrices, long runs of seeds and large data.
	Weekly
)

var names = []string{CI: "ci", Release: "release", Weekly: "weekly"}

func (t Tier) String() string { return names[t] }

// Runs reports whether the selected tier includes the given one. It panics if THESEUS_TIER names no tier,
// because the run would otherwise pass with fewer tests than were asked for.
func Runs(tier Tier) bool {
	selected, err := parse(os.Getenv("THESEUS_TIER"))
	if err != nil {
		panic(err)
	}
	return tier <= selected || os.Getenv("THESEUS_FULL") != ""
}

// Need skips a test unless the selected tier includes the given one.
func Need(t testing.TB, tier Tier) {
	t.Helper()
	if !Runs(tier) {
		t.Skipf("in the %[1]s tier; THESEUS_TIER=%[1]s runs it", tier)
	}
}

func parse(name string) (Tier, error) {
	if name == "" {
		return CI, nil
	}
	i := slices.Index(names, name)
	if i < 0 {
		return CI, fmt.Errorf("THESEUS_TIER is %q; use one of %q", name, names)
	}
	return Tier(i), nil
}
