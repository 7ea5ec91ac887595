package h2

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

// This file attacks a front as one connection without a login can, and counts what is
// left: handlers, streams, bytes. None of it looks at a clock.

// maxWebs is Options.MaxHTTPRequests in the tests of that limit.
const maxWebs = 100

// web is a request that is not gRPC.
func web(changes ...string) []string {
	return request(append([]string{":method", "GET", ":path", "/metrics", "-content-type", "-te"}, changes...)...)
}

// handlers is an HTTP handler that counts those that run.
type handlers struct {
	now, most, all atomic.Int64
	do             func(w http.ResponseWriter, r *http.Request)
}

func (h *handlers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.all.Add(1)
	h.most.Store(max(h.most.Load(), h.now.Add(1)))
	defer h.now.Add(-1)
	h.do(w, r)
}

// serveOne serves s to one client and tells when the connection's goroutines have ended.
func serveOne(t *testing.T, s *Server) (p *peerConn, c *conn, ended chan struct{}) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	nc.SetDeadline(time.Now().Add(5 * time.Minute))
	p = newPeer(t, nc)
	c, ended = newConn(s, theirs, nil), make(chan struct{})
	go func() { defer close(ended); c.serve() }()
	t.Cleanup(func() { nc.Close(); <-ended })
	return p, c, ended
}

// seen waits until the server has read everything that p has said.
func (p *peerConn) seen() {
	p.t.Helper()
	p.fr.WritePing(false, [8]byte{7})
	for {
		if f, ok := p.next().(*http2.PingFrame); ok && f.IsAck() {
			return
		}
	}
}

// Handlers of requests that are not gRPC are few, and those whose stream was reset
// count until they have returned: neither a thousand streams nor a reset after each
// request starts more.
func TestWebHandlersAreBounded(t *testing.T) {
	for name, reset := range map[string]bool{"many streams": false, "reset at once": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			begun, goOn := make(chan struct{}, maxWebs), make(chan struct{})
			h := &handlers{do: func(http.ResponseWriter, *http.Request) { begun <- struct{}{}; <-goOn }}
			s := New(Options{HTTP: h, MaxHTTPRequests: maxWebs})
			p, c, ended := serveOne(t, s)
			release := sync.OnceFunc(func() { close(goOn) })
			t.Cleanup(release)
			io.WriteString(p.nc, http2.ClientPreface)
			p.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
			refused := make(chan int)
			const n = 1000
			go func() {
				count := 0
				for {
					f, err := p.fr.ReadFrame()
					if err != nil {
						refused <- -1
						return
					}
					switch f := f.(type) {
					case *http2.RSTStreamFrame:
						if f.ErrCode == http2.ErrCodeRefusedStream {
							count++
						}
					case *http2.PingFrame:
						refused <- count
						return
					}
				}
			}()
			for i := range uint32(n) {
				p.headers(1+2*i, true, web()...)
				if i < maxWebs {
					<-begun
				}
				if reset {
					p.fr.WriteRSTStream(1+2*i, http2.ErrCodeCancel)
				}
			}
			p.fr.WritePing(false, [8]byte{})
			if got := <-refused; got != n-maxWebs {
				t.Errorf("%d streams refused, want %d", got, n-maxWebs)
			}
			if got := s.webs.Load(); got != maxWebs {
				t.Errorf("%d handlers are counted, want %d", got, maxWebs)
			}
			release()
			p.nc.Close()
			<-ended
			if h.most.Load() > maxWebs || h.now.Load() != 0 || s.webs.Load() != 0 || c.orphans != 0 {
				t.Errorf("at most %d handlers, %d left, %d counted, %d orphans", h.most.Load(), h.now.Load(), s.webs.Load(), c.orphans)
			}
		})
	}
}

// When many handlers run for other connections, a new connection still gets one.
func TestWebHandlersOfAllConnections(t *testing.T) {
	goOn := make(chan struct{})
	s := New(Options{HTTP: &handlers{do: func(http.ResponseWriter, *http.Request) { <-goOn }}})
	s.webs.Store(2 * defaultHTTPRequests)
	p := raw(t, s)
	p.headers(1, true, web()...)
	p.headers(3, true, web()...)
	if got := p.result(3); got != "RST REFUSED_STREAM" {
		t.Error(got)
	}
	close(goOn)
	if got := p.result(1); got != `status=200 data=""` {
		t.Error(got)
	}
}

// A peer that opens no window takes nothing: the handlers that write to it end, and so
// do the answers that are complete. Nothing of them is left.
func TestStalledPeer(t *testing.T) {
	for name, size := range map[string]int{"handler waits": 4 * streamQueueBytes, "handler has returned": 1000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			errs := make(chan error, maxWebs)
			h := &handlers{do: func(w http.ResponseWriter, _ *http.Request) {
				var err error
				for left := size; left > 0 && err == nil; left -= 1000 {
					_, err = w.Write(make([]byte, 1000))
				}
				errs <- err
			}}
			s := echoServer(Options{HTTP: h})
			s.stall = 20 * time.Millisecond
			p, c, _ := serveOne(t, s)
			io.WriteString(p.nc, http2.ClientPreface)
			p.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
			p.headers(1, false, request()...)
			p.fr.WriteData(1, true, message("unary, complete"))
			for i := range uint32(maxWebs) {
				p.headers(3+2*i, true, web()...)
			}
			for resets := 0; resets < 1+maxWebs; {
				if f, ok := p.next().(*http2.RSTStreamFrame); ok {
					if f.ErrCode != http2.ErrCodeCancel {
						t.Fatal(f)
					}
					resets++
				}
			}
			for range maxWebs {
				if err := <-errs; (err == nil) != (size == 1000) {
					t.Error(err)
				}
			}
			p.seen()
			c.mu.Lock()
			if len(c.streams) != 0 || c.queued != 0 {
				t.Errorf("%d streams, %d bytes are left", len(c.streams), c.queued)
			}
			c.mu.Unlock()
			p.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 100})
			p.headers(9001, false, request()...)
			p.fr.WriteData(9001, true, message("hi"))
			if got := p.result(9001); got != ok1 {
				t.Error(got)
			}
		})
	}
}

// Who takes a little between two looks is slow, not stalled; a gRPC stream whose
// handler runs is never ended.
func TestSlowPeerIsNotStalled(t *testing.T) {
	s := echoServer(Options{HTTP: webEcho})
	p, c, _ := serveOne(t, s)
	io.WriteString(p.nc, http2.ClientPreface)
	p.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1})
	p.headers(1, false, request()...)
	p.fr.WriteData(1, true, message("abc"))
	p.seen()
	for range 4 {
		c.endStalled()
		p.fr.WriteWindowUpdate(1, 1)
		p.seen()
	}
	c.mu.Lock()
	if call := c.streams[1]; call == nil || call.queued != 3 {
		t.Error("a slow answer was ended")
	}
	c.mu.Unlock()
	c.endStalled()
	c.endStalled()
	if got := p.result(1); got != "RST CANCEL" {
		t.Error(got)
	}
}

// A handler waits neither for a body that does not come nor for one that comes byte by
// byte for ever; once it has begun to answer, the two may talk as slowly as they like.
func TestWebBodyIsBoundedInTime(t *testing.T) {
	for name, tt := range map[string]struct {
		every   time.Duration // a byte comes so often
		times   int
		answers bool // the handler begins to, before it reads
		bytes   int
		after   time.Duration
		err     error
	}{
		"nothing comes":    {0, 0, false, 0, stallTime, errBodyLate},
		"no more comes":    {stallTime / 2, 3, false, 3, stallTime/2*3 + stallTime, errBodyLate},
		"byte by byte":     {stallTime - 1, 20, false, 10, 10 * stallTime, errBodyLate},
		"they are talking": {2 * stallTime, 20, true, 20, 40 * stallTime, io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				read := make(chan error, 1)
				n, start, took := 0, time.Now(), time.Duration(0)
				h := &handlers{do: func(w http.ResponseWriter, r *http.Request) {
					if tt.answers {
						w.(http.Flusher).Flush()
					}
					var err error
					for err == nil {
						var more int
						more, err = r.Body.Read(make([]byte, 100))
						n += more
					}
					took = time.Since(start)
					read <- err
				}}
				s := New(Options{HTTP: h, KeepaliveTime: 24 * time.Hour})
				ours, theirs := net.Pipe()
				c, ended := newConn(s, theirs, nil), make(chan struct{})
				go func() { defer close(ended); c.serve() }()
				go func() { _, _ = io.Copy(io.Discard, ours) }()
				p := newPeer(t, ours)
				io.WriteString(ours, http2.ClientPreface)
				p.fr.WriteSettings()
				p.headers(1, false, web(":method", "POST")...)
				for range tt.times {
					time.Sleep(tt.every)
					p.fr.WriteData(1, false, []byte("x"))
				}
				if tt.answers {
					p.fr.WriteData(1, true, nil)
				}
				if err := <-read; err != tt.err || n != tt.bytes || took != tt.after {
					t.Errorf("%d bytes, then %v after %v; want %d, %v, %v", n, err, took, tt.bytes, tt.err, tt.after)
				}
				ours.Close()
				<-ended
				if s.webs.Load() != 0 {
					t.Errorf("%d handlers are counted", s.webs.Load())
				}
			})
		})
	}
}

// A handler learns that its stream or connection is gone, and ends.
func TestWebHandlerEndsWithItsRequest(t *testing.T) {
	for name, end := range map[string]func(p *peerConn){
		"reset":  func(p *peerConn) { p.fr.WriteRSTStream(1, http2.ErrCodeCancel); p.seen() },
		"closed": func(p *peerConn) { p.nc.Close() },
	} {
		for where, do := range map[string]func(w http.ResponseWriter, r *http.Request) error{
			"waits": func(_ http.ResponseWriter, r *http.Request) error { <-r.Context().Done(); return r.Context().Err() },
			"reads": func(_ http.ResponseWriter, r *http.Request) error { _, err := io.ReadAll(r.Body); return err },
			"writes": func(w http.ResponseWriter, _ *http.Request) error {
				_, err := w.Write(make([]byte, 8<<20))
				return nextErr(w, err)
			},
		} {
			t.Run(name+" while it "+where, func(t *testing.T) {
				t.Parallel()
				begun, ended := make(chan struct{}), make(chan error, 1)
				s := New(Options{HTTP: &handlers{do: func(w http.ResponseWriter, r *http.Request) {
					close(begun)
					ended <- do(w, r)
				}}})
				p, _, _ := serveOne(t, s)
				io.WriteString(p.nc, http2.ClientPreface)
				p.fr.WriteSettings()
				p.headers(1, false, web(":method", "POST")...)
				<-begun
				end(p)
				if err := <-ended; err == nil {
					t.Error("it was not told")
				}
			})
		}
	}
}

// nextErr writes until that fails.
func nextErr(w http.ResponseWriter, err error) error {
	for err == nil {
		_, err = w.Write(make([]byte, 64<<10))
	}
	return err
}

// A web request's header list is held by its handler: it is bounded far below gRPC's.
func TestWebHeaders(t *testing.T) {
	p := raw(t, echoServer(Options{HTTP: webEcho}))
	kv := web()
	for range 17 {
		kv = append(kv, "x", strings.Repeat("v", 4096))
	}
	b := p.block(kv...)
	p.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: b[:16384], EndStream: true})
	for b = b[16384:]; len(b) > 16384; b = b[16384:] {
		p.fr.WriteContinuation(1, false, b[:16384])
	}
	p.fr.WriteContinuation(1, true, b)
	if got := p.result(1); got != "status=431 grpc-status=3 grpc-message=header list of 70366 bytes: send at most 65536" {
		t.Error(got)
	}
}

// A peer of this process speaks for many: what bounds one client is nothing to it.
func TestTrusted(t *testing.T) {
	s := echoServer(Options{MaxConcurrentStreams: 2})
	s.maxQueued = 10
	ours, theirs := net.Pipe()
	done := make(chan struct{})
	go func() { defer close(done); s.ServeTrusted(theirs) }()
	defer func() { ours.Close(); <-done }()
	ours.SetDeadline(time.Now().Add(5 * time.Minute))
	p := newPeer(t, ours)
	frames := make(chan http2.Frame, 100)
	go func() {
		defer close(frames)
		for {
			f, err := p.fr.ReadFrame()
			if err != nil {
				return
			}
			switch f.(type) {
			case *http2.RSTStreamFrame, *http2.GoAwayFrame, *http2.PingFrame:
				frames <- f
			}
		}
	}()
	io.WriteString(p.nc, http2.ClientPreface)
	p.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
	for id := uint32(1); id < 100; id += 2 { // queued for ever
		p.ask(id, "/s.S/Echo", strings.Repeat("x", copyBelow))
	}
	for id := uint32(101); id < 200; id += 2 {
		p.headers(id, false, request()...)
		p.fr.WriteRSTStream(id, http2.ErrCodeCancel)
	}
	for range 2*maxIdleFrames + 1 {
		p.fr.WriteWindowUpdate(0, 1)
	}
	p.fr.WritePing(false, [8]byte{1})
	if f := <-frames; f == nil || f.Header().Type != http2.FramePing {
		t.Errorf("got %v", f)
	}
}
