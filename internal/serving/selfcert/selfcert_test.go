package selfcert

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"theseus/test/harness/cluster"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func opened(t *testing.T) *Cert {
	t.Helper()
	c := &Cert{Dir: filepath.Join(t.TempDir(), "peer"), Hosts: []string{"127.0.0.1:1", "m1:1"}, Years: 1, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, Log: zap.NewNop()}
	_, err := c.Open()
	must(t, err)
	return c
}

func leaf(t *testing.T, c *Cert) *x509.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(c.certFile(), c.keyFile())
	must(t, err)
	return pair.Leaf
}

func TestRenew(t *testing.T) {
	const day = 24 * time.Hour
	for left, due := range map[time.Duration]bool{31 * day: false, 29 * day: true, -day: true} {
		c := opened(t)
		old := leaf(t, c)
		now := old.NotAfter.Add(-left)
		must(t, os.WriteFile(c.certFile()+".tmp", []byte("left by a crash"), 0o600))
		must(t, c.renew(now))
		next := leaf(t, c)
		if next.Equal(old) == due {
			t.Fatalf("%v before the expiry: renewed is %v", left, !due)
		}
		if !due {
			continue
		}
		roots := x509.NewCertPool()
		roots.AddCert(next)
		for _, host := range []string{"127.0.0.1", "m1"} {
			_, err := next.Verify(x509.VerifyOptions{DNSName: host, Roots: roots, CurrentTime: now.Add(364 * day), KeyUsages: c.Usages})
			must(t, err)
		}
		if !generated(next) || !bytes.Equal(next.RawSubjectPublicKeyInfo, old.RawSubjectPublicKeyInfo) {
			t.Error("the new certificate has another key, or would not be renewed again")
		}
	}
}

func TestUsersCertificateIsKept(t *testing.T) {
	ca := cluster.NewAuthority(t)
	ca.Issue("node", "node", 2, "127.0.0.1")
	for name, replace := range map[string]func(c *Cert){
		"issued by an authority": func(c *Cert) {
			must(t, os.Rename(ca.Path("node.pem"), c.certFile()))
			must(t, os.Rename(ca.Path("node.key"), c.keyFile()))
		},
		"self-signed": func(c *Cert) {
			must(t, os.Rename(ca.Path("ca.pem"), c.certFile()))
			must(t, os.Rename(ca.Path("ca.key"), c.keyFile()))
		},
		"a link": func(c *Cert) {
			must(t, os.Rename(c.certFile(), ca.Path("linked.pem")))
			must(t, os.Symlink(ca.Path("linked.pem"), c.certFile()))
		},
	} {
		c := opened(t)
		replace(c)
		old := leaf(t, c)
		must(t, c.renew(old.NotAfter.Add(time.Hour)))
		if !leaf(t, c).Equal(old) {
			t.Errorf("%s: it was replaced", name)
		}
	}
}

func TestOpenAfterCrash(t *testing.T) {
	c := opened(t)
	must(t, os.Truncate(c.keyFile(), 0))
	_, err := c.Open()
	must(t, err)
	if !generated(leaf(t, c)) {
		t.Error("no new certificate")
	}
}
