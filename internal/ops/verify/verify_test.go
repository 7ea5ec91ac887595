package verify

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/facts"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/safety"
	"theseus/internal/ops/survey"
)

func TestNewWritesDoNotHideALowerRevision(t *testing.T) {
	want := safety.Result{Cluster: 1, Revision: 10, Members: []safety.Expected{{Name: "m1", State: safety.Serving}}}
	for name, c := range map[string]struct {
		perLook  int64
		verified bool
	}{"it was applying its log": {5, true}, "clients write to an older copy": {1, false}} {
		synctest.Test(t, func(t *testing.T) {
			view := facts.Member{Name: "m1", ID: 1, Leader: 1, ClusterID: 1, Healthy: true}
			v := Verifier{Hosts: survey.Hosts{Inventory: new(inventory.Inventory)}, Limits: facts.Limits{Catchup: time.Minute}}
			v.Look = func(context.Context) survey.Cluster {
				view.Revision += c.perLook
				return survey.Cluster{Views: []facts.Member{view}, Leader: survey.Member{View: view}}
			}
			if err := v.Verify(t.Context(), want); (err == nil) != c.verified {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
