package server

import (
	"context"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/api"
	"theseus/internal/serving/authservice"
	"theseus/internal/serving/inflight"
	"theseus/internal/serving/watch"
	"theseus/test/harness/short"
)

// lag keeps a member from applying anything until the returned function is called. Raft
// goes on: the member knows what is committed.
func (m *testMember) lag() (catchUp func()) {
	m.state.Writer.Lock()
	done := false
	catchUp = func() {
		if !done {
			done = true
			m.state.Writer.Unlock()
		}
	}
	m.t.Cleanup(catchUp)
	return catchUp
}

// ask runs something at a member that lags, lets the member apply what it has missed
// once the call waits for that, and returns what became of the call.
func (m *testMember) ask(catchUp func(), fn func(ctx context.Context) error) error {
	m.t.Helper()
	got := make(chan error, 1)
	_, _, others := m.reads.Waiting() // the member asks for itself, too
	go func() { got <- fn(m.context()) }()
	(&testCluster{t: m.t}).eventually("the call to wait or to end", func() bool {
		_, _, applying := m.reads.Waiting()
		return applying > others || len(got) > 0
	})
	catchUp()
	return <-got
}

// TestReadsAtLaggingMember reads without a login at a member that has not applied yet
// that authentication was turned on, and what was written afterwards.
func TestReadsAtLaggingMember(t *testing.T) {
	short.SkipSlow(t)
	read := &pb.RangeRequest{Key: []byte("secret")}
	get := []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: read}}}
	var lease int64
	for _, tt := range []struct {
		what string
		call func(ctx context.Context, m *testMember) error
	}{
		{"Range", func(ctx context.Context, m *testMember) error { return second(m.Range(ctx, read)) }},
		{"StartRange", func(_ context.Context, m *testMember) error {
			return started(func(w inflight.Waiter) { m.StartRange(authservice.Credentials{}, read, w) })
		}},
		{"Txn", func(ctx context.Context, m *testMember) error {
			return second(m.Txn(ctx, &pb.TxnRequest{Success: get}, nil))
		}},
		{"StartTxn", func(_ context.Context, m *testMember) error {
			return started(func(w inflight.Waiter) { m.StartTxn(authservice.Credentials{}, &pb.TxnRequest{Success: get}, nil, w) })
		}},
		{"LeaseTimeToLive", func(ctx context.Context, m *testMember) error {
			return second(m.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease, Keys: true}))
		}},
		{"LeaseLeases", func(ctx context.Context, m *testMember) error {
			return second(m.LeaseLeases(ctx, &pb.LeaseLeasesRequest{}))
		}},
		{"UserList", func(ctx context.Context, m *testMember) error {
			return second(m.UserList(ctx, &pb.AuthUserListRequest{}))
		}},
		{"Alarm", func(ctx context.Context, m *testMember) error {
			return second(m.Alarm(ctx, &pb.AlarmRequest{}))
		}},
		{"Downgrade", func(ctx context.Context, m *testMember) error {
			return second(m.Downgrade(ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.6.0"}))
		}},
		{"MemberList", func(ctx context.Context, m *testMember) error {
			return second(m.MemberList(ctx, &pb.MemberListRequest{Linearizable: true}))
		}},
		{"ExpectTransfer", func(ctx context.Context, m *testMember) error { return m.ExpectTransfer(ctx) }},
		{"MemberUpdate", func(ctx context.Context, m *testMember) error {
			return second(m.MemberUpdate(ctx, &pb.MemberUpdateRequest{ID: m.ID(), PeerURLs: m.o.PeerURLs}))
		}},
	} {
		t.Run(tt.what, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			lead, follower := c.leader(), c.follower()
			<-follower.Ready()
			grant, err := lead.LeaseGrant(lead.context(), &pb.LeaseGrantRequest{TTL: 100})
			must(t, err)
			lease = grant.ID
			follower.get("a") // it knows of the lease
			catchUp := follower.lag()
			lead.enableAuth()
			_, err = lead.Put(lead.as("root", "root"), &pb.PutRequest{Key: []byte("secret"), Lease: lease}, nil)
			must(t, err)
			if follower.AuthOn() {
				t.Fatal("the follower does not lag")
			}
			if err := follower.ask(catchUp, func(ctx context.Context) error { return tt.call(ctx, follower) }); err != api.ErrUserEmpty {
				t.Errorf("nobody in particular at a member that lags: %v, want %v", err, api.ErrUserEmpty)
			}
		})
	}
}

// TestMoveLeaderAtLaggingLeader moves leadership without a login from a leader that has
// not applied yet that authentication was turned on.
func TestMoveLeaderAtLaggingLeader(t *testing.T) {
	c, _ := patientCluster(t) // any other leader hands over once it has lagged for a second
	lead, follower := c.leader(), c.follower()
	catchUp := lead.lag()
	follower.enableAuth()
	err := lead.ask(catchUp, func(ctx context.Context) error {
		return second(lead.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: follower.ID()}))
	})
	if err != api.ErrUserEmpty {
		t.Errorf("%v, want %v", err, api.ErrUserEmpty)
	}
}

// started waits for the outcome of one of the Start methods.
func started(start func(w inflight.Waiter)) error {
	w := newCall()
	start(w)
	return (<-w.ch).Err
}

// TestRevokedAtLaggingMember reads with a login whose permission is gone by the time that
// the member has caught up.
func TestRevokedAtLaggingMember(t *testing.T) {
	c := newCluster(t, 3, nil)
	lead, follower := c.leader(), c.follower()
	lead.enableAuth()
	alice := authservice.CredentialsOf(follower.as("alice", "alice"))
	root := lead.as("root", "root")
	catchUp := follower.lag()
	_, err := lead.UserRevokeRole(root, &pb.AuthUserRevokeRoleRequest{Name: "alice", Role: "ab"})
	must(t, err)
	_, err = lead.Put(root, &pb.PutRequest{Key: []byte("a1")}, nil)
	must(t, err)
	err = follower.ask(catchUp, func(context.Context) error {
		return started(func(w inflight.Waiter) { follower.StartRange(alice, &pb.RangeRequest{Key: []byte("a1")}, w) })
	})
	if err != api.ErrPermissionDenied {
		t.Errorf("a revoked permission: %v, want %v", err, api.ErrPermissionDenied)
	}
}

// watched makes a watcher as rpc does, of all that there ever was of the key.
func (m *testMember) watched(ctx context.Context, key string) *watch.Stream {
	m.t.Helper()
	check, err := m.AuthorizeWatch(ctx, []byte(key), nil)
	must(m.t, err)
	s := m.WatchHub().NewStream()
	m.t.Cleanup(s.Close)
	s.CreateIf(&pb.WatchCreateRequest{Key: []byte(key), StartRevision: 1}, func() string {
		if err := check(); err != nil {
			return err.Error()
		}
		return ""
	})
	return s
}

// TestWatchAtLaggingMember makes watchers at a member that has not applied yet that
// authentication was turned on.
func TestWatchAtLaggingMember(t *testing.T) {
	c := newCluster(t, 3, nil)
	lead, follower := c.leader(), c.follower()
	before := follower.watched(follower.context(), "a1")
	follower.get("a")
	catchUp := follower.lag()
	lead.enableAuth()
	root := lead.as("root", "root")
	token := authservice.CredentialsOf(lead.as("alice", "alice"))
	_, err := lead.Put(root, &pb.PutRequest{Key: []byte("a1"), Value: []byte("secret")}, nil)
	must(t, err)
	if follower.AuthOn() {
		t.Fatal("the follower does not lag")
	}
	nobody := follower.watched(follower.context(), "a1")
	named := make(chan *watch.Stream, 1)
	go func() { named <- follower.watched(authservice.WithCredentials(follower.context(), token), "a1") }()
	catchUp()
	until := func(s *watch.Stream, want, never string) {
		t.Helper()
		for got := ""; !strings.Contains(got, want); {
			msgs, err := s.Next(follower.context())
			must(t, err)
			for _, msg := range msgs {
				got += string(msg)
			}
			if strings.Contains(got, never) {
				t.Fatalf("a watcher was sent %q before %q", never, want)
			}
		}
	}
	until(before, api.ErrUserEmpty.Error(), "secret")
	until(nobody, api.ErrUserEmpty.Error(), "secret")
	until(<-named, "secret", "etcdserver: ")
}

// TestWritesAtLaggingMember writes at a member that has not applied yet what a write
// hangs on: a revision that it reads, the branch that it takes, a permission.
func TestWritesAtLaggingMember(t *testing.T) {
	at := func(rev int64) []*pb.RequestOp {
		return []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("a"), Revision: rev}}},
			{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a2")}}},
		}
	}
	created := &pb.Compare{Target: pb.Compare_CREATE, Result: pb.Compare_EQUAL, Key: []byte("a1"), TargetUnion: &pb.Compare_CreateRevision{}}
	put := at(0)[1:]
	for _, tt := range []struct {
		what string
		auth bool
		call func(ctx context.Context, m *testMember, rev int64) error
		want error
	}{
		{"a revision that is there", false, func(ctx context.Context, m *testMember, rev int64) error {
			return second(m.Txn(ctx, &pb.TxnRequest{Success: at(rev)}, nil))
		}, nil},
		{"a revision that is there, by StartTxn", false, func(_ context.Context, m *testMember, rev int64) error {
			return started(func(w inflight.Waiter) {
				m.StartTxn(authservice.Credentials{}, &pb.TxnRequest{Success: at(rev)}, nil, w)
			})
		}, nil},
		{"a revision that is not", false, func(ctx context.Context, m *testMember, rev int64) error {
			return second(m.Txn(ctx, &pb.TxnRequest{Success: at(rev + 1)}, nil))
		}, api.ErrFutureRev},
		{"a branch that is not taken", false, func(ctx context.Context, m *testMember, rev int64) error {
			return second(m.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{created}, Success: at(rev + 9), Failure: put}, nil))
		}, nil},
		{"a new permission", true, func(ctx context.Context, m *testMember, _ int64) error {
			ctx = authservice.WithCredentials(ctx, authservice.Credentials{CommonName: "alice"})
			return second(m.Put(ctx, &pb.PutRequest{Key: []byte("c1")}, nil))
		}, nil},
		{"no permission", true, func(ctx context.Context, m *testMember, _ int64) error {
			ctx = authservice.WithCredentials(ctx, authservice.Credentials{CommonName: "alice"})
			return second(m.Put(ctx, &pb.PutRequest{Key: []byte("x")}, nil))
		}, api.ErrPermissionDenied},
	} {
		t.Run(tt.what, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			lead, follower := c.leader(), c.follower()
			ctx := lead.context()
			if tt.auth {
				lead.enableAuth()
				ctx = lead.as("root", "root")
				must(t, second(follower.Range(authservice.WithCredentials(ctx, authservice.Credentials{CommonName: "root"}), &pb.RangeRequest{Key: []byte("a")})))
			} else {
				follower.get("a")
			}
			catchUp := follower.lag()
			resp, err := lead.Put(ctx, &pb.PutRequest{Key: []byte("a1")}, nil)
			must(t, err)
			if tt.auth {
				_, err := lead.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: "ab",
					Perm: &authpb.Permission{PermType: authpb.WRITE, Key: []byte("c"), RangeEnd: []byte("d")}})
				must(t, err)
			}
			err = follower.ask(catchUp, func(ctx context.Context) error { return tt.call(ctx, follower, resp.Header.Revision) })
			if err != tt.want {
				t.Errorf("%v, want %v", err, tt.want)
			}
		})
	}
}

// TestEntriesWaitForABacklog: a follower that is far behind with its apply holds up the stream of entries: what it
// took at once it would have to drop, and its leader to send again. If that does not help it is still there for the quorum.
func TestEntriesWaitForABacklog(t *testing.T) {
	c := newCluster(t, 3, nil)
	lead, late := c.leader(), c.follower()
	c.agree()
	catchUp := late.lag()
	for late.node.Backlog() <= late.state.Applied.Current() {
		var answered sync.WaitGroup
		for range 1000 {
			answered.Add(1)
			lead.StartPut(authservice.Credentials{}, &pb.PutRequest{Key: []byte("k")}, nil, waiterFunc(func(inflight.Outcome) { answered.Done() }))
		}
		answered.Wait()
	}
	lead.put("k", "one more")
	c.eventually("entries to have waited", func() bool { return late.stuckAt.Load() == late.state.Applied.Current() })
	c.eventually("the follower to have them", func() bool { return late.node.Commit() == lead.node.Commit() })
	catchUp()
	c.agree()
}
