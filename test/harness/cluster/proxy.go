package cluster

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"
)

// links knows which members are cut off from each other. Proxies ask it before
// they pass a byte, and are told when it changes.
type links struct {
	mu     sync.Mutex
	down   map[[2]uint64]bool
	conns  map[*pipe]bool
	owner  map[string]uint64 // member id by the proxy's listening address
	late   map[uint64]time.Duration
	narrow uint64 // the member whose links lose large messages; 0 for none
}

func newLinks() *links {
	return &links{down: map[[2]uint64]bool{}, conns: map[*pipe]bool{}, owner: map[string]uint64{}, late: map[uint64]time.Duration{}}
}

// own records which member stands behind a proxy.
func (l *links) own(address string, id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.owner[address] = id
}

func (l *links) cut(a, b uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down[[2]uint64{a, b}], l.down[[2]uint64{b, a}] = true, true
	for p := range l.conns {
		if l.blocked(p) {
			p.close()
		}
	}
}

func (l *links) heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.down)
	clear(l.late)
	l.narrow = 0
	for p := range l.conns {
		if p.stuck {
			p.close()
		}
	}
}

// LoseLarge acts like a wrong MTU at a member, until Heal: a connection with it stays open, but passes
// nothing from its first large message on. The cluster must be Proxied.
func (c *Cluster) LoseLarge(i int) {
	id := c.Members[i].ID()
	c.links.own(c.Members[i].host+":2382", id)
	c.links.mu.Lock()
	defer c.links.mu.Unlock()
	c.links.narrow = id
}

// largeBytes is the size of a read from which LoseLarge applies.
const largeBytes = 4000

// loses reports whether n bytes that were read from a connection are lost.
func (l *links) loses(p *pipe, n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	narrow := l.narrow != 0 && (l.narrow == p.from || l.narrow == l.owner[p.to])
	p.stuck = p.stuck || (narrow && n >= largeBytes)
	return p.stuck
}

func (l *links) delay(id uint64, by time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.late[id] = by
}

// wait is how much later than it comes a byte is to be passed on.
func (l *links) wait(p *pipe) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.late[p.from], l.late[l.owner[p.to]])
}

// blocked is called with mu held. A connection that does not say who it comes
// from is let through only while nobody is cut off from the target.
func (l *links) blocked(p *pipe) bool {
	to := l.owner[p.to]
	if p.from != 0 {
		return l.down[[2]uint64{p.from, to}]
	}
	for k := range l.down {
		if k[1] == to {
			return true
		}
	}
	return false
}

// admit registers a connection, or refuses it when its link is down.
func (l *links) admit(p *pipe) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.blocked(p) {
		return false
	}
	l.conns[p] = true
	return true
}

func (l *links) forget(p *pipe) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, p)
}

// pipe is one proxied connection.
type pipe struct {
	from uint64 // member id; 0 when the request does not say
	to   string // the proxy's listening address
	a, b net.Conn
	// stuck says that it has lost a large message. The mutex of links guards it.
	stuck bool
}

func (p *pipe) close() {
	_ = p.a.Close()
	_ = p.b.Close()
}

// proxy stands in front of one member's peer port. It reads who a connection
// comes from in the first request's X-Server-From header.
type proxy struct {
	links  *links
	ln     net.Listener
	target string
	wg     sync.WaitGroup
}

func newProxy(t testing.TB, l *links, listen, target string) *proxy {
	t.Helper()
	ln, err := net.Listen("tcp", listen)
	if err != nil {
		t.Fatalf("proxy: %v", err)
	}
	p := &proxy{links: l, ln: ln, target: target}
	p.wg.Add(1)
	go p.accept()
	return p
}

func (p *proxy) accept() {
	defer p.wg.Done()
	for {
		c, err := p.ln.Accept()
		if err != nil {
			return
		}
		p.wg.Add(1)
		go func() {
			defer p.wg.Done()
			p.serve(c)
		}()
	}
}

// serve copies both ways until either side ends or the link is cut.
func (p *proxy) serve(c net.Conn) {
	defer func() { _ = c.Close() }()
	var head bytes.Buffer
	r := bufio.NewReader(c)
	req, err := http.ReadRequest(bufio.NewReader(io.TeeReader(r, &head)))
	if err != nil {
		return
	}
	from, _ := strconv.ParseUint(req.Header.Get("X-Server-From"), 16, 64)
	up, err := net.Dial("tcp", p.target)
	if err != nil {
		return
	}
	pp := &pipe{from: from, to: p.ln.Addr().String(), a: c, b: up}
	defer pp.close()
	if !p.links.admit(pp) {
		return
	}
	defer p.links.forget(pp)
	done := make(chan struct{}, 2)
	go func() {
		_, _ = io.Copy(up, lateReader{io.MultiReader(&head, r), pp, p.links})
		pp.close()
		done <- struct{}{}
	}()
	_, _ = io.Copy(c, lateReader{up, pp, p.links})
	pp.close()
	<-done
}

// lateReader reads as slowly as the link is.
type lateReader struct {
	io.Reader
	pipe  *pipe
	links *links
}

func (r lateReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if r.links.loses(r.pipe, n) {
		return 0, err
	}
	pause(r.links.wait(r.pipe))
	return n, err
}

func (p *proxy) close() {
	_ = p.ln.Close()
	p.links.mu.Lock()
	for c := range p.links.conns {
		c.close()
	}
	p.links.mu.Unlock()
	p.wg.Wait()
}
