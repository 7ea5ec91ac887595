package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"theseus/internal/etcd/raftpb"
	"theseus/test/harness/cluster"
)

// callee is a peer with a host name, and a member that calls it. Its /wait responds when the test says so.
type callee struct {
	net.Listener
	self, caller     *end
	web              *httptest.Server
	client           *Client
	url              string
	noConns          atomic.Bool
	pings            atomic.Int64
	arrived, proceed chan struct{}
}

func (c *callee) Accept() (net.Conn, error) {
	for {
		conn, err := c.Listener.Accept()
		if err != nil || !c.noConns.Load() {
			return conn, err
		}
		conn.Close()
	}
}

var calleeName = cluster.Names{A: map[string][4]byte{"b.test.": {127, 0, 0, 1}}}

func newCallee(t *testing.T, scheme string) *callee {
	c := &callee{arrived: make(chan struct{}, 100), proceed: make(chan struct{})}
	calleeName.Resolve(t)
	ca := cluster.NewAuthority(t)
	ca.Issue("b", "b", 2, "b.test")
	config, b, mux := ca.Client("b"), listen(t, 2, nil), http.NewServeMux()
	mux.Handle("/", b.Handler())
	mux.HandleFunc("/raft/probing", func(http.ResponseWriter, *http.Request) { c.pings.Add(1) })
	mux.HandleFunc("/wait", func(http.ResponseWriter, *http.Request) {
		c.arrived <- struct{}{}
		select {
		case <-c.proceed:
		case <-t.Context().Done():
		}
	})
	web := httptest.NewUnstartedServer(mux)
	c.Listener, web.Listener = web.Listener, c
	if scheme == "https" {
		web.Listener = tls.NewListener(c, config)
	}
	c.self, c.web = b, web
	web.Start()
	t.Cleanup(web.Close)
	c.url = strings.Replace(web.URL, "http://127.0.0.1", scheme+"://b.test", 1)
	c.caller = listen(t, 1, func(o *Options) { o.TLS, o.DialTimeout = config.Clone, patience })
	c.client = NewClient(config.Clone, patience, "")
	c.client.Use(c.caller.Transport)
	t.Cleanup(c.client.Close)
	b.AddPeer(1, []string{c.caller.url})
	c.caller.AddPeer(2, []string{c.url})
	waitFor(t, "idle connections", func() bool { return c.pool() != nil && len(c.pool().idle) == poolMin })
	return c
}

func (c *callee) pool() *pool { return c.caller.peer(2).calls.Load() }

func (c *callee) call(ctx context.Context) error {
	_, err := c.client.do(ctx, http.MethodPost, c.url, "/wait", nil)
	return err
}

// burst makes calls at once, and lets them finish when some have arrived.
func (c *callee) burst(t *testing.T, calls, arrived int) {
	var wg sync.WaitGroup
	for range calls {
		wg.Go(func() {
			if err := c.call(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	for range arrived {
		recv(t, "call", c.arrived)
	}
	close(c.proceed)
	wg.Wait()
}

func TestCallsAndSnapshotsNeedNoLookup(t *testing.T) {
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			c := newCallee(t, scheme)
			cluster.Names{}.Resolve(t) // no name resolves any more
			c.burst(t, 2*poolMin, poolMin+1)
			m := raftpb.Message{Type: raftpb.MsgSnap, From: 1, To: 2, Snapshot: &raftpb.Snapshot{}}
			m.Snapshot.Metadata.Index = 9
			c.caller.SendSnapshot(m, io.NopCloser(strings.NewReader("db")), 2)
			if !recv(t, "report", c.caller.fake.snaps) {
				t.Error("the snapshot failed")
			}
		})
	}
}

func TestCallsNeedNoNewConnection(t *testing.T) {
	c := newCallee(t, "https")
	c.noConns.Store(true)
	before := c.pings.Load()
	waitFor(t, "pings of the idle connections", func() bool { return c.pings.Load() >= before+poolMin })
	for range poolMin { // a caller that gives up must not cost a connection
		ctx, cancel := context.WithCancel(t.Context())
		go func() { <-c.arrived; cancel() }()
		if err := c.call(ctx); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	c.burst(t, 20, 0)
}

func TestAddressIsForgottenWithItsStream(t *testing.T) {
	c := newCallee(t, "http")
	cluster.Names{}.Resolve(t) // no name resolves any more
	old := c.pool()
	stream := &c.self.peer(1).msg
	waitFor(t, "a stream", stream.attached)
	stream.mu.Lock()
	stream.conn.Close()
	stream.mu.Unlock()
	close(c.proceed)
	waitFor(t, "a lookup", func() bool {
		c.web.CloseClientConnections()
		_, err := c.client.GetVersion(t.Context(), c.url)
		return errors.As(err, new(*net.DNSError))
	})
	calleeName.Resolve(t)
	waitFor(t, "a new pool", func() bool { return c.pool() != old && len(c.pool().idle) == poolMin })
}
