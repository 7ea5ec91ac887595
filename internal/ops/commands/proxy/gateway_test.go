package proxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"theseus/test/harness/cluster"
)

// named answers each line with its name and the line, on addr or on a port of its own.
func named(t *testing.T, name, addr string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				all, _ := io.ReadAll(c) // until the client has finished speaking
				_, _ = fmt.Fprintf(c, "%s %s", name, all)
			}()
		}
	}()
	return l
}

// scarce is a listener whose first Accept finds no descriptor free.
type scarce struct {
	net.Listener
	had bool
}

func (l *scarce) Accept() (net.Conn, error) {
	if !l.had {
		l.had = true
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	return l.Listener.Accept()
}

// TestGateway: connections go round the endpoints of the lowest priority, past a dead one,
// to the next priority when none is left, and back.
func TestGateway(t *testing.T) {
	a, b, spare := named(t, "a", cluster.FreeHost(t)+":2379"), named(t, "b", "127.0.0.1:0"), named(t, "spare", "127.0.0.1:0")
	g := Gateway{Retry: 10 * time.Millisecond, Log: zap.NewNop(), Targets: []Target{
		{Addr: spare.Addr().String(), Priority: 2}, {Addr: a.Addr().String(), Priority: 1, Weight: 2}, {Addr: b.Addr().String(), Priority: 1, Weight: 1},
	}}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- g.Serve(ctx, &scarce{Listener: l}) }()
	ask := func() string {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, _ = io.WriteString(c, "hello")
		_ = c.(*net.TCPConn).CloseWrite()
		answer, _ := io.ReadAll(c)
		name, said, _ := strings.Cut(string(answer), " ")
		if said != "hello" {
			t.Errorf("answer %q", answer)
		}
		return name
	}
	count := map[string]int{}
	for range 30 {
		count[ask()]++
	}
	if count["a"] != 20 || count["b"] != 10 {
		t.Errorf("by weight: %v", count)
	}
	_ = a.Close()
	for range 5 {
		if who := ask(); who != "b" {
			t.Errorf("without a: %q", who)
		}
	}
	_ = b.Close()
	if who := ask(); who != "spare" {
		t.Errorf("without a and b: %q", who)
	}
	named(t, "again", a.Addr().String())
	for ask() != "again" { // the test's deadline ends it
	}
	open, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	cancel()
	if err := <-done; err != nil {
		t.Errorf("serve: %v", err)
	}
}
