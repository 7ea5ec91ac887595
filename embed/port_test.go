package embed

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"theseus/config"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// putAt writes through one URL.
func putAt(t *testing.T, endpoint string, cfg *tls.Config) {
	t.Helper()
	cli, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: cfg, DialTimeout: time.Minute, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cli.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := cli.Put(ctx, "a", "b"); err != nil {
		t.Errorf("%s: %v", endpoint, err)
	}
}

// TestPortOfBoth: http and https on one port, as etcd has it, for clients; and a client
// whose certificate names a host that is not where it calls from, which etcd lets in.
func TestPortOfBoth(t *testing.T) {
	c, _ := pair(t)
	a := cluster.NewAuthority(t)
	a.Issue("server", "server", 2, "127.0.0.1")
	a.Issue("client", "client", 3, "192.0.2.1")
	c.ClientTLS = config.TLS{Cert: a.Path("server.pem"), Key: a.Path("server.key"), TrustedCA: a.Path("ca.pem"), ClientCertAuth: true}
	plain := c.ListenClientURLs[0]
	encrypted := plain
	encrypted.Scheme = "https"
	c.ListenClientURLs = append(c.ListenClientURLs, encrypted)
	c.InitialCluster = c.Name + "=" + c.AdvertisePeerURLs[0].String()
	m := started(t, c)
	putAt(t, plain.String(), nil)
	putAt(t, encrypted.String(), a.Client("client"))
	if got := get(t, m, "/health"); got != `{"health":"true","reason":""}` {
		t.Error(got)
	}
}

// TestSocketURLs: members and clients meet at Unix sockets, with TLS and without, by the
// names that etcd has for them and by paths.
func TestSocketURLs(t *testing.T) {
	short.SkipSlow(t)
	t.Chdir(t.TempDir())
	for _, form := range []string{"unix://localhost:%", "unixs://localhost:%", "unix:///%", "unixs:///%"} {
		t.Run(form, func(t *testing.T) {
			a, b := pair(t)
			a.InitialCluster = ""
			for i, c := range []*config.Config{a, b} {
				c.PeerTLS.Auto, c.ClientTLS.Auto = true, true
				c.ListenPeerURLs[0], c.ListenClientURLs[0] = socketURL(t, form, 2*i), socketURL(t, form, 2*i+1)
				c.AdvertisePeerURLs, c.AdvertiseClientURLs = c.ListenPeerURLs, c.ListenClientURLs
				a.InitialCluster += c.Name + "=" + c.ListenPeerURLs[0].String() + ","
			}
			a.InitialCluster = a.InitialCluster[:len(a.InitialCluster)-1]
			b.InitialCluster = a.InitialCluster
			one, err := Start(a)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = one.Close() }()
			started(t, b)
			var cfg *tls.Config
			if secure(b.ListenClientURLs[0]) {
				cfg = &tls.Config{InsecureSkipVerify: true}
			}
			putAt(t, b.ListenClientURLs[0].String(), cfg)
		})
	}
}

// socketURL puts a name into form.
func socketURL(t *testing.T, form string, n int) url.URL {
	t.Helper()
	scheme := strings.TrimSuffix(form, "%")
	name := string(rune('1' + n))
	if form[len(form)-2] == '/' {
		dir, err := filepath.Abs(".")
		if err != nil {
			t.Fatal(err)
		}
		name = dir[1:] + "/s" + name
	}
	u, err := url.Parse(scheme + name)
	if err != nil {
		t.Fatal(err)
	}
	return *u
}

// failing is a listener whose first calls go wrong.
type failing struct {
	net.Listener
	errs []error
}

func (l *failing) Accept() (net.Conn, error) {
	if len(l.errs) > 0 {
		err := l.errs[0]
		l.errs = l.errs[1:]
		return nil, err
	}
	return l.Listener.Accept()
}

// TestPortOutlivesWant: a port that found no descriptor free for a connection takes the next.
func TestPortOutlivesWant(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	core, said := observer.New(zap.WarnLevel)
	p := &patient{Listener: &failing{l, []error{syscall.EMFILE, syscall.ECONNABORTED, syscall.EINVAL}}, log: zap.New(core)}
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	got, err := p.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_ = got.Close()
	if said.Len() != 1 {
		t.Errorf("the operator was told %d times", said.Len())
	}
	_ = p.Close()
	if _, err := p.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
}

// TestPortLetsGo: a connection that the member does not take, since it does not serve yet, is
// ended and not kept for when it does.
func TestPortLetsGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		h := &half{conns: make(chan net.Conn), done: make(chan struct{})}
		go h.take(ours)
		if _, err := theirs.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Error(err)
		}
	})
}

// TestSocketBesidePort: a port and a Unix socket whose names are the same text are two.
func TestSocketBesidePort(t *testing.T) {
	t.Chdir(t.TempDir())
	c, _ := pair(t)
	c.ClientTLS.Auto = true
	plain := c.ListenClientURLs[0]
	socket := plain
	socket.Scheme = "unixs"
	c.ListenClientURLs = append(c.ListenClientURLs, socket)
	c.InitialCluster = c.Name + "=" + c.AdvertisePeerURLs[0].String()
	started(t, c)
	putAt(t, plain.String(), nil)
	putAt(t, socket.String(), &tls.Config{InsecureSkipVerify: true})
}
