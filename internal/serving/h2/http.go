package h2

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// This file serves requests that are not gRPC with Options.HTTP: what a browser or
// curl asks of a TLS port, where it speaks HTTP/2 too.

// body is such a request's body.
type body struct {
	call *Call
	mu   sync.Mutex
	some sync.Cond
	b    []byte
	err  error
	left int64 // bytes that are to come by content-length; -1: not said
	// until is when the request must be complete, or its answer begun.
	until time.Time
	// duplex lifts that limit. The connection's lock guards it.
	duplex bool
}

// errBodyLate is what a handler reads that waits too long for its request.
var errBodyLate = errors.New("timed out reading the request body")

// add takes a part, the last if end is set, or tells that the parts are not as long as
// content-length says.
func (b *body) add(p []byte, end bool) bool {
	if b.left >= 0 {
		if b.left -= int64(len(p)); b.left < 0 || end && b.left > 0 {
			return false
		}
	}
	c := b.call.c
	c.mu.Lock()
	b.call.untaken += len(p)
	c.mu.Unlock()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.b = append(b.b, p...)
	b.some.Signal()
	return true
}

func (b *body) end(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err == nil {
		b.err = err
	}
	b.some.Broadcast()
}

// late ends a body that a handler waits for, unless it has begun to answer: then the two
// may be talking.
func (b *body) late() {
	c := b.call.c
	c.mu.Lock()
	talking := b.call.headSent || b.duplex
	c.mu.Unlock()
	if !talking {
		b.end(errBodyLate)
	}
}

// Read implements io.Reader. It waits for stallTime at most, and ten times that in all.
func (b *body) Read(p []byte) (int, error) {
	b.mu.Lock()
	if len(b.b) == 0 && b.err == nil {
		defer time.AfterFunc(min(b.call.c.srv.stall, time.Until(b.until)), b.late).Stop()
	}
	for len(b.b) == 0 && b.err == nil {
		b.some.Wait()
	}
	n := copy(p, b.b)
	b.b = b.b[n:]
	err := b.err
	b.mu.Unlock()
	if n == 0 {
		return 0, err
	}
	b.call.taken(n)
	return n, nil
}

// Close implements io.Closer.
func (b *body) Close() error { return nil }

// openHTTP starts the handler of a request that is not gRPC, where one more may run.
func (c *conn) openHTTP(h *head) error {
	if h.bytes > maxWebHeaderBytes {
		return c.refuse(http.StatusRequestHeaderFieldsTooLarge, status.Newf(codes.InvalidArgument,
			"header list of %d bytes: send at most %d", h.bytes, maxWebHeaderBytes))
	}
	if !c.takeWeb() {
		return c.resetStream(c.hdID, http2.ErrCodeRefusedStream)
	}
	call := &Call{c: c, id: c.hdID, m: &c.srv.web, requestHead: &requestHead{namedFields: namedFields{ctype: h.ctype, agent: h.agent, authority: h.authority}}}
	call.ctx.call = call
	call.started = true
	call.sendCond = sync.NewCond(&c.mu)
	call.body = &body{call: call, left: -1, until: time.Now().Add(10 * c.srv.stall)}
	call.body.some.L = &call.body.mu
	w := &webWriter{call: call, header: http.Header{}, bare: h.method == http.MethodHead}
	req, err := webRequest(h, call)
	if err != nil {
		c.giveWeb()
		return c.resetStream(call.id, http2.ErrCodeProtocol)
	}
	c.wg.Add(1)
	if err := c.open(call); err != nil {
		c.giveWeb()
		c.wg.Done()
		return err
	}
	go w.run(req)
	return nil
}

// takeWeb counts one more handler, or tells that there are too many. The first of a
// connection always runs: many connections' handlers must not shut out a new one.
func (c *conn) takeWeb() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	limit := c.srv.o.MaxHTTPRequests
	if c.webs >= limit || (c.webs > 0 && c.srv.webs.Load() >= 2*int64(limit)) {
		return false
	}
	c.webs++
	c.srv.webs.Add(1)
	return true
}

func (c *conn) giveWeb() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.webs--
	c.srv.webs.Add(-1)
}

// webRequest makes the http.Request of a header block.
func webRequest(h *head, call *Call) (*http.Request, error) {
	u, err := url.ParseRequestURI(h.path)
	if err != nil {
		return nil, err
	}
	host := h.authority
	if host == "" {
		host = h.host
	}
	r := &http.Request{
		Method: h.method, URL: u, RequestURI: h.path, Host: host,
		Proto: "HTTP/2.0", ProtoMajor: 2, Header: http.Header{},
		Body: call.body, ContentLength: -1, RemoteAddr: call.c.nc.RemoteAddr().String(),
	}
	for _, f := range h.fields {
		r.Header.Add(f.Name, f.Value)
	}
	if text, said := r.Header["Content-Length"]; said {
		n, err := strconv.ParseUint(text[0], 10, 63)
		if err != nil || len(text) > 1 || call.c.hdEnd && n > 0 {
			return nil, fmt.Errorf("invalid content-length %q", text)
		}
		r.ContentLength, call.body.left = int64(n), int64(n)
	}
	for name, v := range map[string]string{"Content-Type": h.ctype, "User-Agent": h.agent} {
		if v != "" {
			r.Header.Set(name, v)
		}
	}
	if call.c.hdEnd {
		r.Body, r.ContentLength = http.NoBody, 0
	}
	if tc, ok := call.c.nc.(*tls.Conn); ok {
		state := tc.ConnectionState()
		r.TLS = &state
	}
	return r.WithContext(call.Context()), nil
}

// webWriter is the http.ResponseWriter of such a request.
type webWriter struct {
	call   *Call
	header http.Header
	code   int
	bare   bool // HEAD: no body
	buf    []byte
}

var _ http.Flusher = (*webWriter)(nil)

func (w *webWriter) run(r *http.Request) {
	c := w.call.c
	defer c.wg.Done()
	defer c.giveWeb()
	defer w.finish()
	if !w.call.Canceled() {
		c.srv.o.HTTP.ServeHTTP(w, r)
	}
}

// finish ends the response, also after a panic.
func (w *webWriter) finish() {
	v := recover()
	if err, ok := v.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		w.abort()
	} else if v != nil {
		w.call.c.srv.o.Logger.Error("handler panicked", zap.Any("panic", v), zap.ByteString("stack", debug.Stack()))
		if w.code == 0 {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
	w.WriteHeader(http.StatusOK)
	w.flush()
	call, c := w.call, w.call.c
	c.mu.Lock()
	if call.answered() {
		call.finish(nil)
		c.kick()
	}
	c.mu.Unlock()
	call.ctx.end()
	call.body.end(http.ErrBodyReadAfterClose) // for a goroutine of the handler that still reads
}

// abort resets the stream, so that the client sees that the response is incomplete.
func (w *webWriter) abort() {
	call, c := w.call, w.call.c
	defer call.cancel(context.Canceled)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !call.reset && !c.broken {
		_ = c.control.WriteRSTStream(call.id, http2.ErrCodeInternal) // into memory
		c.closed.add(call.id, false)
		c.dropLocked(call)
		c.kick()
	}
}

// EnableFullDuplex is for http.ResponseController. The handler may then wait for its request
// as long as a gRPC stream may.
func (w *webWriter) EnableFullDuplex() error {
	w.call.c.mu.Lock()
	defer w.call.c.mu.Unlock()
	w.call.body.duplex = true
	return nil
}

// Header implements http.ResponseWriter.
func (w *webWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter. Only the first counts.
func (w *webWriter) WriteHeader(code int) {
	if w.code != 0 {
		return
	}
	w.code = code
	block := appendStatus(nil, code)
	for name, values := range w.header {
		name = strings.ToLower(name)
		if connectionName(name) || !validName(name) {
			continue
		}
		for _, v := range values {
			block = appendField(block, name, v)
		}
	}
	c := w.call.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !w.call.reset && !c.broken {
		w.call.sendHead(block)
	}
}

// Write implements http.ResponseWriter. It fails when the stream is gone, or was reset
// because the peer took nothing for long.
func (w *webWriter) Write(p []byte) (int, error) {
	if w.code == 0 {
		if w.header.Get("Content-Type") == "" {
			w.header.Set("Content-Type", http.DetectContentType(p))
		}
		w.WriteHeader(http.StatusOK)
	}
	w.buf = append(w.buf, p...)
	if len(w.buf) >= streamQueueBytes/4 {
		if err := w.flush(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// Flush implements http.Flusher.
func (w *webWriter) Flush() {
	w.WriteHeader(http.StatusOK)
	w.flush()
}

func (w *webWriter) flush() error {
	call, c := w.call, w.call.c
	p := w.buf
	w.buf = nil
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.kick()
	if len(p) == 0 || w.bare {
		return nil
	}
	for call.queued > streamQueueBytes && !call.reset && !c.broken {
		c.kick()
		call.sendCond.Wait()
	}
	if call.reset || c.broken {
		return status.FromContextError(context.Canceled).Err()
	}
	c.sendData(call, nil, p, true)
	return nil
}

var _ io.ReadCloser = (*body)(nil)
