package recovery

import (
	"testing"

	"theseus/internal/ops/inventory"
)

func TestUnmarkedStandbyGetsNoVote(t *testing.T) {
	for name, c := range map[string]struct {
		limit, firstLeft int
		marked, refused  bool
	}{
		"unmarked standby":     {limit: 2, refused: true},
		"marked standby":       {limit: 2, marked: true},
		"learner that joins":   {limit: 1},
		"only standby is left": {limit: 2, firstLeft: 2},
	} {
		sites, old := stopped(10, 10, 10), roster(3)
		old[2].IsLearner, sites[2].Settings.MaxLearners = true, c.limit
		inv := &inventory.Inventory{Members: []inventory.Member{{Name: "m3", Standby: c.marked}}}
		if err := checkUnmarked(inv, sites[c.firstLeft:], old); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
