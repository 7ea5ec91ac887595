package status

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"theseus/internal/ops/judge/condition"
	"theseus/test/harness/cluster"
)

// servers runs a test against Theseus and against the given releases of etcd.
func servers(t *testing.T, test func(*testing.T, cluster.Binary), minors ...string) {
	t.Run("theseus", func(t *testing.T) { t.Parallel(); test(t, cluster.Theseus(t)) })
	for _, minor := range minors {
		t.Run(minor, func(t *testing.T) { t.Parallel(); test(t, cluster.Etcd(t, minor)) })
	}
}

// TestPeerPortAdvertisedToClients has the peer port sort before the client port, as 2380 does before 4001.
func TestPeerPortAdvertisedToClients(t *testing.T) {
	t.Parallel()
	servers(t, func(t *testing.T, b cluster.Binary) {
		c := cluster.Prepare(t, cluster.Options{Size: 3, Binary: b})
		legacy := func(m *cluster.Member) string { return strings.Replace(m.ClientURL(), ":2379", ":4001", 1) }
		for _, m := range c.Members {
			m.Args = []string{"--listen-client-urls", m.ClientURL() + "," + legacy(m), "--advertise-client-urls", m.PeerURL() + "," + legacy(m)}
			m.Start()
		}
		c.WaitHealthy()
		gone := "http://" + cluster.FreeHost(t) + ":2379"
		got := look(t, 0, "--endpoints", gone+","+c.Members[0].ClientURL())
		wantURL(t, got, condition.GivenURL, gone, condition.Faulty, "connection refused")
		wantURL(t, got, condition.GivenURL, c.Members[0].ClientURL(), condition.Working, "")
		for _, m := range c.Members {
			wantURL(t, got, condition.ClientURL, m.PeerURL(), condition.Faulty, "this is a peer port")
			wantURL(t, got, condition.ClientURL, legacy(m), condition.Working, "")
			wantURL(t, got, condition.PeerURL, m.PeerURL(), condition.Working, "")
		}
		says(t, startTop("--endpoints", c.Members[0].ClientURL()), 0, "healthy: 3 members, tolerates 1 failure; 3 warnings")
		says(t, startTop("--endpoints", c.Members[0].PeerURL()), 0, "healthy: 3 members") // both serve clients there
	}, "3.3")
}

func TestDeadPeerURL(t *testing.T) {
	t.Parallel()
	servers(t, func(t *testing.T, b cluster.Binary) {
		c := cluster.New(t, cluster.Options{Size: 3, Binary: b})
		flags := []string{"--endpoints", c.Members[0].ClientURL()}
		says(t, startTop(flags...), 0, "healthy: 3 members, tolerates 1 failure ")
		if b.Ours() { // this peer port is not advertised to clients
			says(t, startTop("--endpoints", c.Members[0].PeerURL()), 3, "not a client port")
		}
		m, dead := c.Members[2], "http://"+cluster.FreeHost(t)+":2380"
		client := c.Client(0)
		must(t, cluster.Change(t, func(ctx context.Context) error {
			_, err := client.MemberUpdate(ctx, m.ID(), []string{dead})
			return err
		}))
		fault := "peer URL " + dead + " does not work"
		says(t, startTop(flags...), 3, "m3: "+fault, "theseus ctl member update") // the old connections still work
		if b.Ours() {
			says(t, startTop(flags...), 3, "new connections to it fail on m1 and m2")
		}
		m.Kill()
		m.Start()
		m.WaitHealthy()
		says(t, startTop(flags...), 3, "m3: "+fault, "m1 and m2 cannot connect to it")
		says(t, explain(flags...), 3, "URL of m3: "+fault)
		console(t, flags...)("m3: " + fault)
	}, "3.5")
}

// TestClientURLNotReachableFromHere has two members advertise addresses that this machine cannot reach.
func TestClientURLNotReachableFromHere(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, cluster.Options{Size: 3})
	for i, m := range c.Members {
		if i > 0 {
			m.Args = []string{"--advertise-client-urls", "http://" + cluster.FreeHost(t) + ":2379"}
		}
		m.Start()
	}
	c.WaitHealthy()
	if c.Leader() == 0 {
		says(t, []string{"ctl", "--endpoints", c.Members[0].ClientURL(), "move-leader", hexID(c.Members[1])}, 0)
	}
	for _, args := range [][]string{startTop(), explain()} {
		out := says(t, append(args, "--endpoints", c.Members[0].ClientURL()), 3, "m2: not reachable from here", "so it is running")
		if strings.Contains(out, "no quorum") || strings.Contains(out, "cluster replace") {
			t.Errorf("the cluster is healthy:\n%s", out)
		}
	}
}

func hexID(m *cluster.Member) string { return strconv.FormatUint(m.ID(), 16) }

// TestLoginStaysOnTLS has a member advertise a second client URL without TLS, whose traffic is
// recorded, and a third that redirects.
func TestLoginStaysOnTLS(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t, year)
	c := cluster.Prepare(t, cluster.Options{Scheme: "https"})
	m := c.Members[0]
	plain := cluster.FreeHost(t) + ":2379"
	tap, recorded := record(t, plain)
	var followed atomic.Bool
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { followed.Store(true) }))
	defer target.Close()
	redirect := httptest.NewServer(http.RedirectHandler(target.URL, http.StatusFound))
	defer redirect.Close()
	m.Args = append(ca.serverFlags(m, year, year), "--listen-client-urls", m.ClientURL()+",http://"+plain,
		"--advertise-client-urls", m.ClientURL()+","+tap+","+redirect.URL, "--bcrypt-cost", "4", "--client-cert-auth=false", "--trusted-ca-file=")
	m.Start()
	flags := []string{"--endpoints", m.ClientURL(), "--cacert", ca.path("ca.pem")}
	for _, words := range []string{"user add root:sesame", "user grant-role root root", "auth enable"} {
		says(t, append(append([]string{"ctl"}, flags...), strings.Fields(words)...), 0)
	}
	got := look(t, 0, append(flags, "--user", "root:sesame")...)
	wantURL(t, got, condition.ClientURL, tap, condition.Working, "")
	wantURL(t, got, condition.ClientURL, redirect.URL, condition.Unreachable, "")
	if followed.Load() {
		t.Error("top followed a redirect")
	}
	if headers := recorded(); !strings.Contains(headers, "/Status") || strings.Contains(headers, "token") || strings.Contains(headers, "Authenticate") {
		t.Errorf("want a status request without a login over plain HTTP, got:\n%s", headers)
	}
}

// record forwards connections to an address, and returns the HTTP/2 headers that clients sent.
func record(t *testing.T, address string) (url string, headers func() string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var sent []*bytes.Buffer
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", address)
			if err != nil {
				_ = in.Close()
				continue
			}
			b := new(bytes.Buffer)
			sent = append(sent, b)
			wg.Go(func() { _, _ = io.Copy(in, out); _ = in.Close() })
			wg.Go(func() { _, _ = io.Copy(out, io.TeeReader(in, b)); _ = out.Close() })
		}
	})
	stop := func() { _ = l.Close(); wg.Wait() }
	t.Cleanup(stop)
	return "http://" + l.Addr().String(), func() (text string) {
		stop()
		for _, b := range sent {
			if string(b.Next(len(http2.ClientPreface))) != http2.ClientPreface {
				continue
			}
			frames := http2.NewFramer(nil, b)
			frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
			for f, err := frames.ReadFrame(); err == nil; f, err = frames.ReadFrame() {
				if h, ok := f.(*http2.MetaHeadersFrame); ok {
					text += fmt.Sprintln(h.Fields)
				}
			}
		}
		return text
	}
}
