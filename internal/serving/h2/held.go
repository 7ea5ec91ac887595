package h2

// This file counts the memory of a connection's requests toward maxHeldBytes.

// heldBytes is what a header block counts as. Its size in HTTP/2 includes 32 bytes for each field,
// which matters because one byte on the wire can stand for a field.
func (h *head) heldBytes() int { return max(0, h.bytes-freeHeaderBytes) }

// exceedsHeld reports whether n more bytes would take the connection over its limit. c.mu is held.
func (c *conn) exceedsHeld(n int) bool {
	return n > 0 && !c.trusted && c.held+int64(n) > c.srv.maxHeld
}

// hold adds n bytes, which may be negative, to the call's share. c.mu is held.
//
// A handler can close the stream at any time. The share must then stay zero, because nothing would
// release it again.
func (call *Call) hold(n int) {
	if n == 0 || call.c.streams[call.id] != call {
		return
	}
	call.held += n
	call.c.held += int64(n)
}

// releaseHeld frees the share of a stream that closes. c.mu is held.
func (call *Call) releaseHeld() {
	call.c.held -= int64(call.held)
	call.held = 0
}
