package h2

import (
	"io"
	"math"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// source is a message that is read as it is sent.
type source struct {
	io.Reader
	io.Closer
}

// Compressed tells that ReplyFrom will compress an answer of that size, for which all of it is in
// memory. gRPC leaves it to the server.
func (call *Call) Compressed(size int) bool { return call.enc != "" && size <= 16<<20 }

// ReplyFrom is Reply with a message of size bytes that is read from r, frame by frame, as the peer
// takes it. The call must have been given Room. r is read and closed under the connection's lock,
// and must not wait. If it fails, the stream is reset.
func (call *Call) ReplyFrom(r io.ReadCloser, size int) {
	switch {
	case size > math.MaxInt32: // grpc-go's limit, and its words
		_ = r.Close()
		call.Reply(nil, status.Errorf(codes.ResourceExhausted, "grpc: trying to send message larger than max (%d vs. %d)", size, math.MaxInt32))
		return
	case call.Compressed(size):
		msg := make([]byte, size)
		_, err := io.ReadFull(r, msg)
		_ = r.Close()
		call.Reply(msg, err)
		return
	}
	c := call.c
	data, length := call.framed(r, size)
	call.count(codes.OK, size)
	defer call.ctx.end()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !call.answered() {
		_ = r.Close()
		return
	}
	call.sendHead(headBlock)
	call.source = &source{data, r}
	call.addQueued(length)
	call.finish(tailOKBlock)
	c.lookForStalls()
	call.enterRing()
	c.pump()
	c.kick()
}

// sendSource fills the frame that was just begun with n bytes of the call's source.
func (c *conn) sendSource(call *Call, n int) {
	if _, err := io.ReadFull(call.source, c.out.extend(n)); err != nil {
		c.out.retract(frameHeaderBytes + n)
		c.sendWin += int64(n)
		c.control.WriteRSTStream(call.id, http2.ErrCodeCancel)
		c.closed.add(call.id, false)
		call.tailSet = false
		c.dropLocked(call)
	}
	if call.queued == 0 {
		call.closeSource()
	}
}

func (call *Call) closeSource() {
	if call.source != nil {
		_ = call.source.Close()
		call.source = nil
	}
}
