package jsonstream

import (
	"io"
	"sync/atomic"
)

// chunkBudget bounds the buffers of all chunkWriters.
type chunkBudget struct {
	limit int64
	used  atomic.Int64
}

func (b *chunkBudget) take(n int) bool {
	if b.used.Add(int64(n)) > b.limit {
		b.used.Add(-int64(n))
		return false
	}
	return true
}

// chunkWriter collects one message of a stream for a single write. etcd sends each as one HTTP/1.1
// chunk, and simple clients decode chunk by chunk. If the budget runs out, it passes the parts on instead.
type chunkWriter struct {
	w        io.Writer
	budget   *chunkBudget // nil: it passes everything on
	expected int          // an estimate of the message's size
	buf      []byte       // its capacity is taken from budget
}

func (c *chunkWriter) Write(p []byte) (int, error) {
	if c.budget != nil && c.grow(len(c.buf)+len(p)) {
		c.buf = append(c.buf, p...)
		return len(p), nil
	}
	if err := c.flush(); err != nil {
		return 0, err
	}
	return c.w.Write(p)
}

// grow makes the buffer hold size bytes, if the budget allows.
func (c *chunkWriter) grow(size int) bool {
	if size <= cap(c.buf) {
		return true
	}
	size = max(size, c.expected, 2*cap(c.buf))
	if !c.budget.take(size - cap(c.buf)) {
		return false
	}
	c.buf = append(make([]byte, 0, size), c.buf...)
	return true
}

// flush writes what was collected, and ends the collecting.
func (c *chunkWriter) flush() error {
	defer c.release()
	if len(c.buf) == 0 {
		return nil
	}
	_, err := c.w.Write(c.buf)
	return err
}

func (c *chunkWriter) release() {
	if c.budget != nil {
		c.budget.used.Add(-int64(cap(c.buf)))
	}
	c.budget, c.buf = nil, nil
}
