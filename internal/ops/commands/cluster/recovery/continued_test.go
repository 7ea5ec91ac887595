package recovery

import (
	"strings"
	"testing"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/inventory"
)

func TestAFailedSalvageOfNewerDataNamesItsCause(t *testing.T) {
	sites := stopped(5, 5, 0)
	sites[1].Data = nil
	sites[1].Fault = "its database is damaged"
	sites[1].Usage.Bytes = 1 << 60 // no disk has room for the copy
	env := &frame.Env{Inventory: &inventory.Inventory{}}
	noArchive := func() (backup.Located, error) { return backup.Located{}, errNoArchive }
	if err := new(recoverJob).salvageNewer(t.Context(), env, sites, t.TempDir(), noArchive); err != nil {
		t.Fatalf("the survivor is blocked: %v", err)
	}
	for _, text := range []string{avoidable(sites, choice{Source: &sites[0]}, nil, command)[0].Why, lessThanPlanned(sites)} {
		if !strings.Contains(text, "m2 could not be salvaged") || !strings.Contains(text, "the working copies need") {
			t.Errorf("the cause is missing in %q", text)
		}
	}
}
