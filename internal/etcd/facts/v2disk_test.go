package facts

import (
	"testing"

	"theseus/internal/etcd/version"
)

func TestNeedsSnapshot_etcd37(t *testing.T) {
	announced, requested := V2Disk{Entries: true}, V2Disk{Entries: true, Requests: true}
	if !announced.NeedsSnapshot(version.V(3, 7, 3)) || announced.NeedsSnapshot(version.V(3, 7, 4)) {
		t.Error("only 3.7.0 to 3.7.3 exit on a member's attributes")
	}
	if !requested.NeedsSnapshot(version.V(3, 7, 5)) {
		t.Error("every 3.7 exits on a client's v2 request")
	}
}
