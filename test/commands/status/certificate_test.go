package status

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/judge/condition"
	"theseus/test/harness/cluster"
)

// How long certificates have left.
const (
	day     = 24 * time.Hour
	year    = 365*day + time.Hour
	expired = -time.Hour
)

// authority issues certificates that have been valid for a year and end at a chosen time.
type authority struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T, left time.Duration) *authority {
	a := &authority{t: t, dir: t.TempDir()}
	a.issue("ca", left, "")
	return a
}

func (a *authority) path(name string) string { return filepath.Join(a.dir, name) }

// issue writes name.pem and name.key. The first certificate is the authority's own.
func (a *authority) issue(name string, left time.Duration, host string) (certFile, keyFile string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(a.t, err)
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-year), NotAfter: time.Now().Add(left)}
	if a.cert == nil {
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage = true, true, x509.KeyUsageCertSign
		a.cert, a.key = c, key
	}
	if host != "" {
		c.IPAddresses = []net.IP{net.ParseIP(host), net.IPv4(127, 0, 0, 1)} // members dial from 127.0.0.1
	}
	der, err := x509.CreateCertificate(rand.Reader, c, a.cert, &key.PublicKey, a.key)
	must(a.t, err)
	private, err := x509.MarshalECPrivateKey(key)
	must(a.t, err)
	certFile, keyFile = a.path(name+".pem"), a.path(name+".key")
	must(a.t, os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	must(a.t, os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}), 0o600))
	return certFile, keyFile
}

// serverFlags issues a member's two certificates, and returns the flags by which both of its
// ports require a certificate.
func (a *authority) serverFlags(m *cluster.Member, serverLeft, peerLeft time.Duration) []string {
	u, err := url.Parse(m.ClientURL())
	must(a.t, err)
	cert, key := a.issue(m.Name, serverLeft, u.Hostname())
	peerCert, peerKey := a.issue(m.Name+"-peer", peerLeft, u.Hostname())
	return []string{"--cert-file", cert, "--key-file", key, "--trusted-ca-file", a.path("ca.pem"), "--client-cert-auth",
		"--peer-cert-file", peerCert, "--peer-key-file", peerKey, "--peer-trusted-ca-file", a.path("ca.pem"), "--peer-client-cert-auth"}
}

func (a *authority) clientFlags(m *cluster.Member, name string, left time.Duration) []string {
	cert, key := a.issue(name, left, "")
	return []string{"--endpoints", m.ClientURL(), "--cacert", a.path("ca.pem"), "--cert", cert, "--key", key}
}

// TestCertificates replaces the certificates of a running cluster, which has one CA for both sides.
// Only m1 limits the names of its peers.
func TestCertificates(t *testing.T) {
	t.Parallel()
	servers(t, func(t *testing.T, b cluster.Binary) {
		ca := newAuthority(t, 2*year)
		c := cluster.Prepare(t, cluster.Options{Size: 3, Binary: b, Scheme: "https"})
		for _, m := range c.Members {
			m.Args = ca.serverFlags(m, year, year)
			if m.Name == "m1" {
				m.Args = append(m.Args, "--peer-cert-allowed-cn=m1-peer,m2-peer,m3-peer")
			}
			m.Start()
		}
		m1, m3 := c.Members[0], c.Members[2]
		flags := ca.clientFlags(m1, "operator", 90*day+time.Hour)
		says(t, startTop(flags...), 0, "healthy: 3 members, tolerates 1 failure; 1 warning", "365 days", "730 days",
			"a client certificate opens the peer port of m2 and m3")
		got := look(t, 0, flags...)
		wantURL(t, got, condition.PeerURL, m3.PeerURL(), condition.Working, "")
		if first := got.Certificates[0]; first.Use != condition.ClientCertificate || first.Who != "this client" || first.Days != 90 {
			t.Errorf("the first to expire: %+v", first)
		}
		if !slices.ContainsFunc(got.Certificates, func(x condition.Certificate) bool {
			return x.Who == "m3" && x.Use == condition.PeerCertificate && x.Days == 365
		}) {
			t.Errorf("no peer certificate of m3: %+v", got.Certificates)
		}
		if b.Ours() && !slices.ContainsFunc(got.Certificates, func(x condition.Certificate) bool { return x.Use == condition.PeerCACertificate && x.Days == 730 }) {
			t.Errorf("no peer CA from the members' metrics: %+v", got.Certificates)
		}
		says(t, startTop(ca.clientFlags(m1, "old", expired)...), 3, "client certificate expired", "renew the certificate that --cert names")
		ca.serverFlags(m3, 20*day+time.Hour, year)
		says(t, startTop(flags...), 0, "; 2 warnings", "m3: the server certificate expires in 20 days")
		ca.serverFlags(m3, time.Hour, year)
		says(t, startTop(flags...), 3, "m3: the server certificate expires in")
		ca.serverFlags(m3, expired, year)
		says(t, startTop(flags...), 3, "m3: server certificate expired   cluster version", "theseus cluster restart -f INVENTORY")
		says(t, explain(flags...), 3, "state of m3: server certificate expired", "theseus cluster tls renew",
			"opens the peer port")
		console(t, flags...)("m3: server certificate expired", "Next certificate expiry")
		ca.serverFlags(m3, year, expired)
		says(t, startTop(flags...), 3, "m3: the peer certificate has expired")
		says(t, explain(flags...), 3, "certificate of m3: the peer certificate has expired")
	}, "3.6")
}

// TestExpiredFromTheStart has no member that can be asked anything.
func TestExpiredFromTheStart(t *testing.T) {
	t.Parallel()
	for want, left := range map[string][2]time.Duration{"server certificate expired": {year, expired}, "CA certificate expired": {expired, year}} {
		t.Run(strings.Fields(want)[0], func(t *testing.T) {
			ca := newAuthority(t, left[0])
			m := cluster.Prepare(t, cluster.Options{Scheme: "https"}).Members[0]
			m.Args = ca.serverFlags(m, left[1], year)
			m.Start()
			flags := ca.clientFlags(m, "operator", year)
			says(t, startTop(flags...), 3, want)
			says(t, explain(flags...), 1, want)
			console(t, flags...)(want)
		})
	}
}
