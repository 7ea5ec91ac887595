package clusterops

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"theseus/internal/base/wait"
)

// linkPort is the peer port that the members of two sites advertise. A proxy listens there.
const linkPort = 2382

// linkChunks bounds the reads that are on their way in one direction of a connection.
const linkChunks = 256

// Link is the network between the members of two sites. Those whose names begin with "s" are at the
// second site. It needs a cluster without TLS, and does not delay clients.
type Link struct {
	oneWay time.Duration

	mu   sync.Mutex      // guards the fields below
	far  map[string]bool // by peer URL
	open chan struct{}   // closed unless the link is held
}

// NewLink returns a link with a round-trip time.
func NewLink(roundTrip time.Duration) *Link {
	l := &Link{oneWay: roundTrip / 2, far: map[string]bool{}, open: make(chan struct{})}
	close(l.open)
	return l
}

// Hold lets nothing pass between the sites until release is called. Connections stay open.
func (l *Link) Hold() (release func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	open := make(chan struct{})
	l.open = open
	return func() { close(open) }
}

// attach puts a proxy in front of a member's peer port, until the test ends.
func (l *Link) attach(m *Member) {
	l.mu.Lock()
	l.far[m.PeerURL()] = strings.HasPrefix(m.Name, "s")
	l.mu.Unlock()
	ctx := m.c.t.Context()
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", strings.TrimPrefix(m.PeerURL(), "http://"))
	m.c.must(err)
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serving.Go(func() { l.serve(ctx, conn, m) })
		}
	})
	m.c.t.Cleanup(func() {
		_ = listener.Close()
		serving.Wait()
	})
}

// serve passes one connection on. One that does not name its sender counts as coming from the first site.
func (l *Link) serve(ctx context.Context, from net.Conn, m *Member) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = from.Close() })
	var head bytes.Buffer
	request, err := http.ReadRequest(bufio.NewReader(io.TeeReader(from, &head)))
	if err != nil {
		return
	}
	to, err := new(net.Dialer).DialContext(ctx, "tcp", m.address+":2380")
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = to.Close() })
	l.mu.Lock()
	crosses := l.far[request.Header.Get("X-PeerURLs")] != l.far[m.PeerURL()]
	l.mu.Unlock()
	pass := func(dst io.Writer, src io.Reader) {
		defer cancel()
		if crosses {
			l.copyLate(ctx, dst, src)
		} else {
			_, _ = io.Copy(dst, src) // an error ends the connection
		}
	}
	var both sync.WaitGroup
	both.Go(func() { pass(to, io.MultiReader(&head, from)) })
	both.Go(func() { pass(from, to) })
	both.Wait()
}

// copyLate writes what it reads after the link's delay, and goes on reading meanwhile.
func (l *Link) copyLate(ctx context.Context, dst io.Writer, src io.Reader) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, linkChunks)
	go func() { // it ends with the connection
		defer close(chunks)
		for buffer := make([]byte, 32<<10); ; {
			n, err := src.Read(buffer)
			if err != nil {
				return
			}
			select {
			case chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(l.oneWay)}:
			case <-ctx.Done():
				return
			}
		}
	}()
	for c := range chunks {
		wait.Pause(ctx, time.Until(c.due))
		l.mu.Lock()
		open := l.open
		l.mu.Unlock()
		select {
		case <-open:
		case <-ctx.Done():
			return
		}
		if _, err := dst.Write(c.data); err != nil {
			return
		}
	}
}
