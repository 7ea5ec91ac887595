package health

import (
	"context"
	"errors"
	"fmt"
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

	"theseus/api"
	"theseus/internal/etcderr"
	"theseus/internal/facts"
	"theseus/internal/ops/ask"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/remote"
	"theseus/internal/storehash"
)

// View is what one member said of itself at one moment.
type View = facts.Member

// Probe is the part of a [Client] that a [Checker] uses. Tests substitute a simulated cluster.
type Probe interface {
	// Look asks one member for everything a health check judges; Err says why it did not answer.
	Look(ctx context.Context, name string) View
	// Asker gets the hash of one member's keys without stalling the member.
	storehash.Asker
	// Count asks one member how many keys it has at a revision.
	Count(ctx context.Context, name string, rev int64) (int64, error)
	// MoveLeader asks the leader to hand over.
	MoveLeader(ctx context.Context, leader string, to uint64) error
	// AnnounceMove tells a Theseus that does not lead that the leader is about to hand
	// over: it keeps writes back meanwhile, which a real leader would drop.
	AnnounceMove(ctx context.Context, follower string, to uint64)
}

// errNoMove is what a member answers that is too old to hand its leadership over.
var errNoMove = errors.New("this version does not support leadership transfer on request")

// Client queries the members of an inventory by name. It connects to each on first use.
type Client struct {
	HTTP *http.Client

	inv *inventory.Inventory
	// pastEtcd2 is true once a member has reported cluster version 3.0 or later.
	pastEtcd2 atomic.Bool
	streaming sync.Mutex // held while a snapshot is read

	mu  sync.Mutex                  // guards what follows
	cli map[string]*clientv3.Client // by member's name, made when first needed
	// connecting has a lock for each member, held during its login. It is a channel, because
	// testing/synctest does not advance time while a goroutine waits for a mutex.
	connecting map[string]chan struct{}
}

// Dial returns a client of the members of inv.
func Dial(inv *inventory.Inventory) (*Client, error) {
	h, err := inv.HTTP()
	if err != nil {
		return nil, err
	}
	return &Client{inv: inv, HTTP: h, connecting: map[string]chan struct{}{}, cli: map[string]*clientv3.Client{}}, nil
}

// client returns the client of one member. With a login it can be made only while the
// member answers, so that it may fail now and work later.
func (w *Client) client(name string) (*clientv3.Client, string, error) {
	m, ok := w.inv.Member(name)
	if !ok {
		return nil, "", fmt.Errorf("member %s is not in the inventory", name)
	}
	defer w.lockMember(name)()
	w.mu.Lock()
	c := w.cli[name]
	w.mu.Unlock()
	if c != nil {
		return c, m.Endpoint, nil
	}
	c, err := w.inv.Client(m.Endpoint)
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.cli[name] = c
	}
	return c, m.Endpoint, err
}

// lockMember waits until no other call connects to the member.
func (w *Client) lockMember(name string) (unlock func()) {
	w.mu.Lock()
	if w.connecting[name] == nil {
		w.connecting[name] = make(chan struct{}, 1)
	}
	lock := w.connecting[name]
	w.mu.Unlock()
	lock <- struct{}{}
	return func() { <-lock }
}

// Look implements [Probe].
func (w *Client) Look(ctx context.Context, name string) View {
	v := w.lookWithFallback(ctx, name)
	if m, _ := w.inv.Member(name); m.Forward && v.Err != "" {
		remote.Diagnose(ctx, w.HTTP, &v) // gRPC reports a broken forward as a member that does not respond
	}
	v.Standby = w.inv.IsStandby(name)
	return v
}

func (w *Client) lookWithFallback(ctx context.Context, name string) View {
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
	a, anonymous := ask.Asker{Client: c, HTTP: w.HTTP}, View{Name: name, Endpoint: v.Endpoint}
	a.About(ctx, anonymousTimeout, &anonymous, a.Versions, a.Health, a.Sees)
	if anonymous.Err == "" && (anonymous.Leader == 0 || anonymous.Learner) {
		return anonymous
	}
	return v
}

// anonymousTimeout is short, because it is added to every look at a member that does not answer.
const anonymousTimeout = time.Second

// look asks a member with the inventory's login.
func (w *Client) look(ctx context.Context, name string) View {
	v := View{Name: name}
	if m, ok := w.inv.Member(name); ok && w.AtEtcd2(ctx) {
		v.Endpoint = m.Endpoint
		AskEtcd2(ctx, w.inv, &v)
		return v
	}
	c, endpoint, err := w.client(name)
	v.Endpoint = endpoint
	if err != nil {
		remote.SetErr(&v, err)
		return v
	}
	// What it does not answer stays zero, and a zero passes no gate.
	a := ask.Asker{Client: c, HTTP: w.HTTP}
	a.About(ctx, LookTimeout, &v, a.Versions, a.Health, a.Alarms, a.Sees)
	if (v.Err == "" || w.inv.IsStandby(name)) && !v.Healthy && w.inv.Auth.User != "" {
		w.forget(name) // the client may hold on to a login that ended while the member was away
	}
	return v
}

// Hash implements [Probe].
func (w *Client) Hash(ctx context.Context, name string, rev int64) (h facts.Hash, err error) {
	err = w.withMember(name, func(m storehash.Member) error {
		h, err = m.Hash(ctx, rev)
		return err
	})
	return h, err
}

// Digest implements [Probe].
func (w *Client) Digest(ctx context.Context, name string) (d *storehash.Digest, err error) {
	err = w.withMember(name, func(m storehash.Member) error {
		m.Turn = nil // storehash.Collect decides whether members take turns
		d, err = m.Digest(ctx)
		return err
	})
	return d, err
}

// withMember calls ask, and once more with a new login if the member has forgotten the old one.
func (w *Client) withMember(name string, ask func(storehash.Member) error) error {
	for again := false; ; again = true {
		c, endpoint, err := w.client(name)
		if err != nil {
			return err
		}
		err = ask(storehash.Member{Client: c, Endpoint: endpoint, HTTP: w.HTTP, Turn: &w.streaming})
		// What etcd 3.4 says here after a restart, its client does not know for a login that
		// has ended.
		if err == nil || again || !etcderr.Is(err, rpctypes.ErrInvalidAuthToken) {
			return err
		}
		w.forget(name)
	}
}

// forget has the next question to a member asked with a new login.
func (w *Client) forget(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := w.cli[name]; c != nil {
		_ = c.Close()
		delete(w.cli, name)
	}
}

// Count implements [Probe].
func (w *Client) Count(ctx context.Context, name string, rev int64) (n int64, err error) {
	c, _, err := w.client(name)
	if err != nil {
		return 0, err
	}
	err = remote.Bounded(ctx, HashTimeout, func(ctx context.Context) error {
		r, err := c.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithRev(rev), clientv3.WithCountOnly(), clientv3.WithSerializable())
		if err == nil {
			n = r.Count
		}
		return err
	})
	return n, err
}

// AnnounceMove implements [Probe].
func (w *Client) AnnounceMove(ctx context.Context, follower string, to uint64) {
	c, _, err := w.client(follower)
	if err != nil {
		return
	}
	// Answered with "not leader" by those who know it and by those who do not.
	_ = remote.Bounded(ctx, MoveTimeout, func(ctx context.Context) error {
		_, err := c.MoveLeader(metadata.AppendToOutgoingContext(ctx, api.TransferAhead, "1"), to)
		return err
	})
}

// Port returns the local port of the connection to a member, or 0.
func (w *Client) Port(ctx context.Context, name string) uint16 {
	c, _, err := w.client(name)
	if err != nil {
		return 0
	}
	var p peer.Peer
	_ = remote.Bounded(ctx, MoveTimeout, func(ctx context.Context) error { // the answer does not matter
		_, err := pb.NewKVClient(c.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte("port"), Serializable: true, CountOnly: true}, grpc.Peer(&p))
		return err
	})
	if at, ok := p.LocalAddr.(*net.TCPAddr); ok {
		return at.AddrPort().Port()
	}
	return 0
}

// MoveLeader implements [Probe].
func (w *Client) MoveLeader(ctx context.Context, leader string, to uint64) error {
	c, _, err := w.client(leader)
	if err != nil {
		return err
	}
	err = remote.Bounded(ctx, MoveTimeout, func(ctx context.Context) error {
		_, err := c.MoveLeader(ctx, to)
		return err
	})
	if status.Code(err) == codes.Unimplemented {
		return errNoMove
	}
	return err
}

// Close closes all connections.
func (w *Client) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.cli {
		_ = c.Close()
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
