package h2

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/status"
)

// piped connects a client to s in memory, for tests with a fake clock.
func piped(t *testing.T, s *Server) *peerConn {
	ours, theirs := net.Pipe()
	go s.ServeConn(theirs)
	t.Cleanup(s.Close)
	p := newPeer(t, ours)
	if _, err := io.WriteString(ours, http2.ClientPreface); err != nil || p.fr.WriteSettings() != nil {
		t.Fatal("the handshake failed", err)
	}
	return p
}

func TestPingPolicy(t *testing.T) {
	for name, c := range map[string]struct {
		limit, every time.Duration
		watch, ended bool
	}{
		"idle":              {every: 6 * time.Second},
		"quiet watch":       {every: 20 * time.Millisecond, watch: true},
		"flood":             {every: time.Millisecond, ended: true},
		"idle within limit": {limit: 5 * time.Second, every: 6 * time.Second},
		"beyond limit":      {limit: 5 * time.Second, every: 2 * time.Second, watch: true, ended: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, ended := piped(t, echoServer(Options{MinPing: c.limit})), false
			if c.watch {
				p.headers(1, false, request(":path", "/s.S/Deaf")...)
			}
			for i := 0; i < 2*pingBurst && !ended; i++ {
				time.Sleep(c.every)
				ended = p.fr.WritePing(false, [8]byte{}) != nil || p.next().Header().Type == http2.FrameGoAway
			}
			if ended != c.ended {
				t.Errorf("%s: the connection ended: %t", name, ended)
			}
		})
	}
}

func TestAnswersToOurPingsAreNoFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := piped(t, echoServer(Options{KeepaliveTime: time.Second}))
		for i := range maxIdleFrames + 1 {
			if f, ok := p.next().(*http2.PingFrame); !ok || p.fr.WritePing(true, f.Data) != nil {
				t.Fatalf("the connection ended after %d pings", i)
			}
		}
	})
}

func TestFullDuplexWaitsForTheFirstRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := piped(t, New(Options{HTTP: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if http.NewResponseController(w).EnableFullDuplex() == nil {
				_, _ = io.Copy(w, r.Body)
			}
		})}))
		p.headers(1, false, web(":method", "POST")...)
		time.Sleep(time.Hour)
		err := p.fr.WriteData(1, true, []byte("late"))
		if got := p.result(1); err != nil || !strings.Contains(got, "late") {
			t.Error(got, err)
		}
	})
}

func TestAbortedHandlerResetsItsStream(t *testing.T) {
	p := piped(t, New(Options{HTTP: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusOK)
		panic(http.ErrAbortHandler)
	})}))
	p.headers(1, true, web()...)
	if got := p.result(1); got != "status=200 RST INTERNAL_ERROR" {
		t.Error(got)
	}
}

func TestPiecesOnlyForLargeResponsesToTrustedPeers(t *testing.T) {
	for _, c := range []struct {
		trusted        bool
		size, messages int
	}{{true, wholeBytes, 1}, {true, wholeBytes + 1, 4}, {true, 3 * pieceBytes, 4}, {false, 3 * pieceBytes, 1}} {
		head := &requestHead{fields: []hpack.HeaderField{{Name: PiecesHeader}}}
		call := &Call{c: &conn{trusted: c.trusted}, requestHead: head}
		want := bytes.Repeat([]byte("abcdefg"), c.size)[:c.size]
		r, length := call.framed(bytes.NewReader(want), c.size)
		data, err := io.ReadAll(iotest.OneByteReader(r))
		var got [][]byte
		new(parser).feed(data, c.size, func(m []byte) *status.Status { got = append(got, m[prefixBytes:]); return nil })
		if err != nil || len(data) != length || len(got) != c.messages {
			t.Fatalf("%+v: %d messages in %d of %d bytes, %v", c, len(got), len(data), length, err)
		}
		if size, ok := Announced(got[0]); ok && size == c.size {
			got = got[1:]
		}
		if !bytes.Equal(bytes.Join(got, nil), want) {
			t.Errorf("%+v: the pieces differ from the message", c)
		}
	}
}

func TestSmallFramesStayInOneRecord(t *testing.T) {
	var o outbuf
	for _, size := range []int{9000, 7000, 1000, 20000, 11000, 1000} {
		o.frame(http2.FrameData, 0, 1, size-frameHeaderBytes)
		o.extend(size - frameHeaderBytes)
	}
	var got []int
	for _, write := range inRecords(nil, o.b) {
		got = append(got, len(write))
	}
	if want := []int{16000, 32000, 1000}; !slices.Equal(got, want) {
		t.Errorf("writes of %v bytes, want %v", got, want)
	}
}
