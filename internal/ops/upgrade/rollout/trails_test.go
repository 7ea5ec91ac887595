package rollout

import (
	"slices"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/upgrade/plan"
)

// A rollback to 3.4 must not restore what only 3.3 accepts.
func TestSwapBackReversesOnlyTheLaterEdits(t *testing.T) {
	etcd := func(minor int) *plan.Target { return &plan.Target{Version: version.V(3, minor, 1)} }
	var steps []plan.Step
	for minor := 3; minor < 6; minor++ {
		steps = append(steps, plan.Step{Kind: plan.Swap, Member: "a", Before: etcd(minor), Target: etcd(minor + 1),
			Settings: &setting.Translation{}})
	}
	for minor, want := range map[int][]string{
		3: {"3.3 to 3.4", "3.4 to 3.5", "3.5 to 3.6"}, 4: {"3.4 to 3.5", "3.5 to 3.6"}, 2: nil,
	} {
		if got := reversedBy(steps, plan.Step{Member: "a", Before: etcd(6), Target: etcd(minor)}); !slices.Equal(got, want) {
			t.Errorf("to 3.%d: %q", minor, got)
		}
	}
	if got := reversedBy(steps, plan.Step{Member: "a", Before: etcd(4), Target: etcd(3)}); !slices.Equal(got, []string{"3.3 to 3.4"}) {
		t.Errorf("in the last of several steps: %q", got)
	}
}
