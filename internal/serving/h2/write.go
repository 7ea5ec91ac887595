package h2

import (
	"bytes"
	"net"
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/http2"
)

// This file moves bytes from calls to the socket. Small answers go straight into
// conn.out; what a flow-control window or a full out holds back waits in its
// call's queue, and the calls that may send wait in conn.ring, so that each gets
// a frame in its turn.

// ring is a queue of calls with DATA to send.
type ring struct {
	list []*Call
	from int
}

func (r *ring) empty() bool { return r.from == len(r.list) }

func (r *ring) push(call *Call) { r.list = append(r.list, call) }

func (r *ring) pop() *Call {
	call := r.list[r.from]
	r.list[r.from] = nil
	if r.from++; r.from == len(r.list) {
		r.list, r.from = r.list[:0], 0
	} else if r.from > 64 && r.from*2 > len(r.list) {
		n := copy(r.list, r.list[r.from:])
		clear(r.list[n:])
		r.list, r.from = r.list[:n], 0
	}
	return call
}

// socket is a connection as its writer sees it. The connection's lock guards what follows nc
// and raw.
type socket struct {
	nc  net.Conn
	raw syscall.RawConn // for writes that do not wait; nil where not possible

	out     outbuf
	table   table
	control *http2.Framer // of frames that are no answer, into out
	spare   outbuf        // out's twin while one is being written
	unsent  []byte        // rest of an attempt that the socket did not take
	writing bool          // somebody owns the socket's write side
	busy    bool          // the reader is at work and will flush
	corked  bool          // in the server's dirty list
	broken  bool          // nothing more is written
	sent    uint64        // HEADERS and DATA frames sent
	drained sync.Cond
	probe

	tryBuf []byte // arguments and results of attempt; the owner of writing has them
	tryN   int
	tryErr error
	tryFn  func(fd uintptr) bool
}

// sendHead sends the response's header block, once.
func (call *Call) sendHead(block []byte) {
	if call.headSent {
		return
	}
	call.headSent = true
	c := call.c
	c.sent++
	c.out.headers(call.id, c.table.shorten(block), false, c.maxFrame)
}

// sendMessage sends or queues one gRPC message. If it is ours it does not change
// afterwards and is written from where it lies; otherwise it is copied.
func (call *Call) sendMessage(compressed byte, msg []byte, ours bool) {
	if len(msg) > wholeBytes && call.inPieces() {
		call.sendPieces(msg, ours)
		return
	}
	prefix := [5]byte{compressed, byte(len(msg) >> 24), byte(len(msg) >> 16), byte(len(msg) >> 8), byte(len(msg))}
	call.c.sendData(call, prefix[:], msg, ours)
}

// sendData sends prefix and p as DATA, or queues them.
func (c *conn) sendData(call *Call, prefix, p []byte, ours bool) {
	n := len(prefix) + len(p)
	if !call.direct(n) {
		if !ours && len(p) >= copyBelow {
			p = bytes.Clone(p)
		}
		c.queue(call, prefix, p)
		return
	}
	call.beginData(n)
	c.out.copy(prefix)
	if ours {
		c.payload(p)
	} else {
		c.out.copy(p)
	}
}

// direct tells whether n bytes may go out as one frame now, in front of nobody.
func (call *Call) direct(n int) bool {
	c := call.c
	return n <= c.maxFrame && int64(n) <= call.sendWin && int64(n) <= c.sendWin &&
		call.queued == 0 && c.ring.empty() && c.out.n < outHighBytes
}

func (s *socket) payload(p []byte) {
	if len(p) < copyBelow || s.raw == nil {
		s.out.copy(p)
	} else {
		s.out.refer(p)
	}
}

// queue adds a message to the call's queue; as for sendMessage, a short one is
// copied.
func (c *conn) queue(call *Call, prefix, msg []byte) {
	if len(msg) < copyBelow {
		one := make([]byte, 0, len(prefix)+len(msg))
		call.queue = append(call.queue, append(append(one, prefix...), msg...))
	} else {
		call.queue = append(call.queue, append([]byte(nil), prefix...), msg)
	}
	n := len(prefix) + len(msg)
	call.addQueued(n)
	c.lookForStalls()
	call.enterRing()
	c.pump()
}

// enterRing puts a call into the ring if it has something that its window lets out.
func (call *Call) enterRing() {
	if call.inRing || call.reset {
		return
	}
	if call.queued > 0 && call.sendWin > 0 {
		call.inRing = true
		call.c.ring.push(call)
	}
}

// unqueue drops what a reset call still wanted to send.
func (call *Call) unqueue() {
	call.addQueued(-call.queued)
	call.queue = nil
	call.closeSource()
	call.wakeLocked()
}

// addQueued counts bytes that enter or leave a call's queue. What has a place in the
// room of large answers is counted there.
func (call *Call) addQueued(n int) {
	c := call.c
	call.queued += n
	if call.place != nil || c.trusted {
		return
	}
	c.queued += int64(n)
	c.srv.queued.Add(int64(n))
	if n < 0 && c.parked && !c.clogged() {
		c.unpark()
	}
}

// unpark wakes the senders that wait because the connection was clogged. c.mu is held.
func (c *conn) unpark() {
	c.parked = false
	for _, call := range c.streams {
		call.wakeLocked()
	}
}

// pump moves DATA from the ring to out, a frame a call in turn, as far as the
// windows and outHighBytes let it.
func (c *conn) pump() {
	for !c.ring.empty() && c.sendWin > 0 && c.out.n < outHighBytes && !c.broken {
		call := c.ring.pop()
		call.inRing = false
		if call.reset || call.queued == 0 || call.sendWin <= 0 {
			continue
		}
		c.sendFrame(call, int(min(int64(c.maxFrame), outHighBytes, c.sendWin, call.sendWin, int64(call.queued))))
		if call.queued == 0 && call.tailSet {
			c.sendTail(call)
			continue
		}
		call.enterRing()
		if call.queued <= streamQueueBytes {
			call.wakeLocked()
		}
	}
}

// sendFrame sends n bytes of the call's queue as one DATA frame.
func (c *conn) sendFrame(call *Call, n int) {
	call.sent += n
	call.addQueued(-n)
	call.beginData(n)
	if call.source != nil {
		c.sendSource(call, n)
		return
	}
	for n > 0 {
		p := call.queue[0]
		if len(p) > n {
			call.queue[0] = p[n:]
			c.payload(p[:n])
			return
		}
		c.payload(p)
		n -= len(p)
		call.queue[0] = nil
		call.queue = call.queue[1:]
	}
	if len(call.queue) == 0 {
		call.queue = nil
	}
}

// finish sends the trailers, after what is queued.
func (call *Call) finish(tail []byte) {
	call.tail, call.tailSet = tail, true
	if call.queued == 0 {
		call.c.sendTail(call)
	}
}

// sendTail ends the stream from our side; nil means with an empty DATA frame.
func (c *conn) sendTail(call *Call) {
	c.sent++
	if call.tail == nil {
		c.out.frame(http2.FrameData, http2.FlagDataEndStream, call.id, 0)
	} else {
		c.out.headers(call.id, c.table.shorten(call.tail), true, c.maxFrame)
	}
	call.tail = nil
	if !call.ended { // the peer must stop sending
		c.control.WriteRSTStream(call.id, http2.ErrCodeNo)
	}
	c.closed.add(call.id, call.ended)
	delete(c.streams, call.id)
	call.releaseHeld()
	call.giveRoom()
	c.afterClose()
}

// kick sees to it that out gets written: by the reader when it is at work, at the
// end of the server's hold, or by a writer of its own.
func (c *conn) kick() {
	if c.busy || c.corked || c.srv.dirty.add(c) {
		return
	}
	c.startWriter()
}

func (c *conn) startWriter() {
	if c.writing || c.broken || (c.out.n == 0 && len(c.unsent) == 0 && !c.closeIdle) {
		return
	}
	c.writing = true
	c.wg.Add(1)
	go c.write()
}

// settle is called by the reader before it waits for input: it writes what the
// batch of frames has produced, without waiting where it can.
func (c *conn) settle() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy = false
	for c.out.n > outStopBytes && !c.broken {
		c.startWriter()
		c.drained.Wait()
	}
	if c.broken {
		return errPeerGone
	}
	c.writeNow()
	return nil
}

// writeNow writes what the socket takes at once, and leaves the rest to a writer. c.mu is held.
func (c *conn) writeNow() {
	if c.raw != nil && !c.closeIdle && !c.writing && c.out.n > 0 && len(c.unsent) == 0 && len(c.out.refs) == 0 && c.ring.empty() && !c.broken {
		c.tryOut()
	}
	if !c.writing {
		c.rest()
	}
	c.startWriter()
}

// tryOut writes out as far as the socket takes it. The rest goes to unsent.
func (c *conn) tryOut() {
	o := c.take()
	c.writing = true
	c.mu.Unlock()
	c.tryBuf = o.b
	err := c.raw.Write(c.tryFn)
	c.tryBuf = nil
	c.mu.Lock()
	c.writing = false
	if err == nil {
		err = c.tryErr
	}
	if err != nil {
		c.breakLocked()
	} else if c.tryN < len(o.b) {
		c.unsent = append(c.unsent[:0], o.b[c.tryN:]...)
		c.startWriter()
	}
	c.giveBack(o)
	c.pump()
	c.drained.Broadcast()
}

// write is the writer goroutine: it lives while there is something to write.
func (c *conn) write() {
	defer c.wg.Done()
	runtime.Gosched() // answers that are being made join this write
	c.mu.Lock()
	defer c.mu.Unlock()
	var bufs net.Buffers
	for !c.broken && (c.out.n > 0 || len(c.unsent) > 0) {
		rest := c.unsent
		c.unsent = nil
		o := c.take()
		aligned := c.webs > 0 && c.raw == nil // without raw, o.b is all there is
		c.mu.Unlock()
		bufs = bufs[:0]
		if len(rest) > 0 {
			bufs = append(bufs, rest)
		}
		var err error
		if aligned {
			err = c.writeAll(inRecords(bufs, o.b))
		} else {
			err = c.writeAll(o.buffers(bufs))
		}
		c.mu.Lock()
		if err != nil {
			c.breakLocked()
		}
		c.giveBack(o)
		c.pump()
		c.drained.Broadcast()
	}
	c.writing = false
	c.rest()
	c.drained.Broadcast()
	if c.closeIdle && !c.broken {
		// Drained and written: the reader ends the connection.
		c.nc.SetReadDeadline(time.Now())
	}
}

// writeAll writes everything or fails.
func (s *socket) writeAll(bufs net.Buffers) error {
	if len(bufs) == 1 {
		_, err := s.nc.Write(bufs[0])
		return err
	}
	_, err := bufs.WriteTo(s.nc)
	return err
}

// take swaps out for its empty twin.
func (s *socket) take() outbuf {
	o := s.out
	s.out, s.spare = s.spare, outbuf{}
	return o
}

// giveBack keeps one written buffer as the twin.
func (s *socket) giveBack(o outbuf) {
	if s.spare.b == nil && !s.broken {
		o.reset()
		s.spare = o
	}
}

// rest is called when everything has been written: a connection that waits keeps
// no large buffers.
func (s *socket) rest() {
	for _, o := range [2]*outbuf{&s.out, &s.spare} {
		if o.n == 0 && cap(o.b) > pooledBytes {
			if b := o.b[:0]; cap(b) == largeBytes {
				largeBufs.Put(&b)
			}
			o.b = nil
		}
	}
}

// dirtyList is the connections whose answers wait for the end of a Hold.
type dirtyList struct {
	mu    sync.Mutex
	holds int
	conns []*conn
}

// add keeps c for the end of the hold, if there is one. c.mu is held.
func (d *dirtyList) add(c *conn) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.holds == 0 {
		return false
	}
	c.corked = true
	d.conns = append(d.conns, c)
	return true
}

// Hold says that many calls are about to be answered in one go: answers are kept
// until Release, which writes each connection's in one piece. It must follow
// within a fraction of a millisecond; holds may overlap.
func (s *Server) Hold() {
	s.dirty.mu.Lock()
	s.dirty.holds++
	s.dirty.mu.Unlock()
}

// Release ends a Hold.
func (s *Server) Release() {
	s.dirty.mu.Lock()
	var list []*conn
	if s.dirty.holds--; s.dirty.holds == 0 {
		list, s.dirty.conns = s.dirty.conns, nil
	}
	s.dirty.mu.Unlock()
	for _, c := range list {
		c.mu.Lock()
		c.corked = false
		switch {
		case c.busy:
		case len(list) <= fewConns:
			c.writeNow()
		default:
			c.startWriter()
		}
		c.mu.Unlock()
	}
}
