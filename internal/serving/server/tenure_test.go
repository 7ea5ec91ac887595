package server

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/consensus/node"
	"theseus/internal/etcd/api"
	"theseus/test/harness/short"
)

// TestRenewalNeedsQuorum: a leader that has lost its followers, and may have been deposed
// without having heard of it, neither renews a lease nor says that there is none.
func TestRenewalNeedsQuorum(t *testing.T) {
	short.SkipSlow(t)
	c := newCluster(t, 3, func(_ int, o *Options) { o.ElectionTicks = 500 })
	lead := c.leader()
	grant, err := lead.LeaseGrant(lead.context(), &pb.LeaseGrantRequest{TTL: 100})
	if err != nil {
		t.Fatal(err)
	}
	if ttl, err := lead.LeaseRenew(lead.context(), grant.ID); ttl != 100 || err != nil {
		t.Fatalf("renewed to %d, %v", ttl, err)
	}
	for _, m := range c.members {
		if m != lead {
			m.stop() // not cut off by RemovePeer: who is not known any more dials, and is answered as a remote
		}
	}
	if lead.Leader() != lead.ID() {
		t.Fatal("the leader has noticed before it was asked: its election timeout is too short for this test")
	}
	var wg sync.WaitGroup
	for name, id := range map[string]int64{"a lease": grant.ID, "no lease": grant.ID + 1} {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			ttl, err := lead.LeaseRenew(ctx, id)
			if err == nil || errors.Is(err, api.ErrLeaseNotFound) {
				t.Errorf("%s: without a quorum the renewal is answered: %d, %v", name, ttl, err)
			}
		})
	}
	wg.Wait()
}

// TestTermDies: what was begun as leader of a term is not passed on to the next leader.
func TestTermDies(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.eventually("connections", func() bool { // leadership is handed to nobody else
		for _, m := range c.members {
			if m.transport.ActivePeers() < 2 {
				return false
			}
		}
		return true
	})
	lead, next := c.leader(), c.follower()
	grant, err := lead.LeaseGrant(lead.context(), &pb.LeaseGrantRequest{TTL: 100})
	if err != nil {
		t.Fatal(err)
	}
	ctx, leads := lead.forUpkeep().Leading(lead.context())
	if !leads {
		t.Fatal("the leader does not lead")
	}
	if _, leads := next.forUpkeep().Leading(next.context()); leads {
		t.Error("a follower leads")
	}
	if _, err := lead.MoveLeader(lead.context(), &pb.MoveLeaderRequest{TargetID: next.ID()}); err != nil {
		t.Fatal(err)
	}
	revoke := api.Canonical(&pb.LeaseRevokeRequest{ID: grant.ID})
	for range 2 { // under the new leader, and when it leads itself again
		if o := lead.requestAs(ctx, lead.RootHeader(), api.FieldLeaseRevoke, revoke, nil); !errors.Is(o.Err, node.ErrDeposed) {
			t.Errorf("proposed as leader of a term that is over: %v", o.Err)
		}
		if err := lead.PromoteHere(ctx, 42); lead != c.leader() && err != api.ErrNotLeader {
			t.Errorf("promote at a follower: %v", err)
		}
		if c.leader() == next {
			if _, err := next.MoveLeader(next.context(), &pb.MoveLeaderRequest{TargetID: lead.ID()}); err != nil {
				t.Fatal(err)
			}
		}
	}
	left, err := next.LeaseTimeToLive(next.context(), &pb.LeaseTimeToLiveRequest{ID: grant.ID})
	if err != nil || left.TTL < 90 {
		t.Errorf("the lease has %v, %v left", left, err)
	}
}

// TestLeasePermissions: to keep a lease alive is to write all of its keys, to list leases
// to read the keys of all.
func TestLeasePermissions(t *testing.T) {
	c := newCluster(t, 1, nil)
	m := c.leader()
	for id, key := range map[int64]string{11: "a", 12: "z", 13: ""} {
		if _, err := m.LeaseGrant(m.context(), &pb.LeaseGrantRequest{ID: id, TTL: 100}); err != nil {
			t.Fatal(err)
		}
		if key != "" {
			if _, err := m.Put(m.context(), &pb.PutRequest{Key: []byte(key), Lease: id}, nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	m.enableAuth()
	alice, root := m.as("alice", "alice"), m.as("root", "root")
	for _, x := range []struct {
		who  string
		ctx  context.Context
		id   int64
		want error
	}{
		{"nobody", m.context(), 11, api.ErrUserEmpty}, {"nobody", m.context(), 13, api.ErrUserEmpty},
		{"alice", alice, 11, nil}, {"alice", alice, 12, api.ErrPermissionDenied}, {"alice", alice, 13, nil}, {"alice", alice, 14, api.ErrLeaseNotFound},
		{"root", root, 11, nil}, {"root", root, 12, nil},
	} {
		if _, err := m.LeaseRenew(x.ctx, x.id); err != x.want {
			t.Errorf("%s keeps lease %d alive: %v, want %v", x.who, x.id, err, x.want)
		}
	}
	for who, x := range map[string]struct {
		ctx  context.Context
		want error
	}{"nobody": {m.context(), api.ErrUserEmpty}, "alice": {alice, api.ErrPermissionDenied}, "root": {root, nil}} {
		if _, err := m.LeaseLeases(x.ctx, &pb.LeaseLeasesRequest{}); err != x.want {
			t.Errorf("%s lists leases: %v, want %v", who, err, x.want)
		}
	}
}
