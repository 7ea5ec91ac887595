// Package tier says whether a test runs in CI, or only when it is asked for.
//
// THESEUS_TIER selects ci (the default) or long, which includes the tests of CI. The release check names its cases in
// the long tier.
package tier

import (
	"fmt"
	"os"
	"testing"
)

// Tier is a set of tests.
type Tier int

const (
	// CI runs on every change.
	CI Tier = iota
	// Long adds real hosts, kills at every step, old releases, wide matrices and large data.
	Long
)

// Runs reports whether the selected tier includes the given one. It panics if THESEUS_TIER names no tier,
// because the run would otherwise pass with fewer tests than were asked for.
func Runs(tier Tier) bool {
	switch name := os.Getenv("THESEUS_TIER"); name {
	case "", "ci":
		return tier == CI
	case "long":
		return true
	default:
		panic(fmt.Sprintf("THESEUS_TIER is %q; use ci or long", name))
	}
}

// Need skips a test unless the selected tier includes the given one.
func Need(t testing.TB, tier Tier) {
	t.Helper()
	if !Runs(tier) {
		t.Skipf("in the long tier; THESEUS_TIER=long runs it")
	}
}
