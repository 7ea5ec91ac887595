package tier

import (
	"fmt"
	"strings"
	"testing"
)

func TestSelection(t *testing.T) {
	for _, c := range []struct {
		name, full string
		last       Tier
	}{
		{"", "", CI},
		{"ci", "", CI},
		{"release", "", Release},
		{"weekly", "", Weekly},
		{"", "1", Weekly},
		{"ci", "1", Weekly},
	} {
		t.Setenv("THESEUS_TIER", c.name)
		t.Setenv("THESEUS_FULL", c.full)
		for _, tier := range []Tier{CI, Release, Weekly} {
			want := tier <= c.last
			if got := Runs(tier); got != want {
				t.Errorf("%+v: Runs(%s) = %t", c, tier, got)
			}
			skipped := &skipRecorder{TB: t}
			Need(skipped, tier)
			if saysHow := strings.Contains(skipped.reason, "THESEUS_TIER="+tier.String()); saysHow == want {
				t.Errorf("%+v: Need(%s) skips with the reason %q", c, tier, skipped.reason)
			}
		}
	}
}

type skipRecorder struct {
	testing.TB
	reason string
}

func (r *skipRecorder) Skipf(format string, args ...any) { r.reason = fmt.Sprintf(format, args...) }

func TestMisspelledTier(t *testing.T) {
	t.Setenv("THESEUS_TIER", "relaese")
	t.Setenv("THESEUS_FULL", "1")
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, `"relaese"`) {
			t.Errorf("panic: %s; want one that names the value", got)
		}
	}()
	Runs(CI)
}
