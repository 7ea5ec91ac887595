package h2

import (
	"bytes"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"
)

// TestIdleHoldsNoBuffer: 32 KiB for each connection were most of what ten thousand of them cost.
func TestIdleHoldsNoBuffer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	theirs, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	ours, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer ours.Close()
	c := newConn(New(Options{}), ours, nil)
	in := newInbuf(ours, c.raw, []byte("he"))
	if _, err := io.WriteString(theirs, "llo"); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 5)
	if _, err := io.ReadFull(in, got); err != nil || string(got) != "hello" {
		t.Fatalf("%q, %v", got, err)
	}
	ours.SetReadDeadline(time.Unix(1, 0))
	if _, err := in.Read(got); !os.IsTimeout(err) {
		t.Fatal(err)
	}
	if canTry && (in.large != nil || in.small != nil || in.rest != nil) {
		t.Error("a connection that waits holds a buffer")
	}
}

// asked notes how much it is asked for at a time.
type asked struct {
	bytes.Buffer
	sizes []int
}

func (a *asked) Read(p []byte) (int, error) {
	a.sizes = append(a.sizes, len(p))
	return a.Buffer.Read(p)
}

// TestInbufWithoutSocket: under TLS a large buffer is there while much comes, and only then.
func TestInbufWithoutSocket(t *testing.T) {
	a := &asked{}
	a.WriteString(string(make([]byte, smallReadBytes+10)))
	in := newInbuf(a, nil, nil)
	if n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{in}, make([]byte, 100)); n != smallReadBytes+10 || err != nil {
		t.Fatal(n, err)
	}
	if want := []int{smallReadBytes, readBufferBytes, smallReadBytes}; !slices.Equal(a.sizes, want) {
		t.Errorf("asked for %v, want %v", a.sizes, want)
	}
	if in.large != nil {
		t.Error("a connection that waits holds a large buffer")
	}
}
