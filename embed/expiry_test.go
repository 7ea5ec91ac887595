package embed

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"theseus/config"
	"theseus/test/harness/cluster"
)

// secureSingle configures one member with https on both ports, and no certificates yet.
func secureSingle(t *testing.T) *config.Config {
	c, _ := pair(t)
	c.ListenPeerURLs[0].Scheme, c.ListenClientURLs[0].Scheme = "https", "https"
	c.AdvertisePeerURLs, c.AdvertiseClientURLs = c.ListenPeerURLs, c.ListenClientURLs
	c.InitialCluster = c.Name + "=" + c.ListenPeerURLs[0].String()
	return c
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expireAt replaces a certificate with a self-signed one that is valid for the year before at.
func expireAt(t *testing.T, certFile, keyFile string, at time.Time) {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	noError(t, err)
	c := pair.Leaf
	c.NotBefore, c.NotAfter = at.AddDate(-1, 0, 0), at
	der, err := x509.CreateCertificate(rand.Reader, c, c, c.PublicKey, pair.PrivateKey)
	noError(t, err)
	noError(t, os.WriteFile(certFile+".new", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	noError(t, os.Rename(certFile+".new", certFile))
}

// servedExpiry is when the certificate expires that a port presents.
func servedExpiry(t *testing.T, address string) (at time.Time) {
	t.Helper()
	conn, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(st tls.ConnectionState) error { //nolint:gosec // it only reads the certificate
		at = st.PeerCertificates[0].NotAfter
		return nil
	}})
	if err == nil {
		_ = conn.Close()
	} else if at.IsZero() {
		t.Fatal(err)
	}
	return at
}

// expiries returns the metric's values by "port use".
func expiries(t *testing.T, m *Member) map[string]int64 {
	t.Helper()
	families, err := m.registry.Gather()
	noError(t, err)
	all := map[string]int64{}
	for _, f := range families {
		if f.GetName() == "theseus_certificate_expiry_timestamp_seconds" {
			for _, x := range f.Metric {
				all[x.Label[0].GetValue()+" "+x.Label[1].GetValue()] = int64(x.Gauge.GetValue())
			}
		}
	}
	return all
}

func TestAutoTLSRenews(t *testing.T) {
	c := secureSingle(t)
	c.ClientTLS.Auto, c.PeerTLS.Auto = true, true
	expire := func() {
		for _, port := range []string{"client", "peer"} {
			dir := filepath.Join(c.DataDir, "fixtures", port)
			expireAt(t, filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), time.Now().Add(-time.Hour))
		}
	}
	renewed := func(m *Member) error {
		for port, address := range map[string]string{"client": c.ListenClientURLs[0].Host, "peer": c.ListenPeerURLs[0].Host} {
			if at, metric := servedExpiry(t, address), expiries(t, m)[port+" server"]; time.Until(at) < 300*24*time.Hour || metric != at.Unix() {
				return fmt.Errorf("the %s certificate expires at %v; the metric says %d", port, at, metric)
			}
		}
		return nil
	}
	noError(t, started(t, c).Close())
	expire()
	m := started(t, c)
	noError(t, renewed(m))
	noError(t, m.Close())

	defer func(d time.Duration) { certificateCheck = d }(certificateCheck)
	certificateCheck = 50 * time.Millisecond
	m = started(t, c)
	expire()
	noError(t, cluster.Eventually(t, func(context.Context) error { return renewed(m) }))
}

func TestExpiryFollowsFiles(t *testing.T) {
	c, ca := secureSingle(t), cluster.NewAuthority(t)
	for i, name := range []string{"client", "peer", "dial"} {
		ca.Issue(name, name, int64(i+2), "127.0.0.1")
	}
	c.ClientTLS = config.TLS{Cert: ca.Path("client.pem"), Key: ca.Path("client.key"), Auto: true}
	c.PeerTLS = config.TLS{Cert: ca.Path("peer.pem"), Key: ca.Path("peer.key"), ClientCert: ca.Path("dial.pem"), ClientKey: ca.Path("dial.key"), TrustedCA: ca.Path("ca.pem")}
	log := filepath.Join(t.TempDir(), "log")
	c.LogLevel, c.LogOutputs = "warn", []string{log}
	expireAt(t, ca.Path("client.pem"), ca.Path("client.key"), time.Now().Add(-time.Hour))
	m := started(t, c)
	if text, err := os.ReadFile(log); err != nil || strings.Count(string(text), "a certificate has expired") != 1 || time.Until(servedExpiry(t, c.ListenClientURLs[0].Host)) > 0 {
		t.Errorf("a user's expired certificate must be kept and logged: %s, %v", text, err)
	}
	at := time.Now()
	for series, name := range map[string]string{"client server": "client", "peer server": "peer", "peer client": "dial", "peer ca": "ca"} {
		at = at.Add(1000 * time.Hour)
		expireAt(t, ca.Path(name+".pem"), ca.Path(name+".key"), at)
		if got := expiries(t, m); got[series] != at.Unix() || len(got) != 4 {
			t.Errorf("after %s was replaced: %v, want %d", series, got, at.Unix())
		}
	}
	before := expiries(t, m)["client server"]
	if served := servedExpiry(t, c.ListenClientURLs[0].Host); served.Unix() != before {
		t.Errorf("the port presents a certificate that expires at %v", served)
	}
	noError(t, os.WriteFile(ca.Path("client.pem"), []byte("half written"), 0o600))
	if got := expiries(t, m)["client server"]; got != before {
		t.Errorf("with a broken file: %d, want %d", got, before)
	}
}

// TestUnparsableIntermediate: reporting the expiry must not keep a member from starting.
func TestUnparsableIntermediate(t *testing.T) {
	ca := cluster.NewAuthority(t)
	ca.Issue("node", "node", 2)
	leaf, err := os.ReadFile(ca.Path("node.pem"))
	noError(t, err)
	key, err := os.ReadFile(ca.Path("node.key"))
	noError(t, err)
	odd := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("not DER")})
	if chain, err := parseChain([][]byte{append(leaf, odd...), key}); err != nil || len(chain) != 1 {
		t.Errorf("%d certificates, %v", len(chain), err)
	}
}

func TestExpiryWarnings(t *testing.T) {
	const day = 24 * time.Hour
	end := time.Unix(2e9, 0)
	c := &x509.Certificate{NotBefore: end.Add(-365 * day), NotAfter: end}
	f := &certificateFile{limiting: func() *x509.Certificate { return c }}
	core, logs := observer.New(zap.WarnLevel)
	for _, tt := range []struct {
		left time.Duration
		want string
	}{
		{31 * day, ""}, {29 * day, "a certificate expires soon"}, {29*day - time.Hour, ""},
		{time.Minute, "a certificate expires soon"}, {-time.Minute, "a certificate has expired"}, {-time.Hour, ""},
	} {
		f.warn(zap.New(core), end.Add(-tt.left))
		got := ""
		for _, e := range logs.TakeAll() {
			got += e.Message
		}
		if got != tt.want {
			t.Errorf("%v before the expiry: logged %q, want %q", tt.left, got, tt.want)
		}
	}
}

func TestLimitingCA(t *testing.T) {
	now := time.Now()
	authority := cluster.NewAuthority(t)
	authority.Issue("node", "node", 2)
	own, issuer := authority.Client("node").Certificates[0].Leaf, authority.Client("ca").Certificates[0].Leaf
	old, soon, late := &x509.Certificate{NotAfter: now.Add(-time.Hour)}, &x509.Certificate{NotAfter: now.Add(time.Minute)}, &x509.Certificate{NotAfter: now.AddDate(1, 0, 0)}
	for name, tt := range map[string]struct {
		bundle []*x509.Certificate
		want   *x509.Certificate
	}{
		"the issuer":         {[]*x509.Certificate{old, soon, issuer, late}, issuer},
		"the next to expire": {[]*x509.Certificate{old, late, soon}, soon},
		"all have expired":   {[]*x509.Certificate{old}, old},
	} {
		if got := limitingCA(tt.bundle, []*x509.Certificate{own}, now); got != tt.want {
			t.Errorf("%s: got the one that expires at %v", name, got.NotAfter)
		}
	}
}
