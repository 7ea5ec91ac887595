package h2

import (
	"io"
	"sync"
	"syscall"
)

// inbuf is what has been read of a connection and not yet been taken. While it is empty it
// holds no buffer, since most connections say nothing most of the time: the socket is asked
// for bytes only when it has some. A connection without a socket of its own, as one with TLS,
// waits with a small buffer, and gets a large one when more came than that holds.
type inbuf struct {
	r     io.Reader
	raw   syscall.RawConn // nil where there is none
	more  func(fd uintptr) bool
	large *[readBufferBytes]byte // of buffers; nil while nothing is in it
	small []byte
	rest  []byte // of large or small, not yet taken
	last  int    // bytes that came last
	err   error  // of the last try at the socket
}

var buffers = sync.Pool{New: func() any { return new([readBufferBytes]byte) }}

// newInbuf begins with what was already read.
func newInbuf(r io.Reader, raw syscall.RawConn, head []byte) *inbuf {
	b := &inbuf{r: r, raw: raw, rest: head}
	b.more = b.take
	return b
}

// Read implements io.Reader. What is as large as a buffer is read into p itself.
func (b *inbuf) Read(p []byte) (int, error) {
	if len(b.rest) == 0 {
		b.release()
		if len(p) >= readBufferBytes {
			return b.r.Read(p)
		}
		if err := b.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

// fill waits for bytes.
func (b *inbuf) fill() (err error) {
	if b.raw != nil {
		if err = b.raw.Read(b.more); err == nil {
			err = b.err
		}
		return err
	}
	into := b.small
	if b.last >= smallReadBytes {
		b.large = buffers.Get().(*[readBufferBytes]byte)
		into = b.large[:]
	} else if into == nil {
		b.small = make([]byte, smallReadBytes)
		into = b.small
	}
	b.last, err = b.r.Read(into)
	if b.rest = into[:b.last]; b.last > 0 {
		return nil // an error comes again
	}
	return err
}

// release gives the buffer back, whose bytes have all been taken.
func (b *inbuf) release() {
	if b.large != nil {
		buffers.Put(b.large)
		b.large, b.rest = nil, nil
	}
}
