package results

import (
	"testing"
	"time"
)

func TestSlowest(t *testing.T) {
	got := slowest([]Test{
		{Package: "p", Name: "TestFast", Elapsed: time.Second},
		{Package: "p", Name: "TestA", Elapsed: time.Hour},
		{Package: "p", Name: "TestA/x", Elapsed: time.Minute},
		{Package: "p", Name: "TestB", Elapsed: 2 * time.Minute},
	})
	if want := "slow: p TestB (2m0s)\nslow: p TestA/x (1m0s)\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
