package survey

import (
	"net"
	"path/filepath"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

func TestAStoppedMemberIsNotAwaited(t *testing.T) {
	endpoint := "http://" + net.JoinHostPort(cluster.FreeHost(t), "2379")
	inv := &inventory.Inventory{Members: []inventory.Member{{Name: "m1", Endpoint: endpoint}}}
	inv.Auth.User, inv.Auth.PasswordFile = "root", filepath.Join(t.TempDir(), "missing") // a request would fail on this
	p, err := NewProbe(inv)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	p.responded.Store("m1", true)
	p.Stopped("m1")
	if got, want := p.Look(t.Context(), "m1"), p.Unreachable(t.Context(), "m1"); got.Cause != facts.Unreachable || got.Err != want.Cause {
		t.Errorf("got %q, want the result of one attempt to connect: %q", got.Err, want.Cause)
	}
}
