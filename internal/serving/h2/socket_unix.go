//go:build unix

package h2

import (
	"io"
	"syscall"
)

// canTry tells that a socket can be written to without waiting.
const canTry = true

// attempt writes what the socket takes at once; it is the callback of
// syscall.RawConn.Write and never asks to be called again.
func (s *socket) attempt(fd uintptr) bool {
	for {
		n, err := syscall.Write(int(fd), s.tryBuf)
		if err == syscall.EINTR {
			continue
		}
		if err == syscall.EAGAIN {
			err = nil
		}
		s.tryN, s.tryErr = max(n, 0), err
		return true
	}
}

// take reads what there is; it is the callback of syscall.RawConn.Read and asks to be
// called again when there is something.
func (b *inbuf) take(fd uintptr) bool {
	b.large = buffers.Get().(*[readBufferBytes]byte)
	for {
		n, err := syscall.Read(int(fd), b.large[:])
		switch {
		case err == syscall.EINTR:
			continue
		case err == syscall.EAGAIN:
			b.release()
			return false
		case err == nil && n == 0:
			err = io.EOF
		}
		b.rest, b.err = b.large[:max(n, 0)], err
		return true
	}
}
