package pki

import (
	"crypto/x509"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
)

func openssl(t *testing.T, args string) {
	t.Helper()
	if _, err := exec.LookPath("openssl"); err != nil {
		cluster.Missing(t, "no openssl")
	}
	if out, err := exec.CommandContext(t.Context(), "openssl", strings.Fields(args)...).CombinedOutput(); err != nil {
		t.Fatalf("openssl %s: %v\n%s", args, err, out)
	}
}

func TestOpenSSLAcceptsWhatACompanyCAIssues(t *testing.T) {
	const (
		newKey     = "req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
		own        = newKey + "-x509 -keyout ca.key -out ca.crt "
		root       = newKey + "-x509 -keyout root.key -out root.crt -subj /CN=root "
		belowRoot  = own + "-subj /CN=issuer -CA root.crt -CAkey root.key "
		constraint = "-addext nameConstraints=critical,permitted;DNS:corp.example,permitted;IP:10.0.0.0/255.0.0.0"
	)
	for name, c := range map[string]struct {
		commands []string
		anchor   string
		names    int
	}{
		"the member's subject": {[]string{own + "-subj /O=prod/CN=m1"}, "ca.crt", 6},
		"intermediate":         {[]string{root, belowRoot}, "root.crt", 6},
		"constrained":          {[]string{root, belowRoot + constraint}, "root.crt", 2},
		"constrained root":     {[]string{root + constraint, belowRoot}, "root.crt", 2},
		"version 1": {[]string{
			newKey + "-keyout ca.key -out ca.csr -subj /CN=old", "x509 -req -in ca.csr -signkey ca.key -out ca.crt",
		}, "ca.crt", 6},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for _, command := range c.commands {
				openssl(t, command)
			}
			bundle := slices.Concat([]byte("\ufeff"), must(os.ReadFile("ca.crt")), must(os.ReadFile(c.anchor)))
			check(t, os.WriteFile("bundle.crt", bundle, 0o600))
			s, ca := newStore(t), must(LoadCA(vfs.OS, "bundle.crt", "ca.key"))
			check(t, s.SetCA(Peer, ca))
			issued := ParseCertificates(must(s.Member("m1", []string{"a.corp.example"}, "10.0.0.1", "172.17.0.1")).Peer.Cert)
			leaf := *issued[0]
			if len(leaf.DNSNames)+len(leaf.IPAddresses) != c.names {
				t.Errorf("the names are %v and %v, want %d", leaf.DNSNames, leaf.IPAddresses, c.names)
			}
			leaf.RawSubject = ca.Cert.RawSubject
			for _, chain := range [][]*x509.Certificate{issued, ca.Chain(must(ca.Issue(&leaf, leaf.PublicKey, Validity)))} {
				check(t, os.WriteFile("peer.crt", EncodeCertificates(chain...), 0o600))
				openssl(t, "verify -verify_hostname a.corp.example -untrusted peer.crt -CAfile "+c.anchor+" peer.crt")
				if ca.Cert.Version == 1 {
					break // without key identifiers, equal subjects cannot be told apart
				}
			}
		})
	}
}

func TestCAIssuesNothingThatItForbids(t *testing.T) {
	ca := must(NewCA("ca", must(NewKey())))
	ca.Cert.PermittedDNSDomains = []string{"corp.example"}
	ca.Cert.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	ca = must(CAOf([]*x509.Certificate{must(sign(ca.Cert, ca.Cert, ca.Key.Public(), ca.Key))}, ca.Key))
	check(t, ca.CanIssue("a.corp.example", x509.ExtKeyUsageServerAuth))
	if ca.CanIssue("a.other.example") == nil || ca.CanIssue("a.corp.example", x509.ExtKeyUsageClientAuth) == nil {
		t.Error("a forbidden name or usage was accepted")
	}
}

func TestDescends(t *testing.T) {
	ca, foreign, key := must(NewCA("ca", must(NewKey()))), must(NewCA("ca", must(NewKey()))), must(NewKey())
	issuer := must(NewCA("issuer", must(NewKey())))
	issuer.Cert = must(sign(issuer.Cert, ca.Cert, issuer.Key.Public(), ca.Key))
	from := func(ca *CA) *x509.Certificate {
		return must(ca.Issue(clientTemplate("c", "app"), key.Public(), Validity))
	}
	app := from(ca)
	forged := must(sign(clientTemplate("c", "root"), app, key.Public(), key))
	for name, c := range map[string]struct {
		chain []*x509.Certificate
		want  bool
	}{
		"from the CA":              {[]*x509.Certificate{app}, true},
		"from an intermediate":     {[]*x509.Certificate{from(issuer), issuer.Cert}, true},
		"self-signed":              {foreign.Bundle, false},
		"from a namesake":          {[]*x509.Certificate{from(foreign), foreign.Cert}, false},
		"followed by good ones":    {[]*x509.Certificate{from(foreign), app, ca.Cert}, false},
		"signed by an application": {[]*x509.Certificate{forged, app}, false},
	} {
		if got := Descends(c.chain, ca.Bundle); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestCANameFitsACommonName(t *testing.T) {
	if name := (Store{Cluster: strings.Repeat("x", 40)}).CAName(Client); len(name) > 64 {
		t.Errorf("%q is too long", name)
	}
}
