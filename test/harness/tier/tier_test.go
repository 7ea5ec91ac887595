package tier

import (
	"fmt"
	"strings"
	"testing"
)

func TestSelection(t *testing.T) {
	for name, last := range map[string]Tier{"": CI, "ci": CI, "long": Long} {
		t.Setenv("THESEUS_TIER", name)
		for _, tier := range []Tier{CI, Long} {
			want := tier <= last
			if got := Runs(tier); got != want {
				t.Errorf("%q: Runs(%d) = %t", name, tier, got)
			}
			skipped := &skipRecorder{TB: t}
			Need(skipped, tier)
			if saysHow := strings.Contains(skipped.reason, "THESEUS_TIER=long"); saysHow == want {
				t.Errorf("%q: Need(%d) skips with the reason %q", name, tier, skipped.reason)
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
	t.Setenv("THESEUS_TIER", "release")
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, `"release"`) {
			t.Errorf("panic: %s; want one that names the value", got)
		}
	}()
	Runs(CI)
}
