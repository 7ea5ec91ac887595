package kube

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

const bastionLogin = "user:hunter2"

// hiddenServer is an API server for the real kubectl. Its bastions take every connection to it.
type hiddenServer struct {
	*httptest.Server
	t       *testing.T
	path    string      // of its URL; empty before kubectl 1.23
	closed  string      // an address at which nothing listens
	refuses atomic.Bool // the HTTP bastion takes no new connection
}

func newHiddenServer(t *testing.T) *hiddenServer {
	short.SkipExternal(t)
	help, err := exec.CommandContext(t.Context(), "kubectl", "--kubeconfig", os.DevNull, "proxy", "--help").Output()
	if err != nil {
		cluster.Missing(t, "run kubectl: %v", err)
	}
	s := &hiddenServer{t: t, closed: cluster.FreePort(t, "127.0.0.1")}
	if strings.Contains(string(help), "--append-server-path") {
		s.path = "/c-1"
	}
	mux := http.NewServeMux()
	mux.Handle(s.path+podRoute, podIn("running"))
	mux.Handle(s.path+forwardRoute, kubeletThat(func(ctx context.Context, c *websocket.Conn) {
		_ = c.Write(ctx, websocket.MessageBinary, []byte("\x00hello"))
		_ = c.Close(websocket.StatusNormalClosure, "")
	}))
	s.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer token" {
			t.Errorf("%s lacks the user's login", r.URL)
		}
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *hiddenServer) join(near net.Conn) {
	defer near.Close()
	far, err := net.Dial("tcp", s.Listener.Addr().String())
	if err != nil {
		return
	}
	go func() {
		defer far.Close()
		_, _ = io.Copy(far, near)
	}()
	_, _ = io.Copy(near, far)
}

func (s *hiddenServer) serveConnect(w http.ResponseWriter, r *http.Request) {
	login := "Basic " + base64.StdEncoding.EncodeToString([]byte(bastionLogin))
	known := r.Host == s.closed || r.Host == s.Listener.Addr().String()
	if !known || s.refuses.Load() || r.Header.Get("Proxy-Authorization") != login {
		w.WriteHeader(http.StatusProxyAuthRequired)
	} else if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n")
		s.join(conn)
	}
}

// serveSOCKS answers the greeting, the login and the request of each client (RFC 1928 and 1929).
func (s *hiddenServer) serveSOCKS(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		for _, reply := range [][]byte{{5, 2}, {1, 0}, {5, 0, 0, 1, 0, 0, 0, 0, 0, 0}} {
			_, _ = conn.Read(make([]byte, 512))
			_, _ = conn.Write(reply)
		}
		go s.join(conn)
	}
}

// bastion starts a proxy, and returns its URL.
func (s *hiddenServer) bastion(scheme string) string {
	b := httptest.NewUnstartedServer(http.HandlerFunc(s.serveConnect))
	s.t.Cleanup(b.Close)
	switch scheme {
	case "http":
		b.Start()
	case "https":
		b.StartTLS()
	default:
		go s.serveSOCKS(b.Listener)
	}
	return scheme + "://" + bastionLogin + "@" + b.Listener.Addr().String()
}

func (s *hiddenServer) forwarder(server, proxyURL string) *Forwarder {
	dir := s.t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	must(s.t, os.WriteFile(filepath.Join(dir, "ca.pem"), ca, 0o600))
	config := filepath.Join(dir, "config")
	must(s.t, os.WriteFile(config, fmt.Appendf(nil, `
clusters: [{name: c, cluster: {server: "https://%s", proxy-url: %q, certificate-authority: ca.pem}}]
contexts: [{name: c, context: {cluster: c, user: u}}]
users: [{name: u, user: {token: token}}]
`, server+s.path, proxyURL), 0o600))
	kubectl := []string{"kubectl", "--kubeconfig", config, "--context", "c", "--cache-dir", dir}
	spec := executor.Spec{Namespace: "prod", Pod: "etcd-0", Kubectl: kubectl}
	f := &Forwarder{Pods: map[string]executor.Spec{forwardedAddress: spec}, Proxies: new(Proxies)}
	s.t.Cleanup(func() { _ = f.Proxies.of(spec).Close() })
	return f
}

func expectGreeting(t *testing.T, f *Forwarder) {
	t.Helper()
	conn, err := f.Dial(t.Context(), "tcp", forwardedAddress)
	must(t, err)
	defer conn.Close()
	if got, err := io.ReadAll(conn); err != nil || string(got) != "hello" {
		t.Errorf("read %q: %v", got, err)
	}
}

func TestForwardFollowsProxyURL(t *testing.T) {
	for _, scheme := range []string{"http", "https", "socks5"} {
		t.Run(scheme, func(t *testing.T) {
			s := newHiddenServer(t)
			expectGreeting(t, s.forwarder(s.closed, s.bastion(scheme)))
		})
	}
}

func TestForwardFallsBackOnTheDirectRoute(t *testing.T) {
	s := newHiddenServer(t)
	f := s.forwarder(s.Listener.Addr().String(), s.bastion("http"))
	expectGreeting(t, f)
	s.refuses.Store(true) // API calls keep their connection
	expectGreeting(t, f)
}

func TestProxyErrorsHaveNoPassword(t *testing.T) {
	s := newHiddenServer(t)
	refused := s.forwarder(s.closed, s.bastion("http"))
	expectGreeting(t, refused)
	s.refuses.Store(true)
	invalid := s.forwarder(s.closed, "ftp://"+bastionLogin+"@"+s.closed)
	for want, f := range map[string]*Forwarder{"407 Proxy": refused, "proxy-url": invalid} {
		_, err := f.Dial(t.Context(), "tcp", forwardedAddress)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q and no password", err, want)
		}
	}
}
