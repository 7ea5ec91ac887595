package peercheck

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/run/runner"
	"theseus/test/harness/cluster"
)

// fakeHost is a member's host. Unless a field says otherwise, it reaches every other one.
type fakeHost struct {
	executor.Executor
	all       *scene
	ip        string
	seenAs    string // its source address at the other hosts
	args      []string
	image     string
	silent    bool
	noProbes  bool
	noFiles   bool
	plain     bool              // it was started without TLS
	result    map[string]Result // by the callee's address
	dnsNames  bool              // they resolve to the source
	presented []*x509.Certificate
}

var errSilent = errors.New("no route to host")

func (h *fakeHost) Inspect(context.Context) (executor.State, error) {
	if h.silent {
		return executor.State{}, errSilent
	}
	return executor.State{Running: true, Args: h.args, Program: executor.Program{Image: h.image}}, nil
}

func (h *fakeHost) Definition(context.Context) (executor.Definition, error) {
	return executor.Definition{Args: h.args}, nil
}

func (h *fakeHost) Certificates(_ context.Context, file string) ([]byte, error) {
	if h.noFiles || slices.Contains(systemCAs, file) {
		return nil, errors.New("not on the host")
	}
	return os.ReadFile(file)
}

func (h *fakeHost) Dial(_ context.Context, call Call) (Outcome, error) {
	if h.noProbes {
		return Outcome{}, errors.ErrUnsupported
	}
	o := Outcome{Result: Connected, Source: netip.MustParseAddr(h.ip)}
	if result, ok := h.result[call.URL.Hostname()]; ok {
		o.Result = result
	}
	for _, other := range h.all.hosts {
		if other.ip == call.URL.Hostname() {
			o.Served = other.presented
		}
	}
	return o, nil
}

func (h *fakeHost) Connections(context.Context, []uint16) ([]Connection, error) {
	if h.noProbes {
		return nil, errors.ErrUnsupported
	}
	at := func(ip string, port uint16) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(ip), port) }
	sockets := []Socket{{Local: at(h.ip, 2380)}}
	for _, other := range h.all.hosts {
		if other != h {
			sockets = append(sockets, Socket{at(h.ip, 40000), at(other.ip, 2380)}, Socket{at(h.ip, 2380), at(other.seenAs, 40000)})
		}
	}
	return lists.Map(sockets, func(s Socket) Connection { return Connection{Socket: s} }), nil
}

func (h *fakeHost) Resolves(context.Context, []string, []netip.Addr) (bool, error) {
	return h.dnsNames, nil
}

func (h *fakeHost) StartedWithoutTLS(context.Context, string) (bool, error) { return h.plain, nil }

// set adds flags, which override the earlier ones.
func (h *fakeHost) set(flags ...string) { h.args = append(h.args, flags...) }

// scene is a healthy cluster of etcd 3.5, whose members are m1, m2 and so on.
type scene struct {
	t     *testing.T
	ca    *cluster.Authority
	hosts []*fakeHost
	views []facts.Member
	undo  bool
}

func newScene(t *testing.T, size int, scheme string) *scene {
	s := &scene{t: t, ca: cluster.NewAuthority(t)}
	var list []facts.Peer
	for i := range size {
		name, ip := fmt.Sprint("m", i+1), fmt.Sprint("192.0.2.", i+1)
		peerURL := scheme + "://" + ip + ":2380"
		h := &fakeHost{all: s, ip: ip, seenAs: ip, result: map[string]Result{}}
		h.set("--listen-peer-urls="+peerURL, "--initial-advertise-peer-urls="+peerURL)
		s.hosts = append(s.hosts, h)
		list = append(list, facts.Peer{ID: uint64(i + 1), Name: name, Peers: []string{peerURL}})
		s.views = append(s.views, facts.Member{Name: name, ID: uint64(i + 1), Leader: 1, Server: version.V(3, 5, 21)})
		if scheme == "https" {
			s.secure(i)
		}
	}
	for i := range s.views {
		s.views[i].Sees = list
	}
	return s
}

func (s *scene) secure(i int) {
	name := s.views[i].Name
	s.ca.Issue(name, name, 2, s.hosts[i].ip)
	s.hosts[i].set("--peer-cert-file="+s.ca.Path(name+".pem"), "--peer-key-file="+s.ca.Path(name+".key"),
		"--peer-trusted-ca-file="+s.ca.Path("ca.pem"), "--peer-client-cert-auth")
}

func (s *scene) eachHost(f func(*fakeHost)) {
	for _, h := range s.hosts {
		f(h)
	}
}

func (s *scene) runs(v version.Version) {
	for i := range s.views {
		s.views[i].Server = v
	}
}

// reports makes the members Theseus, each of which fails to probe the members in unreachable.
func (s *scene) reports(unreachable ...uint64) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for _, v := range s.views {
			failed := 0
			if slices.Contains(unreachable, v.ID) {
				failed = 1
			}
			_, _ = fmt.Fprintf(w, "theseus_network_peer_url_unreachable{To=\"%x\"} %d\n", v.ID, failed)
		}
	}))
	s.t.Cleanup(server.Close)
	for i := range s.views {
		s.views[i].Theseus, s.views[i].Endpoint = "0.4.0", server.URL
	}
}

func (s *scene) checker() Checker {
	c := Checker{Inventory: &inventory.Inventory{}, Hosts: map[string]executor.Executor{}, Undo: s.undo}
	for i, h := range s.hosts {
		c.Hosts[fmt.Sprint("m", i+1)] = h
	}
	return c
}

// text is "yes", or "no: " or "unknown: " and the reason.
func text(t *testing.T, a error) string {
	err := runner.Verify(t.Context(), []runner.Precondition{{Check: func(context.Context) error { return a }}})
	unmet, ok := errors.AsType[*verdict.Unmet](err)
	switch {
	case !ok:
		return "yes"
	case unmet.Next.IsZero():
		t.Errorf("no next step for %q", unmet.Why)
	case unmet.Unknown:
		return "unknown: " + unmet.Why
	}
	return "no: " + unmet.Why
}

func behindNAT(h *fakeHost) { h.seenAs = "198.51.100.1" }

func opaque(h *fakeHost) { h.noProbes, h.noFiles, h.image = true, true, "etcd" }

type situation struct {
	name   string
	change func(*scene)
	want   string // the beginning of the answer
}

func try(t *testing.T, scheme string, ask func(*scene) error, all []situation) {
	for _, c := range all {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t, 3, scheme)
			c.change(s)
			if got := text(t, ask(s)); !strings.HasPrefix(got, c.want) {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func upgradeFirst(s *scene) error {
	return s.checker().Accept(s.t.Context(), s.views, Start{Name: "m1", Release: facts.Release{Theseus: true}})
}

func TestAccept_plain(t *testing.T) {
	try(t, "http", upgradeFirst, []situation{
		{"healthy", func(*scene) {}, "yes"},
		{"one down", func(s *scene) { s.views[2], s.hosts[2].silent = facts.Member{Name: "m3", Err: "refused"}, true }, "yes"},
		{"no way to probe", func(s *scene) { s.eachHost(opaque) }, "yes"},
		{"no hosts", func(s *scene) { s.hosts = nil }, "yes"},
		{"another host is silent", func(s *scene) { s.hosts[1].silent = true }, "yes"},
		{"its host is silent", func(s *scene) { s.hosts[0].silent = true }, "unknown: the host of m1"},
		{"blocked outward", func(s *scene) { s.hosts[0].result["192.0.2.2"] = TimedOut }, "no: m1 cannot open"},
		{"blocked inward", func(s *scene) { s.hosts[2].result["192.0.2.1"] = Unreachable }, "no: m3 cannot open"},
		{"blocked one way, undo", func(s *scene) { s.hosts[0].result["192.0.2.2"], s.undo = TimedOut, true }, "yes"},
		{"blocked both ways, undo", func(s *scene) {
			s.hosts[0].result["192.0.2.2"], s.hosts[1].result["192.0.2.1"], s.undo = TimedOut, TimedOut, true
		}, "no: m1 cannot open"},
		{"blocked to a learner", func(s *scene) { s.hosts[0].result["192.0.2.3"], s.views[0].Sees[2].Learner = TimedOut, true }, "yes"},
		{"members report", func(s *scene) { s.eachHost(opaque); s.reports(2) }, "no: m1 reports"},
		{"other scheme", func(s *scene) { s.hosts[0].set("--listen-peer-urls=https://0.0.0.0:2380") }, "no: the others dial m1"},
		{"other scheme, undo", func(s *scene) {
			s.hosts[0].set("--listen-peer-urls=https://0.0.0.0:2380")
			s.undo = true
		}, "no: the others dial m1"},
		{"other port", func(s *scene) { s.hosts[0].set("--listen-peer-urls=http://192.0.2.1:2390") }, "no: the others dial m1"},
		{"loopback", func(s *scene) { s.hosts[0].set("--listen-peer-urls=http://localhost:2380") }, "no: the others dial m1"},
		{"all addresses", func(s *scene) { s.hosts[0].set("--listen-peer-urls=http://0.0.0.0:2380") }, "yes"},
		{"forwarded port", func(s *scene) { s.views[0].Sees[0].Peers = []string{"http://192.0.2.9:12380"} }, "yes"},
	})
}

func TestAccept_certificates(t *testing.T) {
	reissue := func(s *scene, cn string, hosts ...string) { s.ca.Issue("m1", cn, 3, hosts...) }
	try(t, "https", upgradeFirst, []situation{
		{"healthy", func(*scene) {}, "yes"},
		{"no way to look", func(s *scene) { s.eachHost(opaque) }, "yes"},
		{"expired", func(s *scene) {
			s.ca.NotAfter = time.Now().Add(-time.Minute)
			reissue(s, "m1", "192.0.2.1")
		}, "no: m2 rejects the certificate of m1"},
		{"other address", func(s *scene) { reissue(s, "m1", "192.0.2.7") }, "no: m2 rejects the certificate of m1"},
		{"other CA", func(s *scene) {
			s.hosts[0].set("--peer-trusted-ca-file=" + cluster.NewAuthority(s.t).Path("ca.pem"))
		}, "no: m1 would, as Theseus, reject the certificate of m2"},
		{"a peer still serves an old certificate", func(s *scene) {
			old := cluster.NewAuthority(s.t)
			old.Issue("m2", "m2", 2, "192.0.2.2")
			pem, _ := os.ReadFile(old.Path("m2.pem"))
			s.hosts[1].presented = pki.ParseCertificates(pem)
		}, "no: m1 would, as Theseus, reject the certificate of m2"},
		{"a peer still has an old CA", func(s *scene) { s.hosts[0].result["192.0.2.2"] = Rejected }, "no: m2 closes"},
		{"its own old CA goes away", func(s *scene) { s.hosts[1].result["192.0.2.1"] = Rejected }, "yes"},
		{"allowed CN", func(s *scene) { s.hosts[0].set("--peer-cert-allowed-cn=m2,m3") }, "yes"},
		{"CN not allowed", func(s *scene) { s.hosts[0].set("--peer-cert-allowed-cn=m2") }, "no: m1 would, as Theseus, reject the certificate of m3"},
		{"hostname not allowed", func(s *scene) { s.hosts[0].set("--peer-cert-allowed-hostname=x") }, "no: m1 would"},
		{"auto TLS", func(s *scene) { s.eachHost(func(h *fakeHost) { h.set("--peer-cert-file=", "--peer-auto-tls") }) }, "yes"},
		{"auto TLS on one", func(s *scene) { s.hosts[0].set("--peer-cert-file=", "--peer-auto-tls") }, "no: m2 verifies"},
		{"no certificate", func(s *scene) { s.hosts[0].set("--peer-cert-file=") }, "no: "},
		{"another host is silent", func(s *scene) { s.hosts[1].silent = true }, "unknown: the host of m2"},
		{"silent, but it reports", func(s *scene) { s.hosts[1].silent = true; s.reports() }, "yes"},
	})
}

func TestAccept_sourceAddress(t *testing.T) {
	old := func(s *scene) { s.runs(version.V3_1); s.eachHost(behindNAT) }
	byName := func(s *scene) {
		old(s)
		for i, h := range s.hosts {
			s.ca.Issue(s.views[i].Name, "peer", 3, h.ip, "*.etcd.example")
		}
	}
	try(t, "https", upgradeFirst, []situation{
		{"named", func(s *scene) { s.runs(version.V2_3) }, "yes"},
		{"not named", old, "no: m1 would, as Theseus, reject m2, which connects from 198.51.100.1"},
		{"check turned off", func(s *scene) { old(s); s.hosts[0].set("--peer-skip-client-san-verification") }, "yes"},
		{"name resolves", func(s *scene) { byName(s); s.hosts[0].dnsNames = true }, "yes"},
		{"name does not resolve", byName, "no: m1 would"},
		{"name in a container", func(s *scene) { byName(s); s.hosts[0].image = "etcd" }, "unknown: m1 will compare"},
		{"no way to look", func(s *scene) { s.runs(version.V3_1); s.eachHost(opaque) }, "unknown: m1 will compare"},
		{"3.3 asks for no certificate", func(s *scene) {
			s.runs(version.V3_3)
			s.eachHost(func(h *fakeHost) { behindNAT(h); h.set("--peer-client-cert-auth=false") })
		}, "no: m1 would"},
	})
}

// TestAccept_commonNameOnly: etcd 3.4 may take a common name for a host name, and Theseus does not.
func TestAccept_commonNameOnly(t *testing.T) {
	s := newScene(t, 3, "https")
	s.runs(version.V3_4)
	s.ca.Issue("m2", "m2.example", 3)
	s.views[0].Sees[1].Peers = []string{"https://m2.example:2380"}
	if got := text(t, s.checker().Accept(t.Context(), s.views, Start{Name: "m1"})); got != "yes" {
		t.Errorf("restart: %s", got)
	}
	if got := text(t, upgradeFirst(s)); !strings.HasPrefix(got, "no: m1 would, as Theseus") {
		t.Errorf("upgrade: %s", got)
	}
}

// TestAccept_rollback leaves a cluster whose Theseus members reject each other.
func TestAccept_rollback(t *testing.T) {
	s := newScene(t, 3, "https")
	s.eachHost(behindNAT)
	s.reports(1, 2, 3)
	s.undo = true
	for _, h := range s.hosts {
		h.result = map[string]Result{"192.0.2.1": Rejected, "192.0.2.2": Rejected, "192.0.2.3": Rejected}
	}
	back := Start{Name: "m1", Release: facts.Release{Version: version.V3_1}}
	if got := text(t, s.checker().Accept(t.Context(), s.views, back)); got != "yes" {
		t.Error(got)
	}
}

// TestAccept_turningTLSOn replaces m1 with a member at an https URL.
func TestAccept_turningTLSOn(t *testing.T) {
	replace := func(s *scene) error {
		s.secure(0)
		s.hosts[0].set("--listen-peer-urls=https://192.0.2.1:2380")
		return s.checker().Accept(s.t.Context(), s.views[1:], Start{Name: "m1", PeerURLs: []string{"https://192.0.2.1:2380"}})
	}
	prepare := func(s *scene) { s.secure(1); s.secure(2) }
	try(t, "http", replace, []situation{
		{"the others have certificates", prepare, "yes"},
		{"one was not restarted", func(s *scene) { prepare(s); s.hosts[2].plain = true }, "unknown: m3 would have to dial"},
		{"the others have none", func(*scene) {}, "no: m1 demands a certificate"},
	})
}

func TestAccept_newCluster(t *testing.T) {
	form := func(s *scene) error {
		var starts []Start
		for _, p := range s.views[0].Sees {
			starts = append(starts, Start{Name: p.Name, PeerURLs: p.Peers})
		}
		return s.checker().Accept(s.t.Context(), nil, starts...)
	}
	try(t, "https", form, []situation{
		{"nothing listens yet", func(s *scene) { s.hosts[0].result["192.0.2.2"] = Unreachable }, "yes"},
		{"packets are dropped", func(s *scene) { s.hosts[0].result["192.0.2.2"] = TimedOut }, "no: m1 cannot open"},
		{"other CA", func(s *scene) {
			s.hosts[2].set("--peer-trusted-ca-file=" + cluster.NewAuthority(s.t).Path("ca.pem"))
		}, "no: m3 would"},
	})
}

func TestRemain(t *testing.T) {
	cut := func(s *scene, a, b int) { s.hosts[a].result[s.hosts[b].ip] = TimedOut }
	for _, c := range []struct {
		size          int
		change        func(*scene)
		stop, removal string
	}{
		{1, func(*scene) {}, "yes", "yes"},
		{2, func(s *scene) { cut(s, 0, 1) }, "yes", "yes"},
		{3, func(s *scene) { cut(s, 0, 1) }, "yes", "yes"},
		{3, func(s *scene) { cut(s, 1, 2) }, "no", "no"},
		{3, func(s *scene) { s.hosts[1].silent, s.hosts[2].silent = true, true }, "unknown", "unknown"},
		{3, func(s *scene) { s.views = []facts.Member{{Name: "m1", Err: "refused"}} }, "unknown", "unknown"},
		{4, func(s *scene) { cut(s, 1, 2) }, "no", "yes"},
		{5, func(s *scene) { cut(s, 1, 2); cut(s, 1, 3) }, "yes", "yes"},
		{5, func(s *scene) { cut(s, 1, 2); cut(s, 3, 4) }, "no", "no"},
	} {
		s := newScene(t, c.size, "http")
		c.change(s)
		stop := text(t, s.checker().Remain(t.Context(), s.views, "m1"))
		removal := text(t, s.checker().RemainAfterRemoval(t.Context(), s.views, "m1"))
		if !strings.HasPrefix(stop, c.stop) || !strings.HasPrefix(removal, c.removal) {
			t.Errorf("%d members: stop: %s, want %s; removal: %s, want %s", c.size, stop, c.stop, removal, c.removal)
		}
		want := stop
		if c.stop == "yes" {
			want = text(t, s.checker().Accept(t.Context(), s.views, Start{Name: "m1"}))
		}
		if got := text(t, s.checker().Restart(t.Context(), s.views, Start{Name: "m1"})); got != want {
			t.Errorf("%d members: restart: %s, want %s", c.size, got, want)
		}
	}
}

func TestRolling_saysWhatItAssumes(t *testing.T) {
	s := newScene(t, 3, "https")
	if problems := s.checker().Rolling(t.Context(), s.views, Start{Name: "m1"}); len(problems) > 0 {
		t.Errorf("healthy cluster: %v", problems)
	}
	s.eachHost(opaque)
	problems := s.checker().Rolling(t.Context(), s.views, Start{Name: "m1"})
	if len(problems) != 3 || problems[0].Kind != facts.PeersAssumed {
		t.Errorf("hosts that show nothing: %v", problems)
	}
}
