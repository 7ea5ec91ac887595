package rollout

import (
	"testing"

	"theseus/upgrade/plan"
	"theseus/version"
)

func TestAMissingVersionDoesNotMeanEtcd(t *testing.T) {
	swap := plan.Step{ID: "swap", Kind: plan.Swap, Member: "a", Target: &plan.Target{Theseus: true}}
	done := &progress{Done: map[string]bool{swap.ID: true}}
	for name, c := range map[string]struct {
		seen    view
		theseus bool
	}{
		"only the status":     {view{Name: "a", Server: version.V3_7}, true},
		"outside of the plan": {view{Name: "b", Server: version.V3_7}, true},
		"no response":         {view{Name: "a", Err: "connection refused"}, true},
		"etcd again":          {view{Name: "a", Server: version.V3_6, Cluster: version.V3_6}, false},
	} {
		got := exposed(nil, []view{c.seen}, []plan.Step{swap}, done)
		if len(got) != 1 || got[0].Theseus != c.theseus {
			t.Errorf("%s: got %+v, want Theseus to be %t", name, got, c.theseus)
		}
	}
}
