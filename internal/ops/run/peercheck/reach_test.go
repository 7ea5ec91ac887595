package peercheck

import (
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"theseus/test/harness/cluster"
)

func TestReach(t *testing.T) {
	reachFirst := func(s *scene) error {
		_, a := s.checker().Reach(t.Context(), s.views, map[string][]string{"m1": {"https://192.0.2.1:2380"}})
		return a
	}
	secured := func(change func(*scene)) func(*scene) {
		return func(s *scene) {
			for i := range s.hosts {
				s.secure(i)
			}
			change(s)
		}
	}
	try(t, "http", reachFirst, []situation{
		{"healthy", secured(func(*scene) {}), "yes"},
		{"not restarted", secured(func(s *scene) { s.hosts[2].plain = true }), "unknown: m3 would have to dial"},
		{"no way to probe", secured(func(s *scene) { s.eachHost(opaque) }), "unknown: "},
		{"one down", secured(func(s *scene) { s.views[1].Err = "refused" }), "unknown: m2 does not respond"},
		{"a host is silent", secured(func(s *scene) { s.hosts[1].silent = true }), "unknown: the host of m2"},
		{"a learner is rejected", secured(func(s *scene) {
			s.hosts[2].result["192.0.2.1"], s.views[0].Sees[2].Learner = Rejected, true
		}), "no: m1 closes new connections from m3"},
	})
}

func TestConnections(t *testing.T) {
	listener, err := net.Listen("tcp", cluster.FreeHost(t)+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	at := netip.MustParseAddrPort(listener.Addr().String())
	connect := func() (client, server net.Conn, from netip.AddrPort) {
		client, err := net.Dial("tcp", at.String())
		if err == nil {
			server, err = listener.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = client.Close(), server.Close() })
		return client, server, netip.MustParseAddrPort(client.LocalAddr().String())
	}
	_, _, open := connect()
	client, server, closed := connect()
	_ = server.Close()
	_, _ = io.ReadAll(client)
	_ = client.Close()

	got, err := networkWith(t, "ls").Connections(t.Context(), []uint16{at.Port()})
	for _, want := range []Connection{
		{Socket: Socket{Local: at}}, {Socket: Socket{at, open}}, {Socket: Socket{open, at}, Own: true},
		{Socket: Socket{at, closed}, Closed: true},
	} {
		if !slices.Contains(got, want) {
			t.Errorf("%v lacks %v: %v", got, want, err)
		}
	}
}

func TestConnections_closedOnesDoNotHideOpenOnes(t *testing.T) {
	const (
		closed = "0: 0100000A:094B 0300000A:0001 06 00000000:00000000 03:00000001 00000000 0 0 0\n"
		open   = "1: 0100000A:094B 0200000A:0001 01 00000000:00000000 00:00000000 00000000 0 0 77\n"
	)
	process := t.TempDir()
	if err := os.CopyFS(process, fstest.MapFS{"net/tcp": {Data: []byte(strings.Repeat(closed, maxConnections) + open)}}); err != nil {
		t.Fatal(err)
	}
	n := networkWith(t, "ls")
	n.pid = ".." + process // the script reads /proc/PID
	got, err := n.Connections(t.Context(), []uint16{2379})
	if err == nil || !slices.ContainsFunc(got, func(c Connection) bool { return !c.Closed }) {
		t.Errorf("want the open connection and an error; got %d rows and %v", len(got), err)
	}
}

func TestParseConnections_incompleteTableIsAnError(t *testing.T) {
	const row = "0100000A:094B 0200000A:0001 01\n"
	for _, table := range []string{strings.Repeat(row, maxConnections), row + "0100000A:094B 02:0001 01\n"} {
		if got, err := parseConnections(" 0001\n" + table); err == nil {
			t.Errorf("got %d rows and no error", len(got))
		}
	}
}

func FuzzParseConnections(f *testing.F) {
	f.Add(" 0001\n0100000A:094B 0200000A:0001 01 own\n0100000A:094B 00000000:0000 0A\n")
	f.Fuzz(func(t *testing.T, out string) {
		all, _ := parseConnections(out)
		if slices.ContainsFunc(all, func(c Connection) bool { return !c.Local.IsValid() }) {
			t.Errorf("a row without an address: %v", all)
		}
	})
}
