package peercheck

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/sshd"
)

// networkWith is this machine as a remote host that has the basic utilities and these tools.
func networkWith(t *testing.T, tools ...string) *hostNetwork {
	dir := t.TempDir()
	for _, tool := range slices.Concat(strings.Fields("sh sed cat grep head od tr cut stat date true"), tools) {
		path, err := exec.LookPath(tool)
		if err != nil {
			cluster.Missing(t, "%v", err)
		}
		if err := os.Symlink(path, filepath.Join(dir, tool)); err != nil {
			t.Fatal(err)
		}
	}
	n, err := openNetwork(t.Context(), executor.Spec{}, os.Getpid(), false)
	if err != nil || n.separate {
		t.Fatalf("separate %v: %v", n != nil && n.separate, err)
	}
	n.here = false
	n.Local = func(ctx context.Context, argv []string, in io.Reader, out, said io.Writer) (int, error) {
		return hostshell.RunHere(ctx, slices.Concat([]string{"env", "PATH=" + dir}, argv), in, out, said)
	}
	return n
}

// networkOverSSH is this machine behind a real sshd.
func networkOverSSH(t *testing.T) *hostNetwork {
	server := sshd.Start(t)
	spec := executor.Spec{SSH: server.Target, SSHKey: filepath.Join(server.Dir, "id")}
	n, err := openNetwork(t.Context(), spec, os.Getpid(), false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

func TestDial(t *testing.T) {
	short.SkipExternal(t)
	ca, other := cluster.NewAuthority(t), cluster.NewAuthority(t)
	ca.Issue("peer", "peer", 2, "127.0.0.1")
	other.Issue("peer", "peer", 2, "127.0.0.1")
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = ca.Client("peer")
	server.TLS.ClientCAs, server.TLS.ClientAuth = server.TLS.RootCAs, tls.RequireAndVerifyClientCert
	server.StartTLS()
	defer server.Close()
	open, _ := url.Parse(server.URL)
	closed := &url.URL{Scheme: "https", Host: cluster.FreePort(t, "127.0.0.1")}
	calls := []Call{
		{URL: open, CertFile: ca.Path("peer.pem"), KeyFile: ca.Path("peer.key")},
		{URL: open, CertFile: other.Path("peer.pem"), KeyFile: other.Path("peer.key")},
		{URL: open},
		{URL: closed},
	}
	handshakes := []Result{Accepted, Rejected, Connected, Unreachable}
	connects := []Result{Connected, Connected, Connected, Unreachable}
	for tools, want := range map[string][]Result{
		"in this process": handshakes, "over ssh": handshakes,
		"bash timeout openssl": handshakes, "curl timeout openssl": handshakes,
		"bash timeout": connects, "curl": connects, "": {NotTried, NotTried, NotTried, NotTried},
	} {
		t.Run(tools, func(t *testing.T) {
			var n *hostNetwork
			switch tools {
			case "in this process":
				n = &hostNetwork{here: true}
			case "over ssh":
				n = networkOverSSH(t)
			default:
				n = networkWith(t, strings.Fields(tools)...)
			}
			for i, call := range calls {
				o, err := n.Dial(t.Context(), call)
				if o.Result != want[i] || errors.Is(err, errors.ErrUnsupported) != (want[i] == NotTried) {
					t.Errorf("call %d: result %d (%s), want %d: %v", i, o.Result, o.Detail, want[i], err)
				}
				if want[0] == Accepted && call.URL == open && len(o.Served) == 0 {
					t.Errorf("call %d: the server's certificate is missing", i)
				}
			}
		})
	}
}

func TestSockets(t *testing.T) {
	listener, err := net.Listen("tcp", cluster.FreeHost(t)+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	at, from := netip.MustParseAddrPort(listener.Addr().String()), netip.MustParseAddrPort(conn.LocalAddr().String())
	got, err := networkWith(t, "ls").Connections(t.Context(), []uint16{at.Port()})
	for _, want := range []Socket{{Local: at}, {from, at}} {
		if !slices.ContainsFunc(got, func(c Connection) bool { return c.Socket == want && !c.Closed }) {
			t.Errorf("%v lacks %v: %v", got, want, err)
		}
	}
}

func TestParseConnections_byteOrder(t *testing.T) {
	want := Socket{netip.MustParseAddrPort("10.0.0.1:2380"), netip.MustParseAddrPort("10.0.0.2:1")}
	for _, out := range []string{
		" 0001\n0100000A:094C 0200000A:0001 01\n",
		" 0100\n0A000001:094C 0A000002:0001 01\n",
		" 0001\n0000000000000000FFFF00000100000A:094C 0000000000000000FFFF00000200000A:0001 01\n",
	} {
		if got, _ := parseConnections(out); !slices.Equal(got, []Connection{{Socket: want}}) {
			t.Errorf("%q: %v", out, got)
		}
	}
}

func TestResolvesTo(t *testing.T) {
	const out = "10.0.0.1 10.0.0.1 a.etcd.example\nb.example 10.0.0.2 STREAM other.example\n"
	for _, c := range []struct {
		name, addr string
		want       bool
	}{
		{"a.etcd.example", "10.0.0.1", true}, {"*.etcd.example", "10.0.0.1", true}, {"b.example", "10.0.0.2", true},
		{"b.example", "10.0.0.1", false}, {"*.etcd.example", "10.0.0.2", false},
	} {
		if got := resolvesTo(out, []string{c.name}, []netip.Addr{netip.MustParseAddr(c.addr)}); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestStartedWithoutTLS_configurationFile(t *testing.T) {
	n, file := networkWith(t), filepath.Join(t.TempDir(), "etcd.yaml")
	for age, want := range map[time.Duration]bool{24 * time.Hour: false, -time.Minute: true} {
		changed := time.Now().Add(-age)
		if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chtimes(file, changed, changed)); err != nil {
			t.Fatal(err)
		}
		if got, err := n.StartedWithoutTLS(t.Context(), file); got != want || err != nil {
			t.Errorf("file changed %s ago: %v, %v", age, got, err)
		}
	}
}

func FuzzHostOutput(f *testing.F) {
	f.Add(" 0001\n0100000A:094C 0200000A:0001 01\n")
	f.Add("source 10.0.0.1\nresult rejected no\n")
	f.Add("theseus_network_peer_url_unreachable{To=\"ff\"} 1\n")
	f.Fuzz(func(t *testing.T, out string) {
		if o, err := parseOutcome(out); (err == nil) == (o.Result == NotTried) {
			t.Errorf("result %d with error %v", o.Result, err)
		}
		parseReport([]byte(out))
		resolvesTo(out, []string{"*.a"}, nil)
	})
}
