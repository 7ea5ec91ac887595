package h2

import (
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// TestPeerGivesUpItsTable, as nginx does from the start: answers mean the same before and after.
func TestPeerGivesUpItsTable(t *testing.T) {
	for _, at := range []uint32{1, 3, 7} {
		p := raw(t, echoServer(Options{}))
		for id := uint32(1); id < 12; id += 2 {
			if id == at {
				p.fr.WriteSettings(http2.Setting{ID: http2.SettingHeaderTableSize})
				p.dec.SetMaxDynamicTableSize(0)
			}
			p.headers(id, false, request()...)
			p.fr.WriteData(id, true, message("hi"))
			if got := p.result(id); got != ok1 {
				t.Fatalf("stream %d: %s", id, got)
			}
		}
	}
}

// TestSameBlockOtherCaller: the bytes of a block name another token once the table has moved.
func TestSameBlockOtherCaller(t *testing.T) {
	s := New(Options{})
	s.HandleUnary("/s.S/Echo", func(c *Call) { token, _ := c.Header("token"); c.Reply([]byte(token), nil) })
	p := raw(t, s)
	for i, who := range strings.Fields("root root root guest guest guest root root guest") {
		id := uint32(1 + 2*i)
		p.headers(id, false, request("token", who)...)
		p.fr.WriteData(id, true, message(""))
		if got := p.result(id); !strings.Contains(got, who) {
			t.Fatalf("call %d, of %s: %s", i, who, got)
		}
	}
}

func TestLeavesTableWithLongLiterals(t *testing.T) {
	token := appendField(nil, "authorization", strings.Repeat("@", 600)) // "@" alone would be an indexed literal
	if !leavesTable(slices.Concat(token, headBlock)) {
		t.Error("a block with a long token is decoded for every call")
	}
	if leavesTable(slices.Concat(token, headBlocks[0])) {
		t.Error("a change of the table after a long literal was missed")
	}
}

func FuzzLeavesTable(f *testing.F) {
	for _, block := range slices.Concat(headBlocks[:], tailOKBlocks[:], [][]byte{headBlock, {0x20}, appendField(nil, "token", strings.Repeat("x", 300)), slices.Concat(headBlock, tailOKBlocks[1])}) {
		f.Add(block)
	}
	f.Fuzz(func(t *testing.T, block []byte) {
		dec := hpack.NewDecoder(defaultTableBytes, nil)
		before, _ := dec.DecodeFull([]byte{0x40, 1, 'a', 1, 'b'})
		if _, err := dec.DecodeFull(block); len(block) > againBytes || !leavesTable(block) || err != nil {
			return
		}
		first, _ := dec.DecodeFull([]byte{0x80 | 62})
		if _, err := dec.DecodeFull([]byte{0x80 | 63}); err == nil || !slices.Equal(first, before) {
			t.Errorf("%x has changed the table", block)
		}
	})
}

// TestProbeWaitsOnlyWhereLittleFlows: the windows of grpc-go must still grow with large answers.
func TestProbeWaitsOnlyWhereLittleFlows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{})
		defer s.Close()
		s.HandleUnary("/s.S/Echo", func(c *Call) { c.Reply(make([]byte, len(c.Request())*probeBytes), nil) })
		ours, theirs := net.Pipe()
		go s.ServeConn(theirs)
		p := newPeer(t, ours)
		io.WriteString(ours, http2.ClientPreface)
		p.fr.WriteSettings()
		for i, tt := range []struct {
			request string
			want    time.Duration
		}{{"", probeTime}, {"1", 0}, {"", 0}, {"", probeTime}} {
			id, begin := uint32(1+2*i), time.Now()
			p.fr.WritePing(false, probePing)
			p.headers(id, false, request()...)
			p.fr.WriteData(id, true, message(tt.request))
			for p.next().Header().Type != http2.FramePing {
			}
			if got := time.Since(begin); got != tt.want {
				t.Errorf("ping %d was answered after %v, want %v", i, got, tt.want)
			}
		}
	})
}
