package embed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"theseus/config"
	"theseus/internal/base/memory"
	"theseus/internal/base/meter"
	"theseus/internal/consensus/peer"
	"theseus/internal/consensus/startup"
	"theseus/internal/consensus/startup/dataloss"
	"theseus/internal/consensus/startup/joincheck"
	"theseus/internal/etcd/podhooks"
	"theseus/internal/serving/audit"
	"theseus/internal/serving/fdlimit"
	"theseus/internal/serving/httpapi"
	"theseus/internal/serving/jsonstream"
	"theseus/internal/serving/rpc"
	"theseus/internal/serving/server"
)

// Version is the Theseus release. It is separate from the etcd version that a
// member reports to clients and peers.
const Version = "0.10.0"

// Member is a running member and its listeners. Create one with [Start]. Its
// methods are safe for concurrent use.
type Member struct {
	cfg *config.Config
	lg  *zap.Logger
	ls  *listeners
	// registry has the metrics of the whole process.
	registry *prometheus.Registry
	held     *hold         // its face until it may answer
	shown    chan struct{} // closed when there is a face, or never will be one
	showing  sync.Once
	srv      atomic.Pointer[server.Server]
	front    atomic.Pointer[front] // what takes the gRPC connections now
	rpc      *rpc.Front            // nil until the member is let in
	gateway  *grpc.ClientConn      // likewise
	peers    lateHandler           // of the peer ports
	web      lateHandler           // of the client ports
	metrics  lateHandler           // of --listen-metrics-urls
	https    []*http.Server
	splits   []*splitter
	tracing  *sdktrace.TracerProvider // nil if there is none
	audit    *audit.Log               // nil if there is none
	wg       sync.WaitGroup

	ready, done chan struct{}
	endOnce     sync.Once
	err         error // set before done is closed
	closing     sync.Once
	closeErr    error
}

// front serves gRPC connections.
type front struct{ serve frontConn }

// Start validates cfg, binds all ports, opens the data directory and runs the
// member. The caller must not modify cfg afterwards, and must call [Member.Close].
//
// Start binds the ports before it opens the data directory, so a port conflict
// leaves the data untouched. It does not wait for a leader; use [Member.Ready] for
// that. With a discovery service, it blocks until all initial members have
// registered.
//
// If the member may not join its cluster, Start still succeeds. Until the member is
// admitted, [Member.Server] returns nil and client requests fail with Unavailable
// and the reason. While a new cluster is forming, they first wait for it.
func Start(cfg *config.Config) (*Member, error) { return StartManaged(cfg, podhooks.Hooks{}) }

// StartManaged is [Start] for the theseus command in a Kubernetes pod. Other programs have no use for it.
func StartManaged(cfg *config.Config, hooks podhooks.Hooks) (*Member, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	lg, err := NewLogger(cfg)
	if err != nil {
		return nil, err
	}
	sayStart(lg, cfg)
	sec, err := newSecurity(cfg, lg)
	if err != nil {
		return nil, err
	}
	registry := prometheus.NewRegistry()
	ls, err := bind(cfg, sec, fdlimit.New(meter.Set{R: registry}), lg)
	if err != nil {
		return nil, err
	}
	m := &Member{
		cfg: cfg, lg: lg, ls: ls, registry: registry,
		ready: make(chan struct{}), done: make(chan struct{}), shown: make(chan struct{}),
	}
	if m.tracing, err = newTracing(cfg, lg); err == nil {
		err = m.start(sec, hooks)
	}
	if err != nil {
		ls.close()
		_ = m.closeAudit() // nothing was recorded
		m.endTracing(context.Background())
		return nil, err
	}
	return m, nil
}

func (m *Member) start(sec security, hooks podhooks.Hooks) error {
	m.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	so, o, err := m.options(sec)
	if err != nil {
		return err
	}
	so.Managed, o.Managed, o.FormerPlaces = hooks, hooks, formerPlaces(m.cfg, hooks.Service)
	if err := m.admissionOptions(&so); err != nil {
		return err
	}
	at, err := joincheck.New(o)
	if err != nil {
		return err
	}
	// Members that are born together ask each other before they have opened their
	// directories: they must be told at once that there is nothing here yet.
	m.peers.before, m.web.before, m.metrics.before = http.StatusNotFound, http.StatusServiceUnavailable, http.StatusServiceUnavailable
	m.peers.set(at.PeerHandler())
	m.servePeers(&m.peers)
	if m.held, err = m.newHold(at, so); err != nil {
		return err
	}
	var why *dataloss.Held
	err = at.Pass(context.Background())
	switch {
	case errors.As(err, &why):
		m.holdAt(*why)
		err = nil
	case err == nil:
		err = m.enter()
	}
	if refused := (*startup.ForceError)(nil); errors.As(err, &refused) {
		m.holdForGood(dataloss.Held{Reason: refused.Reason, Next: refused.Next})
		err = nil
	}
	if err != nil {
		at.Close()
		m.held.front.Stop()
		m.closeServers()
		return err
	}
	m.watchCertificates(sec)
	m.serveClients()
	m.serveMetrics()
	m.lg.Info("now serving peer/client/metrics", zap.Strings("initial-advertise-peer-urls", texts(m.cfg.AdvertisePeerURLs)),
		zap.Strings("listen-peer-urls", texts(m.cfg.ListenPeerURLs)), zap.Strings("advertise-client-urls", texts(m.cfg.AdvertiseClientURLs)),
		zap.Strings("listen-client-urls", texts(m.cfg.ListenClientURLs)), zap.Strings("listen-metrics-urls", texts(m.cfg.ListenMetricsURLs)))
	return nil
}

// enter opens and runs the member that the gate has let in.
func (m *Member) enter() error {
	m.held.gate.Close()
	o := m.held.options
	o.Found = m.held.gate.Found()
	bootstraps := o.Found == nil && !m.held.gate.JoinExisting && !m.held.gate.Begun()
	if bootstraps && o.Managed.Bootstrap != nil {
		if err := o.Managed.Bootstrap(); err != nil {
			return err
		}
	}
	if o.Managed.Retention != nil {
		o.CompactionRetention = cmp.Or(o.Managed.Retention(), o.CompactionRetention)
	}
	srv, err := server.New(o)
	if err != nil {
		return err
	}
	m.rpc = rpc.New(m.frontOptions(srv))
	if m.gateway, err = m.dialSelf(); err != nil {
		return err
	}
	handlers := m.handlerOptions(srv)
	if m.cfg.EnableGateway {
		handlers.Gateway = m.gateway
	}
	m.withV2(&handlers, srv)
	h, err := httpapi.New(handlers)
	if err != nil {
		return err
	}
	m.held.lobby.forming.Store(bootstraps)
	m.peers.set(srv.PeerHandler())
	srv.Start()
	m.srv.Store(srv)
	m.wg.Go(func() {
		defer m.showing.Do(func() { close(m.shown) })
		if !srv.Settle(context.Background(), m.holdBack) {
			return
		}
		m.show(m.rpc.WithOrigin(h), httpapi.NewMetrics(handlers), m.rpc.Serve)
		m.held.lobby.end(m.rpc)
		m.held.front.Drain()
		select {
		case <-srv.Ready():
			m.lg.Info("ready to serve client requests")
			close(m.ready)
		case <-srv.Done():
		}
	})
	m.wg.Go(func() {
		<-srv.Done()
		m.end(srv.Err())
	})
	return nil
}

// end says that the member no longer serves.
func (m *Member) end(err error) {
	m.endOnce.Do(func() {
		m.err = err
		close(m.done)
	})
}

func (m *Member) handlerOptions(of httpapi.Member) httpapi.Options {
	return httpapi.Options{
		Member: of, Gatherer: m.registry, Registerer: m.registry, Pprof: m.cfg.EnablePprof || m.cfg.LogLevel == "debug",
		CORS: m.cfg.CORS, HostWhitelist: m.cfg.HostWhitelist, Product: Version, MaxRequestBytes: int(m.cfg.MaxRequestBytes),
		MemoryBudget: Budget(m.cfg),
	}
}

// lateHandler is a handler that is known only after what needs it: the gateway
// dials the front, and the front hands plain HTTP/2 requests to the gateway. Until
// then it answers with the status before.
type lateHandler struct {
	before int
	h      atomic.Pointer[http.Handler]
}

func (l *lateHandler) set(h http.Handler) { l.h.Store(&h) }

func (l *lateHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h := l.h.Load(); h != nil {
		(*h).ServeHTTP(w, r)
		return
	}
	http.Error(w, "starting", l.before)
}

func (m *Member) frontOptions(srv *server.Server) rpc.Options {
	gates, _ := m.cfg.Gates() // checked by Validate
	streams := m.cfg.MaxStreams
	if streams == 1<<32-1 {
		streams = 0
	}
	interval := m.cfg.KeepAliveInterval
	if interval == 0 {
		interval = -1 // the flag's zero turns it off
	}
	return rpc.Options{
		Server: srv, HTTP: &m.web, MaxConcurrentStreams: streams, Budget: memory.Share(Budget(m.cfg)),
		KeepaliveMinTime: m.cfg.PingLimit(), KeepaliveInterval: interval, KeepaliveTimeout: m.cfg.KeepAliveTimeout,
		ClientCertAuth: m.cfg.ClientTLS.ClientCertAuth || m.cfg.ClientTLS.TrustedCA != "",
		WarnUnary:      m.cfg.WarnUnary, Extensive: m.cfg.Metrics == "extensive", Tracer: m.tracer(),
		StopOnDefrag: gates["StopGRPCServiceOnDefrag"], Logger: m.lg, Registerer: m.registry,
		Rejections: &m.ls.clientTLS.rejections,
	}
}

// selfWindow is the window of a call between the gateway and the front, in bytes.
const selfWindow = 128 << 10

// dialSelf connects the gateway to the front through memory.
func (m *Member) dialSelf() (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///self", append(slices.Concat(jsonstream.DialOptions(), rpc.ForwardOrigin()),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<31-1), grpc.MaxCallSendMsgSize(1<<31-1)),
		grpc.WithStaticStreamWindowSize(selfWindow), // what a JSON client that does not read holds here
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			m.wg.Go(func() { m.rpc.ServeSelf(theirs) })
			return ours, nil
		}))...)
}

func (m *Member) servePeers(handler http.Handler) {
	h := &http.Server{Handler: handler, ErrorLog: zap.NewStdLog(zap.NewNop()), ReadHeaderTimeout: sniffTimeout, ConnContext: peer.ConnContext}
	for _, l := range m.ls.peers {
		m.lg.Info("serving peer traffic", zap.String("address", l.Addr().String()))
		m.serveHTTP(h, peer.Listener(m.peerConnections(l)))
	}
}

// show has the client ports answer with these from now on. As long as there is nothing to
// show, clients stay with the other members: they share their requests out among all that
// they are connected to, and those that come here would wait until it has found the leader.
func (m *Member) show(web, metrics http.Handler, grpc frontConn) {
	m.web.set(web)
	m.metrics.set(metrics)
	m.front.Store(&front{grpc})
	m.showing.Do(func() { close(m.shown) })
}

func (m *Member) serveClients() {
	web := &http.Server{Handler: &m.web, ErrorLog: zap.NewStdLog(zap.NewNop()), ReadHeaderTimeout: sniffTimeout}
	// net/http speaks HTTP/2 at --listen-client-http-urls, by default with only 250 streams.
	streams := uint32(memory.Share(Budget(m.cfg)).HTTPStreams())
	web.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: int(min(streams, cmp.Or(m.cfg.MaxStreams, streams)))}
	for _, l := range m.ls.clients {
		s := newSplitter(l, m.serveGRPC)
		m.splits = append(m.splits, s)
		m.wg.Go(func() {
			<-m.shown
			s.run()
		})
		if len(m.ls.http) == 0 {
			m.serveHTTP(web, s)
		} else {
			s.close() // gRPC only
		}
		m.logServing(l, "grpc+http")
	}
	for _, l := range m.ls.http {
		m.serveHTTP(web, lateListener{l, m.shown})
		m.logServing(l, "http")
	}
}

// lateListener leaves connections waiting until open is closed.
type lateListener struct {
	net.Listener
	open <-chan struct{}
}

func (l lateListener) Accept() (net.Conn, error) {
	<-l.open
	return l.Listener.Accept()
}

// serveGRPC hands a connection to the front. A member that ended before it could serve has none.
func (m *Member) serveGRPC(c net.Conn, head []byte) {
	if f := m.front.Load(); f != nil {
		f.serve(c, head)
		return
	}
	_ = c.Close()
}

func (m *Member) closeServers() {
	for _, h := range m.https {
		_ = h.Close()
	}
}

func (m *Member) logServing(l listener, traffic string) {
	if secure(l.url) {
		m.lg.Info("serving client traffic securely", zap.String("traffic", traffic), zap.String("address", l.Addr().String()))
		return
	}
	m.lg.Info("serving client traffic insecurely; this is strongly discouraged!", zap.String("traffic", traffic), zap.String("address", l.Addr().String()))
}

func (m *Member) serveMetrics() {
	web := &http.Server{Handler: &m.metrics, ErrorLog: zap.NewStdLog(zap.NewNop()), ReadHeaderTimeout: sniffTimeout}
	for _, l := range m.ls.metrics {
		m.lg.Info("serving metrics", zap.String("address", l.url.String()))
		m.serveHTTP(web, l)
	}
}

func (m *Member) serveHTTP(h *http.Server, l net.Listener) {
	m.https = append(m.https, h)
	m.wg.Go(func() {
		if err := h.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			m.lg.Warn("HTTP listener stopped with an error", zap.Error(err))
		}
	})
}

// Ready returns a channel that is closed once the member has joined its cluster and
// serves client requests. It is never closed if the member stops first, so select
// on [Member.Done] too.
func (m *Member) Ready() <-chan struct{} { return m.ready }

// Done returns a channel that is closed when the member has stopped, either on its
// own or through [Member.Close]. Close must be called in both cases.
func (m *Member) Done() <-chan struct{} { return m.done }

// Err waits until the member has stopped and returns the reason: nil after Close,
// [ErrRemoved] if the member was removed from its cluster, or the error that
// stopped it.
func (m *Member) Err() error {
	<-m.done
	return m.err
}

// Server returns the underlying server, for in-process calls. It returns nil while
// the member is blocked from starting.
func (m *Member) Server() *Server { return m.srv.Load() }

// ClientAddrs returns the bound address of each client listener. Use it to learn
// the port after listening on port 0.
func (m *Member) ClientAddrs() []net.Addr {
	var all []net.Addr
	for _, l := range m.ls.clients {
		all = append(all, l.Addr())
	}
	return all
}

// closeTimeout bounds how long open unary calls may take to end.
const closeTimeout = 500 * time.Millisecond

// Close stops the member and waits for it. A leader first transfers leadership,
// while it still serves requests. Close then ends open streams, gives running calls
// half a second to finish, and releases the ports and the data directory. Later
// calls return the result of the first.
func (m *Member) Close() error {
	m.closing.Do(func() {
		who := []zap.Field{
			zap.String("name", m.cfg.Name), zap.String("data-dir", m.cfg.ResolvedDataDir()),
			zap.Strings("advertise-peer-urls", texts(m.cfg.AdvertisePeerURLs)), zap.Strings("advertise-client-urls", texts(m.cfg.AdvertiseClientURLs)),
		}
		m.lg.Info("closing etcd server", who...)
		m.closeErr = m.close()
		m.lg.Info("closed etcd server", who...)
		_ = m.lg.Sync()
	})
	return m.closeErr
}

func (m *Member) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	m.held.lobby.end(nil)
	m.held.cancel()
	<-m.held.done
	srv := m.srv.Load()
	if srv != nil {
		if err := srv.HandOver(ctx); err != nil {
			m.lg.Warn("failed to transfer leadership before stopping", zap.Error(err))
		}
		m.rpc.EndStreams()
	}
	for _, l := range append(append([]listener{}, m.ls.clients...), m.ls.http...) {
		_ = l.Close()
	}
	var err error
	if srv != nil {
		short, done := context.WithTimeout(ctx, closeTimeout)
		defer done()
		_ = m.rpc.Shutdown(short)
		_ = m.gateway.Close() // after the front: JSON clients hear that the server has gone, not that they have
		err = srv.Stop(ctx)
	} else {
		m.held.gate.Close()
		m.end(nil)
	}
	m.held.front.Stop()
	m.showing.Do(func() { close(m.shown) })
	m.closeServers()
	for _, s := range m.splits {
		s.close()
	}
	for _, l := range m.ls.peers {
		m.lg.Info("stopping serving peer traffic", zap.String("address", l.Addr().String()))
	}
	m.ls.close()
	m.wg.Wait()
	err = errors.Join(err, m.closeAudit())
	m.endTracing(ctx)
	for _, l := range m.ls.peers {
		m.lg.Info("stopped serving peer traffic", zap.String("address", l.Addr().String()))
	}
	if err != nil {
		return fmt.Errorf("stop the member: %w", err)
	}
	return nil
}

// Log returns the member's logger.
func (m *Member) Log() *zap.Logger { return m.lg }
