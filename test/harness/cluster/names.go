package cluster

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// Names answers questions for SRV records and for the addresses of their targets.
type Names struct {
	SRV map[string][]*net.SRV // by full name, with the dot at its end
	A   map[string][4]byte
}

// Serve answers at a UDP address until the test ends, and returns the address.
func (n Names) Serve(t testing.TB, addr string) string {
	t.Helper()
	c, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	go func() {
		b := make([]byte, 512)
		for {
			size, from, err := c.ReadFrom(b)
			if err != nil {
				return
			}
			if answer, err := n.answer(b[:size]); err == nil {
				_, _ = c.WriteTo(answer, from)
			}
		}
	}()
	return c.LocalAddr().String()
}

// nameServer holds the address that replaces the system's DNS servers, or nil. The default resolver is set up
// before any test starts, because a dial that outlives its test still reads it.
var nameServer = redirectable(net.DefaultResolver)

func redirectable(r *net.Resolver) *atomic.Pointer[string] {
	var server atomic.Pointer[string]
	r.PreferGo = true
	r.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if own := server.Load(); own != nil {
			network, addr = "udp", *own
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return &server
}

// Resolve lets this process ask here for all names until the test ends.
func (n Names) Resolve(t testing.TB) {
	t.Helper()
	addr := n.Serve(t, "127.0.0.1:0")
	before := nameServer.Swap(&addr)
	t.Cleanup(func() { nameServer.Store(before) })
}

func (n Names) answer(question []byte) ([]byte, error) {
	var m dnsmessage.Message
	if err := m.Unpack(question); err != nil || len(m.Questions) != 1 {
		return nil, err
	}
	q := m.Questions[0]
	m.Response, m.Authoritative, m.Additionals = true, true, nil
	name := q.Name.String()
	head := dnsmessage.ResourceHeader{Name: q.Name, Class: dnsmessage.ClassINET, TTL: 1}
	ip, known := n.A[name]
	if known && q.Type == dnsmessage.TypeA {
		m.Answers = []dnsmessage.Resource{{Header: head, Body: &dnsmessage.AResource{A: ip}}}
	}
	for _, r := range n.SRV[name] {
		target, err := dnsmessage.NewName(r.Target)
		if err != nil {
			return nil, err
		}
		m.Answers = append(m.Answers, dnsmessage.Resource{Header: head, Body: &dnsmessage.SRVResource{Priority: r.Priority, Weight: r.Weight, Port: r.Port, Target: target}})
	}
	if len(m.Answers) == 0 && !known {
		m.RCode = dnsmessage.RCodeNameError
	}
	return m.Pack()
}
