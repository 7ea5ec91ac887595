package explain

import (
	"testing"

	"theseus/glance"
	"theseus/internal/shared/advice"
)

func TestConnectionExamplesUseExplain(t *testing.T) {
	for want, command := range map[string]advice.Next{
		"run theseus explain -f INVENTORY": advice.Command("top", "-f", advice.Inventory),
		"run theseus explain --user NAME":  advice.Command("top", "--user", "NAME"),
		"run theseus top --once":           advice.Command("top", "--once"),
	} {
		next := advice.Run(command)
		got := health(glance.Cluster{Members: []glance.Member{{Advice: next, Next: next.String()}}})[0]
		if got.Next != want || got.Advice.String() != want {
			t.Errorf("got %q and %q, want %q", got.Next, got.Advice, want)
		}
	}
}
