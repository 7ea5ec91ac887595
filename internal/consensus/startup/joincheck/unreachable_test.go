package joincheck

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"theseus/test/harness/cluster"
)

func TestWaitingMemberNamesTheError(t *testing.T) {
	ca, foreign := cluster.NewAuthority(t), cluster.NewAuthority(t)
	ca.Issue("right", "right", 2, "127.0.0.1")
	ca.Issue("misnamed", "misnamed", 3, "other.test")
	foreign.Issue("right", "right", 2, "127.0.0.1")
	serve := func(shows *tls.Config, clients tls.ClientAuthType) string {
		web := httptest.NewUnstartedServer(http.NotFoundHandler())
		web.Config.ErrorLog = zap.NewStdLog(zap.NewNop())
		web.TLS = &tls.Config{Certificates: shows.Certificates, ClientAuth: clients, MaxVersion: tls.VersionTLS12}
		web.StartTLS()
		t.Cleanup(web.Close)
		return web.URL
	}
	plain := new(stranger).serve(t)
	for _, tt := range []struct{ url, cause, next string }{
		{"http://" + cluster.FreeHost(t) + ":2380", "connection refused", "start b"},
		{"http://b..test:2380", "no such host", "DNS record"}, // malformed, so no resolver is asked
		{serve(ca.Client("misnamed"), tls.NoClientCert), "x509", "valid for the host"},
		{serve(foreign.Client("right"), tls.NoClientCert), "unknown authority", "--peer-trusted-ca-file"},
		{serve(ca.Client("right"), tls.RequireAnyClientCert), "remote error", "rejects this member's"},
		{strings.Replace(plain, "http", "https", 1), "HTTP response", "same scheme"},
		{plain, "status 404", "its peer port"},
	} {
		core, logs := observer.New(zap.WarnLevel)
		o := newcomer(t)
		o.Logger, o.Tick = zap.New(core), 10*time.Second // a long dial timeout, for slow machines
		o.PeerTLS = func() *tls.Config { return ca.Client("") }
		o.InitialCluster = map[string][]string{"m": o.PeerURLs, "b": {tt.url}}
		g, err := New(o)
		must(t, err)
		for range 2 {
			err := g.Pass(t.Context())
			if err == nil || !strings.Contains(err.Error(), tt.cause) || !strings.Contains(err.Error(), tt.next) {
				t.Errorf("want %q and %q: %v", tt.cause, tt.next, err)
			}
		}
		g.Close()
		lines := logs.FilterMessageSnippet("cannot reach").All()
		if len(lines) != 1 || !strings.Contains(lines[0].ContextMap()["error"].(string), tt.cause) {
			t.Errorf("want one line with %q: %v", tt.cause, lines)
		}
	}
}

func TestRemedyFor(t *testing.T) {
	for err, want := range map[error]string{
		&net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH}:           "routes and firewalls",
		&net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}:         "routes and firewalls",
		&net.OpError{Op: "dial", Err: &net.DNSError{IsTimeout: true}}: "resolver",
		&net.OpError{Op: "proxyconnect", Err: syscall.ECONNREFUSED}:   "NO_PROXY",
		&net.OpError{Op: "read", Err: syscall.ECONNRESET}:             "closes the connection",

		&tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}}: "renew",
	} {
		if got := remedyFor("b", err); !strings.Contains(got, want) {
			t.Errorf("%v: %s", err, got)
		}
	}
}
