package glance

import (
	"testing"

	"theseus/internal/facts"
)

func TestOutsiderIsShownAsBlocked(t *testing.T) {
	peers := []facts.Peer{{ID: 3, Name: "c", Peers: []string{"http://c:2"}}}
	for endpoint, want := range map[string]bool{"http://c:1": true, "http://d:1": false} {
		views := []facts.Member{{Endpoint: endpoint, Err: "unavailable", HealthCause: facts.Blocked}}
		identifyBlocked(peers, views)
		if got := settle(peers, views)[0]; (got.HealthCause == facts.Blocked) != want {
			t.Errorf("%s: got %+v", endpoint, got)
		}
	}
}
