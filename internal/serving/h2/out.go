package h2

import (
	"bytes"
	"net"
	"slices"
	"sync"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/metadata"
)

// outbuf is what waits for one write to the socket: frames in b, with larger
// payload referenced instead of copied.
type outbuf struct {
	b    []byte
	refs []ref
	n    int // bytes, refs included
	// The last frame, if it is DATA: its stream, else 0, and where its header is.
	dataID uint32
	dataAt int
}

// ref is payload that goes after b[:at].
type ref struct {
	at int
	p  []byte
}

func (o *outbuf) reset() {
	o.b, o.n, o.dataID = o.b[:0], 0, 0
	clear(o.refs)
	o.refs = o.refs[:0]
}

const frameHeaderBytes = 9

// frame appends a frame header.
func (o *outbuf) frame(t http2.FrameType, flags http2.Flags, id uint32, length int) {
	o.b = append(o.b, byte(length>>16), byte(length>>8), byte(length), byte(t), byte(flags),
		byte(id>>24), byte(id>>16), byte(id>>8), byte(id))
	o.n, o.dataID = o.n+frameHeaderBytes, 0
}

// data begins a DATA frame of n bytes, or makes the stream's last one longer, up to joined bytes:
// a peer pays for each frame.
func (o *outbuf) data(id uint32, n, joined int) {
	if o.dataID == id {
		h := o.b[o.dataAt:]
		if n := n + (int(h[0])<<16 | int(h[1])<<8 | int(h[2])); n <= joined {
			h[0], h[1], h[2] = byte(n>>16), byte(n>>8), byte(n)
			return
		}
	}
	o.frame(http2.FrameData, 0, id, n)
	o.dataID, o.dataAt = id, len(o.b)-frameHeaderBytes
}

// copy appends payload that may change afterwards.
func (o *outbuf) copy(p []byte) {
	o.expect(len(p))
	o.b = append(o.b, p...)
	o.n += len(p)
}

// expect makes room for n more bytes.
func (o *outbuf) expect(n int) {
	if len(o.b)+n > cap(o.b) {
		o.grow(n)
	}
}

// extend appends n bytes for the caller to fill.
func (o *outbuf) extend(n int) []byte {
	at := len(o.b)
	o.expect(n)
	o.b, o.n = slices.Grow(o.b, n)[:at+n], o.n+n
	return o.b[at:]
}

// retract takes back the last n bytes, none of which were referred to.
func (o *outbuf) retract(n int) { o.b, o.n, o.dataID = o.b[:len(o.b)-n], o.n-n, 0 }

// Write implements io.Writer, for a framer.
func (o *outbuf) Write(p []byte) (int, error) {
	o.dataID = 0
	o.copy(p)
	return len(p), nil
}

// grow is expect without room. A buffer that outgrows what a connection keeps is
// exchanged for one of the largest size at once: growing step by step would copy, and
// leave to the collector, several times what is sent.
func (o *outbuf) grow(n int) {
	switch need := len(o.b) + n; {
	case need <= pooledBytes:
		o.b = append(make([]byte, 0, min(2*need, pooledBytes)), o.b...)
	case need <= largeBytes:
		o.b = append((*largeBufs.Get().(*[]byte))[:0], o.b...)
	}
}

// largeBufs holds grown buffers of connections that have nothing to write, for
// those that have.
var largeBufs = sync.Pool{New: func() any { b := make([]byte, 0, largeBytes); return &b }}

// refer appends payload that nobody changes until it has been written.
func (o *outbuf) refer(p []byte) {
	o.refs = append(o.refs, ref{len(o.b), p})
	o.n += len(p)
}

// buffers lists o's bytes in order, for a gathering write.
func (o *outbuf) buffers(dst net.Buffers) net.Buffers {
	from := 0
	for _, r := range o.refs {
		if r.at > from {
			dst = append(dst, o.b[from:r.at])
			from = r.at
		}
		dst = append(dst, r.p)
	}
	if from < len(o.b) {
		dst = append(dst, o.b[from:])
	}
	return dst
}

// headers appends a header block as HEADERS and, where it does not fit the
// peer's frame size, CONTINUATION frames.
func (o *outbuf) headers(id uint32, block []byte, end bool, maxFrame int) {
	flags := http2.Flags(0)
	if end {
		flags = http2.FlagHeadersEndStream
	}
	t := http2.FrameHeaders
	for len(block) > maxFrame {
		o.frame(t, flags, id, maxFrame)
		o.copy(block[:maxFrame])
		block, t, flags = block[maxFrame:], http2.FrameContinuation, 0
	}
	o.frame(t, flags|http2.FlagHeadersEndHeaders, id, len(block))
	o.copy(block)
}

// Header blocks that never change. They use HPACK's static table and literals
// only, so they mean the same at any time on any connection.
var (
	headBlock     = fixedBlock("")
	headGzipBlock = fixedBlock("gzip")
	tailOKBlock   = appendField(nil, "grpc-status", "0")
)

// table is what we have put into the peer's dynamic table (RFC 7541, 2.3.2): the content type, then
// the status OK, and nothing else, so that their places stay.
type table struct {
	entries   int
	off, tell bool // the peer wants a smaller one, so that it has none; it has yet to be told
}

const defaultTableBytes = 4096

var (
	// headBlocks and tailOKBlocks say the same as headBlock and tailOKBlock, by the number of entries.
	headBlocks   = [3][]byte{appendLiteral([]byte{0x88, 0x40 | 31}, "application/grpc"), {0x88, 0x80 | 62}, {0x88, 0x80 | 63}}
	tailOKBlocks = [3][]byte{tailOKBlock, appendLiteral(appendLiteral([]byte{0x40}, "grpc-status"), "0"), {0x80 | 62}}
)

// limit takes the peer's SETTINGS_HEADER_TABLE_SIZE.
func (t *table) limit(bytes uint32) {
	if bytes < defaultTableBytes && !t.off {
		t.off, t.tell = true, true
	}
}

// shorten returns the next header block of the connection as it is to be sent.
func (t *table) shorten(block []byte) []byte {
	switch {
	case t.tell:
		t.tell = false
		return append([]byte{0x20}, block...) // the size is 0 from here on
	case t.off:
	case bytes.Equal(block, headBlock):
		block, t.entries = headBlocks[t.entries], max(t.entries, 1)
	case t.entries > 0 && bytes.Equal(block, tailOKBlock):
		block, t.entries = tailOKBlocks[t.entries], 2
	}
	return block
}

// fixedBlock is the head of a gRPC response.
func fixedBlock(encoding string) []byte {
	b := appendStatus(nil, 200)
	b = appendField(b, "content-type", "application/grpc")
	if encoding != "" {
		b = appendField(b, "grpc-encoding", encoding)
	}
	return b
}

// appendStatus appends the pseudo header :status.
func appendStatus(b []byte, code int) []byte {
	if code == 200 {
		return append(b, 0x88) // static index 8
	}
	return appendLiteral(append(b, 0x08), string([]byte{ // literal, name of static index 8
		byte('0' + code/100%10), byte('0' + code/10%10), byte('0' + code%10)}))
}

// appendField appends a literal header field that enters no table.
func appendField(b []byte, name, value string) []byte {
	if name == "content-type" {
		b = append(b, 0x0f, 31-15) // name of static index 31, in a 4-bit prefix
	} else {
		b = appendLiteral(append(b, 0x00), name)
	}
	return appendLiteral(b, value)
}

// appendLiteral appends a string literal without Huffman coding (RFC 7541, 5.2).
func appendLiteral(b []byte, s string) []byte {
	n := uint64(len(s))
	if n < 127 {
		b = append(b, byte(n))
	} else {
		b = append(b, 127)
		for n -= 127; n >= 128; n >>= 7 {
			b = append(b, byte(n)|0x80)
		}
		b = append(b, byte(n))
	}
	return append(b, s...)
}

// appendMetadata appends a handler's header or trailer metadata. Names that gRPC
// or HTTP/2 keep to themselves are left out.
func appendMetadata(b []byte, md metadata.MD) []byte {
	for name, values := range md {
		if reservedName(name) || !validName(name) {
			continue
		}
		for _, v := range values {
			b = appendField(b, name, encodeMetadata(name, v))
		}
	}
	return b
}
