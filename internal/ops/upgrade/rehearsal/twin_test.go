package rehearsal

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/upgrade/plan"
	"theseus/test/harness/cluster"
)

// TestTwins holds the twins of certificates against what a verifier says of the real ones:
// it is the same, and they are good for the copy's address besides.
func TestTwins(t *testing.T) {
	a, other := cluster.NewAuthority(t), cluster.NewAuthority(t)
	a.Issue("good", "good", 1, "10.0.0.1", "etcd.example")
	a.Algorithm = x509.ECDSAWithSHA1
	a.Issue("weak", "weak", 2, "10.0.0.1")
	other.Issue("stranger", "stranger", 3, "10.0.0.1")
	var s sealed
	read := func(file string) []*x509.Certificate {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		certs, err := s.twins.parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return certs
	}
	dir, ca := t.TempDir(), read(a.Path("ca.pem"))
	if err := s.file(filepath.Join(dir, "ca"), ca, false); err != nil {
		t.Fatal(err)
	}
	twinCA := read(filepath.Join(dir, "ca"))
	// judge is what the holder of an authority says of a certificate.
	judge := func(ca, c []*x509.Certificate, o x509.VerifyOptions) string {
		o.Roots = x509.NewCertPool()
		o.Roots.AddCert(ca[0])
		if _, err := c[0].Verify(o); err != nil {
			return err.Error()
		}
		return "good"
	}
	for _, name := range []string{"good", "weak", "stranger"} {
		from := a
		if name == "stranger" {
			from = other
		}
		real, file := read(from.Path(name+".pem")), filepath.Join(dir, name)
		if err := s.file(file, real, true, net.IPv4(127, 1, 2, 3)); err != nil {
			t.Fatal(err)
		}
		if _, err := tls.LoadX509KeyPair(file, file); err != nil {
			t.Error(err)
		}
		twin := read(file)
		if name == "good" {
			if err := twin[0].VerifyHostname("127.1.2.3"); err != nil {
				t.Error(err)
			}
		}
		for _, o := range []x509.VerifyOptions{{DNSName: "10.0.0.1"}, {DNSName: "etcd.example"}, {DNSName: "10.0.0.9"}, {CurrentTime: time.Now().Add(24 * time.Hour)},
			{KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, {KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}}} {
			is, like := judge(ca, real, o), judge(twinCA, twin, o)
			if (is == "good") != (like == "good") {
				t.Errorf("%s: %q, and its twin: %q (%+v)", name, is, like, o)
			}
		}
	}
}

// TestStrange tells of a peer certificate that is for another address than the member's.
func TestStrange(t *testing.T) {
	a := cluster.NewAuthority(t)
	a.Issue("m", "m", 1, "10.0.0.1", "example.com")
	text, err := os.ReadFile(a.Path("m.pem"))
	if err != nil {
		t.Fatal(err)
	}
	s := &sealed{members: map[string]papers{}}
	certs, err := s.twins.parse(text)
	if err != nil {
		t.Fatal(err)
	}
	s.members["m"] = papers{"peer-cert-file": certs, "peer-trusted-ca-file": certs}
	for _, k := range []struct {
		url, domain string
		good        bool
	}{
		{"https://10.0.0.1:2380", "", true}, {"https://10.0.0.2:2380", "", false}, {"http://10.0.0.2:2380", "", true},
		{"https://10.0.0.2:2380", "example.com", true}, // where members are found by their domain
	} {
		m := facts.Member{Name: "m", ID: 7, Sees: []facts.Peer{{ID: 7, Peers: []string{k.url}}}}
		if k.domain != "" {
			m.Args = []string{"--discovery-srv", k.domain}
		}
		if err := s.strange(plan.Facts{Members: []facts.Member{m}}, m); (err == nil) != k.good {
			t.Errorf("%+v: %v", k, err)
		}
	}
}
