package leaseservice

import (
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/api"
	"theseus/internal/serving/leaseservice/timers"
	"theseus/test/harness/statetest"
)

// pass advances the fake clock, and waits until the member has done what was due.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// expiresIn checks that all leases last for d, and are gone within a tick after that.
func (m *testMember) expiresIn(d time.Duration) {
	m.t.Helper()
	n := m.leases()
	if pass(d - time.Millisecond); m.leases() != n || n == 0 {
		m.t.Fatalf("%d of %d leases are left just before %s have passed", m.leases(), n, d)
	}
	if pass(timers.TickEvery + time.Millisecond); m.leases() != 0 {
		m.t.Fatalf("%d leases outlive %s", m.leases(), d)
	}
}

func TestExpiryFollowsLastRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newLeader(t)
		m.grant(1, 10, "a")
		revision := m.store.Revision()
		pass(7 * time.Second)
		if left := m.left(1); left != 3 {
			t.Errorf("%d seconds left, want 3", left)
		}
		if ttl, err := m.LeaseRenew(t.Context(), 1); ttl != 10 || err != nil {
			t.Errorf("renewed for %d seconds, %v", ttl, err)
		}
		m.expiresIn(10 * time.Second)
		if m.left(1) != -1 || m.store.Revision() != revision+1 {
			t.Errorf("TTL %d at revision %d; want -1, and the key deleted at %d", m.left(1), m.store.Revision(), revision+1)
		}
		expect(t, "late renewal", errOf(m.LeaseRenew(t.Context(), 1)), api.ErrLeaseNotFound)
	})
}

// After a recovery or a restore, clients need the whole TTL to reconnect, however long the cluster was down.
func TestNewLeaderGivesFullTTL(t *testing.T) {
	for name, loseLeader := range map[string]func(*testMember) *testMember{
		"election": func(m *testMember) *testMember { m.lead(0); return m },
		"restart":  (*testMember).restart,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newLeader(t)
				m.grant(1, 10, "a")
				pass(9 * time.Second)
				m = loseLeader(m)
				pass(time.Minute)
				expect(t, "renewal without a leader", errOf(m.LeaseRenew(t.Context(), 1)), api.ErrNoLeader)
				m.lead(1_000_000)
				resp, err := m.LeaseTimeToLive(t.Context(), &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true})
				if err != nil || resp.TTL < 10 || resp.GrantedTTL != 10 || len(resp.Keys) != 1 {
					t.Errorf("under the new leader: %v, %v", resp, err)
				}
				m.expiresIn(10*time.Second + electionTimeout)
			})
		})
	}
}

func TestNewLeaderWithManyLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 2*clocksAtOnce + 1
		m := start(t, statetest.New(t))
		for id := range int64(n) {
			m.asRoot(api.FieldLeaseGrant, &pb.LeaseGrantRequest{ID: id + 1, TTL: 10})
		}
		m.stop() // so that the background job cannot start the clocks first
		m.lead(2)
		if ttl, err := m.LeaseRenew(t.Context(), n); ttl != 10 || err != nil || m.left(1) < 10 {
			t.Errorf("before all clocks run: renewed for %d seconds, %v; another has %d left", ttl, err, m.left(1))
		}
		m = m.restart()
		m.lead(3)
		m.expiresIn(10*time.Second + electionTimeout)
	})
}

func TestCheckpointOutlivesRestart(t *testing.T) {
	const ttl = 2 * timers.CheckpointEvery
	for _, renewed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m, want := newLeader(t), ttl-timers.CheckpointEvery
			m.grant(1, int64(ttl/time.Second), "a")
			pass(timers.CheckpointEvery + time.Minute)
			if renewed {
				want = ttl
				expect(t, "renewal", errOf(m.LeaseRenew(t.Context(), 1)), nil)
			}
			m = m.restart()
			m.lead(2)
			if left := time.Duration(m.left(1)) * time.Second; left != want+electionTimeout {
				t.Errorf("renewed after the checkpoint: %t; %s left, want %s", renewed, left, want+electionTimeout)
			}
		})
	}
}

func TestDeposedLeaderDoesNotRenew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newLeader(t)
		m.grant(1, 10, "a")
		m.noQuorum.Store(true)
		done := make(chan error, 1)
		go func() { done <- errOf(m.lessor.RenewHere(t.Context(), 1)) }()
		round := <-m.rounds
		if pass(time.Second); len(done) > 0 {
			t.Fatalf("answered without a quorum: %v", <-done)
		}
		round.Ready(api.ErrLeaderChanged)
		expect(t, "renewal", <-done, timers.ErrNotPrimary)
	})
}
