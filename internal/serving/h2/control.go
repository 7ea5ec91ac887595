package h2

import (
	"context"
	"time"

	"golang.org/x/net/http2"
)

// maxWindow is the largest flow-control window of HTTP/2.
const maxWindow = 1<<31 - 1

// calmError ends a connection with ENHANCE_YOUR_CALM and its text.
type calmError string

func (e calmError) Error() string { return string(e) }

// closed remembers the streams that were closed last, to tell a frame that was under way
// when we closed its stream from one against the rules.
type closed struct {
	ids  [64]uint32 // with the highest bit set where the peer had ended its side or reset
	next int
}

const peerClosed = 1 << 31

func (l *closed) add(id uint32, byPeer bool) {
	if byPeer {
		id |= peerClosed
	}
	l.ids[l.next] = id
	l.next = (l.next + 1) % len(l.ids)
}

// find tells whether a stream is remembered, and whether its peer may send no more.
func (l *closed) find(id uint32) (known, byPeer bool) {
	for _, have := range l.ids {
		if have&^peerClosed == id {
			known, byPeer = true, byPeer || have&peerClosed != 0
		}
	}
	return known, byPeer
}

// flood is what the reader remembers to tell floods from use.
type flood struct {
	idle          int    // useless frames, weighted
	sentThen      uint64 // conn.sent when idle was last set to 0
	strikes       int    // pings too early
	lastPing      time.Time
	pingSent      uint64 // conn.sent at the last ping
	pings, resets bucket
	resizes       bucket // changes of the initial stream window
	peakStreams   int    // the most streams that were open at once
}

// useless counts a frame that neither opened a stream nor carried data.
func (c *conn) useless(weight int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.uselessLocked(weight)
}

func (c *conn) uselessLocked(weight int) error {
	f := &c.flood
	if f.sentThen != c.sent { // we have sent since: window updates and the like are due
		f.sentThen, f.idle = c.sent, 0
	}
	if f.idle += weight; f.idle > maxIdleFrames && !c.trusted {
		return calmError("too_many_control_frames")
	}
	return nil
}

// bucket is a token bucket. Its zero value is full.
type bucket struct {
	taken float64
	at    time.Time
}

// take takes a token, and reports whether there was one.
func (b *bucket) take(now time.Time, burst, perSecond float64) bool {
	b.taken = max(0, b.taken-now.Sub(b.at).Seconds()*perSecond) + 1
	b.at = now
	return b.taken < burst
}

// goAwayPing marks the ping that follows the first GOAWAY of a shutdown.
var goAwayPing = [8]byte{'t', 'h', 'e', 's', 'e', 'u', 's', '!'}

func (c *conn) onPing(f *http2.PingFrame) error {
	if f.IsAck() {
		if f.Data == goAwayPing {
			c.lastWord()
		}
		return c.flood.countPing(time.Now())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answerProbe()
	if f.Data == probePing && c.dataBytes < probeBytes {
		c.holdProbe()
	} else {
		c.control.WritePing(true, f.Data)
	}
	c.dataBytes = 0
	return c.strike(time.Now())
}

// probePing is the ping by which grpc-go finds out how large its windows should be. It sends the next
// one with the first DATA after the answer, so that each small call costs both sides a read and a
// write more. Where too little flows for a window to matter, the answer takes its time.
var probePing = [8]byte{2, 4, 16, 16, 9, 14, 7, 7}

// probe is such a ping that waits.
type probe struct {
	probed     bool
	dataBytes  int // sent since the last ping
	probeTimer *time.Timer
}

// holdProbe, as the two below, needs c.mu.
func (c *conn) holdProbe() {
	if c.probed = true; c.probeTimer != nil {
		c.probeTimer.Reset(probeTime)
		return
	}
	c.probeTimer = time.AfterFunc(probeTime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.answerProbe()
		c.kick()
	})
}

func (s *socket) answerProbe() {
	if s.probed {
		s.probed = false
		s.control.WritePing(true, probePing)
	}
}

// beginData is followed by n bytes of DATA.
func (call *Call) beginData(n int) {
	c := call.c
	if c.dataBytes += n; c.dataBytes >= probeBytes {
		c.answerProbe()
	}
	c.sendWin -= int64(n)
	call.sendWin -= int64(n)
	c.sent++
	if call.source != nil { // which may take its frame back
		c.out.frame(http2.FrameData, 0, call.id, n)
	} else {
		c.out.data(call.id, n, c.maxFrame)
	}
}

// strike checks a ping. As in grpc-go, one is free after we have sent something.
// Otherwise it must come MinPing after the last one, and not be part of a flood.
func (c *conn) strike(now time.Time) error {
	f := &c.flood
	since := now.Sub(f.lastPing)
	first := f.lastPing.IsZero()
	f.lastPing = now
	if f.pingSent != c.sent {
		f.pingSent, f.strikes = c.sent, 0
		return c.uselessLocked(1)
	}
	if !first && since < c.srv.o.MinPing {
		f.strikes++
	}
	if f.strikes > maxPingStrikes {
		return errPings
	}
	return f.countPing(now)
}

const errPings = calmError("too_many_pings")

// countPing ends a flood of pings or of their acknowledgements.
func (f *flood) countPing(now time.Time) error {
	if !f.pings.take(now, pingBurst, pingsPerSecond) {
		return errPings
	}
	return nil
}

// keepalive runs on the connection's timer: it pings when nothing was read for
// KeepaliveTime, and ends the connection when nothing came for KeepaliveTimeout
// after that.
func (c *conn) keepalive() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken || c.draining {
		return
	}
	reads := c.reads.Load()
	switch {
	case reads != c.readsThen:
		c.readsThen, c.pinged = reads, false
		c.timer.Reset(c.srv.o.KeepaliveTime)
	case c.pinged:
		c.breakLocked()
	default:
		c.pinged = true
		c.control.WritePing(false, [8]byte{})
		c.startWriter()
		c.timer.Reset(c.srv.o.KeepaliveTimeout)
	}
}

// lookForStalls sets the timer that looks after answers in queues, if it is not set.
// c.mu is held.
func (c *conn) lookForStalls() {
	switch {
	case c.stallOn || c.broken:
		return
	case c.stallTimer == nil:
		c.stallTimer = time.AfterFunc(c.srv.stall, c.endStalled)
	default:
		c.stallTimer.Reset(c.srv.stall)
	}
	c.stallOn = true
}

// endStalled resets the streams of which the peer has taken nothing since the last
// look: what nobody reads is not kept for ever. A gRPC stream whose handler runs is
// left alone, its queue is short.
func (c *conn) endStalled() {
	c.mu.Lock()
	c.stallOn = false
	var stalled []*Call
	left := false
	for _, call := range c.streams {
		left = left || call.queued > 0
		if call.queued == 0 || !call.done && call.body == nil {
			continue
		}
		if call.sentThen == call.sent+1 {
			c.control.WriteRSTStream(call.id, http2.ErrCodeCancel)
			c.dropLocked(call)
			stalled = append(stalled, call)
		}
		call.sentThen = call.sent + 1
	}
	if left {
		c.lookForStalls()
	}
	c.unpark() // other connections may have made room
	c.kick()
	c.mu.Unlock()
	for _, call := range stalled {
		call.cancel(context.Canceled)
	}
}

// drain begins a graceful end: GOAWAY with the highest ID possible, so that calls
// on their way still count, and a ping whose answer tells that it has been seen.
func (c *conn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining || c.broken {
		return
	}
	c.draining = true
	c.control.WriteGoAway(1<<31-1, http2.ErrCodeNo, nil)
	c.control.WritePing(false, goAwayPing)
	c.startWriter()
	if c.timer != nil {
		c.timer.Stop()
	}
	c.timer = time.AfterFunc(goAwayWait, c.lastWord)
}

// lastWord says the second GOAWAY, with the last stream that is answered, and ends
// the connection when no call is open.
func (c *conn) lastWord() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.draining || c.goneAway || c.broken {
		return
	}
	c.goneAway, c.finalID = true, c.lastID
	c.control.WriteGoAway(c.finalID, http2.ErrCodeNo, nil)
	c.afterClose()
	c.startWriter()
}

// afterClose ends a drained connection with its last stream: the writer closes
// when everything has been written.
func (c *conn) afterClose() {
	if c.draining && c.goneAway && len(c.streams) == 0 && !c.broken {
		c.closeIdle = true
	}
}
