package leaseservice

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"theseus/internal/consensus/node"
	"theseus/internal/consensus/peer"
	"theseus/internal/etcd/api"
	"theseus/internal/etcd/version"
	"theseus/internal/serving/authservice"
	"theseus/internal/serving/inflight"
	"theseus/internal/serving/leaseservice/timers"
	"theseus/internal/statemachine/applied"
	"theseus/internal/statemachine/lease"
	"theseus/internal/statemachine/machine"
	"theseus/test/harness/statetest"
)

const electionTimeout = time.Second

// testMember is a member without Raft: the real state machine applies each proposal at once. The
// test says when it leads.
type testMember struct {
	*Leases
	*authservice.Identities
	t         *testing.T
	store     *statetest.Store
	stop      func()
	running   sync.WaitGroup
	term      atomic.Uint64 // that it leads
	lastID    atomic.Int64
	noQuorum  atomic.Bool // read-index rounds go to rounds, for the test to answer
	rounds    chan inflight.Read
	leaderURL string
}

// newLeader returns the leader of term 1 of an empty cluster.
func newLeader(t *testing.T) *testMember {
	m := start(t, statetest.New(t))
	m.lead(1)
	return m
}

func start(t *testing.T, store *statetest.Store) *testMember {
	t.Helper()
	m := &testMember{t: t, store: store, rounds: make(chan inflight.Read, 1)}
	var err error
	if m.Identities, err = authservice.NewIdentities(&store.State, m, "simple", 0); err != nil {
		t.Fatal(err)
	}
	m.Leases = NewLeases(New(m, Options{
		Tenure: timers.Options{Extension: electionTimeout, Checkpoints: true}, State: &store.State,
		Client: peer.NewClient(nil, time.Minute, ""), RequestTimeout: time.Minute, Log: zap.NewNop(),
	}))
	ctx, cancel := context.WithCancel(t.Context())
	m.running.Go(func() { m.lessor.Run(ctx) })
	m.stop = func() { cancel(); m.running.Wait() }
	t.Cleanup(m.stop)
	return m
}

// restart returns the member after a restart on its data. It does not lead.
func (m *testMember) restart() *testMember {
	m.stop()
	return start(m.t, m.store.Restart())
}

// lead makes the member the leader of a term, or a follower if term is 0.
func (m *testMember) lead(term uint64) {
	m.term.Store(term)
	m.lessor.Lead(term)
	m.lessor.Started(term)
}

// grant grants a lease and attaches a key to it.
func (m *testMember) grant(id, ttl int64, key string) {
	m.t.Helper()
	m.asRoot(api.FieldLeaseGrant, &pb.LeaseGrantRequest{ID: id, TTL: ttl})
	m.asRoot(api.FieldPut, &pb.PutRequest{Key: []byte(key), Lease: id})
}

func (m *testMember) asRoot(field int, r proto.Message) {
	m.t.Helper()
	if _, err := m.apply(field, r, m.RootHeader()); err != nil {
		m.t.Fatal(err)
	}
}

// left returns the seconds that a lease has left, or -1 if it is gone.
func (m *testMember) left(id int64) int64 {
	m.t.Helper()
	resp, err := m.LeaseTimeToLive(m.as("root"), &pb.LeaseTimeToLiveRequest{ID: id})
	if err != nil {
		m.t.Fatal(err)
	}
	return resp.TTL
}

func (m *testMember) leases() int { return m.store.Now().Machine.Leases().Len() }

// as returns the context of a client with a user's certificate.
func (m *testMember) as(user string) context.Context {
	return authservice.WithCredentials(m.t.Context(), authservice.Credentials{CommonName: user})
}

func expect(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func errOf[T any](_ T, err error) error { return err }

func (*testMember) Header(int64) *pb.ResponseHeader              { return &pb.ResponseHeader{} }
func (*testMember) Fenced() error                                { return nil }
func (*testMember) LinearizableReadNotify(context.Context) error { return nil }
func (*testMember) WaitApplied(context.Context, uint64) error    { return nil }
func (*testMember) Allowed(version.Feature) bool                 { return true }
func (*testMember) Admit() error                                 { return nil }
func (*testMember) AdmitSpace(proto.Message) error               { return nil }
func (*testMember) PinUnlisted(context.Context) bool             { return false }
func (*testMember) DateToken(context.Context, string)            {}
func (m *testMember) Commit() uint64                             { return m.store.Applied.Current() }
func (m *testMember) NewLease() int64                            { return m.lastID.Add(1) }

func (m *testMember) StartRead(r inflight.Read) {
	if m.noQuorum.Load() {
		m.rounds <- r
		return
	}
	r.Ready(nil)
}

func (m *testMember) Forward(ctx context.Context, ask func(context.Context, string) error, _ func(error) bool) error {
	if m.leaderURL == "" {
		return api.ErrNoLeader
	}
	return ask(ctx, m.leaderURL)
}

func (m *testMember) Request(ctx context.Context, field int, r proto.Message, check authservice.Check) (proto.Message, error) {
	h, err := m.Identify(ctx, authservice.CredentialsOf(ctx))
	if err == nil {
		err = m.store.Holding(func(st *applied.Store) error { return check(st, h) })
	}
	if err != nil {
		return nil, err
	}
	return m.apply(field, r, h)
}

func (m *testMember) ProposeAsRoot(term uint64, field int, r proto.Message, w inflight.Waiter) {
	m.running.Go(func() { // the caller holds the lessor's lock
		o := inflight.Outcome{Err: node.ErrDeposed}
		if term == m.term.Load() {
			o.Resp, o.Err = m.apply(field, r, m.RootHeader())
		}
		w.Done(o)
	})
}

func (m *testMember) apply(field int, r proto.Message, h *pb.RequestHeader) (proto.Message, error) {
	result := m.store.Apply(field, r, h)
	for _, e := range result.Effects {
		switch e := e.(type) {
		case machine.LeaseGranted:
			m.lessor.Granted(e.Lease)
		case machine.LeaseRevoked:
			m.lessor.Revoked([]int64{e.ID})
		case machine.LeaseCheckpointed:
			m.lessor.Checkpointed(lease.Lease{ID: e.ID, Remaining: e.Remaining})
		}
	}
	return result.Resp, result.Err
}
