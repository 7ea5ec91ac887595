package leaseservice

import (
	"context"
	"net/http/httptest"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/consensus/peer"
	"theseus/internal/etcd/api"
	"theseus/internal/etcd/version"
	"theseus/internal/statemachine/lease"
	"theseus/test/harness/statetest"
)

func TestGrantAvoidsRestoredIDs(t *testing.T) {
	m := newLeader(t)
	m.grant(1, 3600, "a")
	m.grant(2, 3600, "b")
	m = m.restart() // it generates ids from 1
	if resp, err := m.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 60}); err != nil || resp.ID != 3 {
		t.Errorf("granted %v, %v; want lease 3", resp, err)
	}
	expect(t, "an id in use", errOf(m.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: 1, TTL: 60})), api.ErrLeaseExist)
	expect(t, "too long", errOf(m.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: lease.MaxTTL + 1})), api.ErrLeaseTTLTooLarge)
}

// leaderService serves the lease part of the peer API.
type leaderService struct {
	peer.Service
	lessor *Lessor
}

func (leaderService) WaitApplied(context.Context) error { return nil }

func (s leaderService) PrimaryRenew(ctx context.Context, id int64) (int64, error) {
	return s.lessor.RenewHere(ctx, id)
}

func (s leaderService) PrimaryTimeToLive(ctx context.Context, id int64, keys bool) (*pb.LeaseTimeToLiveResponse, error) {
	return s.lessor.TimeToLiveHere(ctx, &pb.LeaseTimeToLiveRequest{ID: id, Keys: keys})
}

func TestFollowerAsksLeader(t *testing.T) {
	leader, follower := newLeader(t), start(t, statetest.New(t))
	server := httptest.NewServer(peer.ServiceHandler(1, leaderService{lessor: leader.lessor}, nil))
	defer server.Close()
	follower.leaderURL = server.URL
	leader.grant(1, 3600, "a")
	ids := make([]int64, forwardsAtOnce+1)
	for i := range ids {
		ids[i] = int64(i + 1)
	}
	answers := follower.LeaseRenewSome(t.Context(), ids...)
	if len(answers) != forwardsAtOnce || answers[0].TTL != 3600 || answers[0].Err != nil {
		t.Fatalf("got %+v, want %d answers, the first with the TTL", answers, forwardsAtOnce)
	}
	expect(t, "unknown lease", answers[1].Err, api.ErrLeaseNotFound)
	if known, unknown := follower.left(1), follower.left(2); known <= 0 || unknown != -1 {
		t.Errorf("seconds left: %d, and %d of an unknown lease", known, unknown)
	}
}

func TestVersionPinIsProtected(t *testing.T) {
	m := newLeader(t)
	m.grant(1, 3600, "a")
	m.asRoot(api.FieldLeaseGrant, &pb.LeaseGrantRequest{ID: version.HoldLease, TTL: 3600})
	if resp, err := m.LeaseLeases(t.Context(), &pb.LeaseLeasesRequest{}); err != nil || len(resp.Leases) != 1 || resp.Leases[0].ID != 1 {
		t.Errorf("listed %v, %v; want only lease 1", resp, err)
	}
	revoke := &pb.LeaseRevokeRequest{ID: version.HoldLease}
	expect(t, "plain revocation", errOf(m.LeaseRevoke(t.Context(), revoke)), errPinned)
	m.asRoot(api.FieldLeaseGrant, &pb.LeaseGrantRequest{ID: version.HoldEndLease, TTL: 3600})
	expect(t, "marked revocation", errOf(m.LeaseRevoke(t.Context(), revoke)), nil)
}

func TestLeasesNeedPermissionOnTheirKeys(t *testing.T) {
	m := newLeader(t)
	m.asRoot(api.FieldAuthUserAdd, &pb.AuthUserAddRequest{Name: "root", HashedPassword: "eA=="})
	m.asRoot(api.FieldAuthUserAdd, &pb.AuthUserAddRequest{Name: "alice", HashedPassword: "eA=="})
	m.asRoot(api.FieldAuthUserGrantRole, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	m.asRoot(api.FieldAuthEnable, &pb.AuthEnableRequest{})
	m.grant(1, 3600, "secret")
	m = m.restart()
	m.lead(2)
	alice := m.as("alice")
	expect(t, "grant without a user", errOf(m.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 3600})), api.ErrUserEmpty)
	expect(t, "grant", errOf(m.LeaseGrant(alice, &pb.LeaseGrantRequest{ID: 2, TTL: 3600})), nil)
	expect(t, "TTL without keys", errOf(m.LeaseTimeToLive(alice, &pb.LeaseTimeToLiveRequest{ID: 1})), nil)
	for what, err := range map[string]error{
		"renew":           errOf(m.LeaseRenew(alice, 1)),
		"revoke":          errOf(m.LeaseRevoke(alice, &pb.LeaseRevokeRequest{ID: 1})),
		"list keys":       errOf(m.LeaseTimeToLive(alice, &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true})),
		"pin the version": errOf(m.LeaseGrant(alice, &pb.LeaseGrantRequest{ID: version.HoldLease, TTL: 3600})),
	} {
		expect(t, what, err, api.ErrPermissionDenied)
	}
	if answers := m.LeaseRenewSome(alice, 2, 1, 2); len(answers) != 1 || answers[0].Err != nil {
		t.Errorf("got %+v; want the batch to end before the forbidden lease", answers)
	}
	expect(t, "revoke as root", errOf(m.LeaseRevoke(m.as("root"), &pb.LeaseRevokeRequest{ID: 1})), nil)
}
