package h2

import (
	"bytes"
	"io"
	"net"
	"testing"

	"golang.org/x/net/http2"
)

// BenchmarkCalls serves empty unary calls, 64 in flight on one connection: what a call
// costs the reader, its answer included. The client writes frames made before.
func BenchmarkCalls(b *testing.B) {
	for name, size := range map[string]int{"16 bytes": 16, "8 KiB": 8 << 10} {
		b.Run(name, func(b *testing.B) { benchmarkCalls(b, make([]byte, size)) })
	}
}

func benchmarkCalls(b *testing.B, answer []byte) {
	s := New(Options{})
	s.HandleUnary("/s.S/Echo", func(c *Call) { c.Reply(append(c.Buffer(), answer...), nil) })
	ours, theirs := net.Conn(nil), net.Conn(nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	if ours, err = net.Dial("tcp", l.Addr().String()); err != nil {
		b.Fatal(err)
	}
	if theirs, err = l.Accept(); err != nil {
		b.Fatal(err)
	}
	done := make(chan struct{})
	go func() { defer close(done); s.ServeConn(theirs) }()
	defer func() { ours.Close(); <-done }()
	var out bytes.Buffer
	p := &peerConn{t: b, nc: ours, fr: http2.NewFramer(&out, nil)}
	p.enc = newEncoder(p)
	out.WriteString(http2.ClientPreface)
	p.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
	p.fr.WriteWindowUpdate(0, 1<<30)
	in := http2.NewFramer(io.Discard, ours)
	in.SetReuseFrames()
	b.ReportAllocs()
	b.ResetTimer()
	const batch = 64
	id, owed := uint32(1), 0
	for left := b.N; left > 0; left -= batch {
		n := min(batch, left)
		for range n {
			p.headers(id, false, request()...)
			p.fr.WriteData(id, true, []byte{0, 0, 0, 0, 2, 'h', 'i'})
			id += 2
		}
		ours.Write(out.Bytes())
		out.Reset()
		for ended := 0; ended < n; {
			f, err := in.ReadFrame()
			if err != nil {
				b.Fatal(err)
			}
			switch f := f.(type) {
			case *http2.HeadersFrame:
				if f.StreamEnded() {
					ended++
				}
			case *http2.DataFrame:
				if owed += len(f.Data()); owed > 1<<20 {
					p.fr.WriteWindowUpdate(0, uint32(owed))
					owed = 0
				}
			}
		}
	}
}
