package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/ask"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/output/progress"
	"theseus/internal/storage/storehash"
)

// ErrNoMove is what a member answers that is too old to hand its leadership over.
var ErrNoMove = errors.New("this version does not support leadership transfer on request")

// Client queries the members of an inventory by name. It connects to each on first use.
type Client struct {
	HTTP *http.Client

	inv *inventory.Inventory
	// pastEtcd2 is true once a member has reported cluster version 3.0 or later.
	pastEtcd2 atomic.Bool

	mu      sync.Mutex // guards members
	members map[string]*connection
}

// connection is the client of one member, which is made when it is first needed.
type connection struct {
	endpoint string
	client   atomic.Pointer[clientv3.Client]
	// unreachable is true if the last look has found nothing at the endpoint.
	unreachable atomic.Bool
	// login is a lock. It is a channel, because testing/synctest does not advance time while a goroutine waits
	// for a mutex.
	login chan struct{}
}

// Dial returns a client of the members of inv.
func Dial(inv *inventory.Inventory) (*Client, error) {
	h, err := inv.HTTP()
	if err != nil {
		return nil, err
	}
	w := &Client{inv: inv, HTTP: h, members: map[string]*connection{}}
	for _, m := range inv.Members {
		w.Add(m.Name, m.Endpoint)
	}
	return w, nil
}

// Add makes a member known, unless its name is.
func (w *Client) Add(name, endpoint string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.members[name] = cmp.Or(w.members[name], &connection{endpoint: endpoint, login: make(chan struct{}, 1)})
}

// Endpoint returns the client URL of a member, or "" for an unknown name.
func (w *Client) Endpoint(name string) string { return w.connection(name).endpoint }

func (w *Client) connection(name string) *connection {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.members[name], &connection{})
}

// client returns the client of one member. With a login it can be made only while the
// member answers, so that it may fail now and work later.
func (w *Client) client(name string) (c *clientv3.Client, err error) {
	m := w.connection(name)
	if m.endpoint == "" {
		return nil, fmt.Errorf("member %s is not in the inventory", name)
	}
	m.login <- struct{}{}
	defer func() { <-m.login }()
	if c = m.client.Load(); c == nil {
		c, err = w.inv.Client(m.endpoint)
		m.client.Store(c)
	}
	return c, err
}

// ask sends one request to a member.
func (w *Client) ask(ctx context.Context, name string, limit time.Duration,
	request func(context.Context, *clientv3.Client) error,
) error {
	c, err := w.client(name)
	if err != nil {
		return err
	}
	return remote.Bounded(ctx, limit, func(ctx context.Context) error { return request(ctx, c) })
}

// Look asks one member for its status, health, alarms and member list. Err says why it did not respond.
func (w *Client) Look(ctx context.Context, name string) facts.Member {
	v, down := w.stillDown(ctx, name)
	if !down {
		v = w.lookWithFallback(ctx, name)
	}
	if m, _ := w.inv.Member(name); m.Forward && v.Err != "" {
		remote.Diagnose(ctx, w.HTTP, &v) // gRPC reports a broken forward as a member that does not respond
	}
	w.connection(name).unreachable.Store(v.Cause == facts.Unreachable)
	v.Standby = w.inv.IsStandby(name)
	return v
}

// stillDown reports whether a member that was unreachable still refuses connections. A request would wait for its
// whole time limit, and a repair looks many times while the cluster is down.
func (w *Client) stillDown(ctx context.Context, name string) (v facts.Member, down bool) {
	m := w.connection(name)
	if !m.unreachable.Load() {
		return v, false
	}
	failure := remote.Connect(ctx, w.HTTP, m.endpoint)
	if !failure.Definite() || !failure.Down() {
		return v, false
	}
	v = facts.Member{Name: name, Endpoint: m.endpoint}
	remote.SetErr(&v, failure)
	return v, true
}

func (w *Client) lookWithFallback(ctx context.Context, name string) facts.Member {
	v := w.look(ctx, name)
	if v.Err == "" || w.inv.Auth.User == "" || v.Endpoint == "" {
		return v
	}
	// Nobody can log in at a learner, or without a quorum, but such a member may report its status to anyone.
	c, err := w.inv.ClientAs("", "", []string{v.Endpoint})
	if err != nil {
		return v
	}
	defer func() { _ = c.Close() }()
	a, anonymous := ask.Asker{Client: c, HTTP: w.HTTP}, facts.Member{Name: name, Endpoint: v.Endpoint}
	a.About(ctx, anonymousTimeout, &anonymous, a.Versions, a.Health, a.Sees)
	if anonymous.Err == "" && (anonymous.Leader == 0 || anonymous.Learner) {
		return anonymous
	}
	return v
}

// anonymousTimeout is short, because it is added to every look at a member that does not answer.
const anonymousTimeout = time.Second

// look asks a member with the inventory's login.
func (w *Client) look(ctx context.Context, name string) facts.Member {
	v := facts.Member{Name: name, Endpoint: w.Endpoint(name)}
	if v.Endpoint != "" && w.AtEtcd2(ctx) {
		AskEtcd2(ctx, w.inv, &v)
		return v
	}
	c, err := w.client(name)
	if err != nil {
		remote.SetErr(&v, err)
		return v
	}
	// What it does not answer stays zero, and a zero passes no gate.
	a := ask.Asker{Client: c, HTTP: w.HTTP}
	a.About(ctx, LookTimeout, &v, a.Versions, a.Health, a.Alarms, a.Sees)
	if (v.Err == "" || w.inv.IsStandby(name)) && !v.Healthy && w.inv.Auth.User != "" {
		w.connection(name).close() // the client may hold on to a login that ended while the member was away
	}
	return v
}

// Hash implements [storehash.Asker].
func (w *Client) Hash(ctx context.Context, name string, rev int64) (h facts.Hash, err error) {
	err = w.withMember(name, func(m storehash.Member) error {
		h, err = m.Hash(ctx, rev)
		return err
	})
	return h, err
}

// Digest implements [storehash.Asker].
func (w *Client) Digest(ctx context.Context, name string) (d *storehash.Digest, err error) {
	err = w.withMember(name, func(m storehash.Member) error {
		m.Count = func(bytes int64) io.Writer { return progress.Begin(ctx, "reading the snapshot of "+name, bytes) }
		d, err = m.Digest(ctx)
		return err
	})
	return d, err
}

// withMember calls ask, and once more with a new login if the member has forgotten the old one.
func (w *Client) withMember(name string, ask func(storehash.Member) error) error {
	for again := false; ; again = true {
		c, err := w.client(name)
		if err != nil {
			return err
		}
		err = ask(storehash.Member{Client: c, Endpoint: w.Endpoint(name), HTTP: w.HTTP})
		// What etcd 3.4 says here after a restart, its client does not know for a login that
		// has ended.
		if err == nil || again || !api.IsError(err, rpctypes.ErrInvalidAuthToken) {
			return err
		}
		w.connection(name).close()
	}
}

// close makes the next request log in again.
func (m *connection) close() {
	if c := m.client.Swap(nil); c != nil {
		_ = c.Close()
	}
}

// Count asks one member how many keys it has at a revision.
func (w *Client) Count(ctx context.Context, name string, rev int64) (n int64, err error) {
	err = w.ask(ctx, name, HashTimeout, func(ctx context.Context, c *clientv3.Client) error {
		r, err := c.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithRev(rev), clientv3.WithCountOnly(), clientv3.WithSerializable())
		if err == nil {
			n = r.Count
		}
		return err
	})
	return n, err
}

// AnnounceMove tells a follower that the leader is about to hand over.
func (w *Client) AnnounceMove(ctx context.Context, follower string, to uint64) {
	// Answered with "not leader" by those who know it and by those who do not.
	_ = w.ask(ctx, follower, MoveTimeout, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.MoveLeader(metadata.AppendToOutgoingContext(ctx, api.TransferAhead, "1"), to)
		return err
	})
}

// Port returns the local port of the connection to a member, or 0.
func (w *Client) Port(ctx context.Context, name string) uint16 {
	var p peer.Peer
	_ = w.ask(ctx, name, MoveTimeout, func(ctx context.Context, c *clientv3.Client) error { // the answer does not matter
		_, err := pb.NewKVClient(c.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte("port"), Serializable: true, CountOnly: true}, grpc.Peer(&p))
		return err
	})
	if at, ok := p.LocalAddr.(*net.TCPAddr); ok {
		return at.AddrPort().Port()
	}
	return 0
}

// MoveLeader asks the leader to hand over.
func (w *Client) MoveLeader(ctx context.Context, leader string, to uint64) error {
	err := w.ask(ctx, leader, MoveTimeout, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.MoveLeader(ctx, to)
		return err
	})
	if status.Code(err) == codes.Unimplemented {
		return ErrNoMove
	}
	return err
}

// Close closes all connections.
func (w *Client) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.members {
		m.close()
	}
	w.HTTP.CloseIdleConnections()
}

// WithClient calls f with a new client of the given endpoints, or of all voters, and gives it a time limit.
func WithClient(ctx context.Context, inv *inventory.Inventory, limit time.Duration,
	f func(context.Context, *clientv3.Client) error, endpoints ...string,
) error {
	c, err := inv.Client(endpoints...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	return remote.Bounded(ctx, limit, func(ctx context.Context) error { return f(ctx, c) })
}
