package embed

import (
	"crypto/tls"
	"net"
	"net/url"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"theseus/config"
	"theseus/test/harness/cluster"
)

// TestDiscoveredPeersName: whose certificate a new member demands of those that it found by
// SRV records, as seen of real etcd 3.7.
func TestDiscoveredPeersName(t *testing.T) {
	c, _ := pair(t)
	cluster.Names{
		SRV: map[string][]*net.SRV{"_etcd-server-ssl._tcp.example.com.": {{Target: "a.example.com.", Port: 2380}}},
		A:   map[string][4]byte{"a.example.com.": {127, 0, 0, 1}},
	}.Resolve(t)
	a := cluster.NewAuthority(t)
	a.Issue("m", "m", 2, "example.com")
	c.InitialCluster, c.Discovery.Domain, c.PeerTLS.Cert, c.PeerTLS.Key = "", "example.com", a.Path("m.pem"), a.Path("m.key")
	c.ListenPeerURLs[0].Scheme, c.AdvertisePeerURLs[0].Scheme, c.AdvertisePeerURLs[0].Host = "https", "https", "a.example.com:2380"
	for ca, want := range map[string]string{"": "example.com", a.Path("ca.pem"): ""} {
		c.PeerTLS.TrustedCA = ca
		sec, err := newSecurity(c, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		s, err := (&Member{cfg: c, lg: zap.NewNop()}).self(sec)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.PeerTLS().ServerName; got != want {
			t.Errorf("with the authority %q it asks for the name %q, not for %q", ca, got, want)
		}
	}
}

// TestOfDomain shows certificates to a member that found the others by a domain.
func TestOfDomain(t *testing.T) {
	a, stranger := cluster.NewAuthority(t), cluster.NewAuthority(t)
	for _, tt := range []struct {
		of         *cluster.Authority
		name       string
		new, known bool // whether it is taken by a new member, and by one that has data
	}{
		{a, "example.com", true, true},
		{a, "a.example.com", false, true},
		{a, "127.0.0.1", false, false},
		{stranger, "example.com", false, false},
		{stranger, "a.example.com", false, false},
	} {
		tt.of.Issue("m", "m", 2, tt.name)
		for known, want := range map[bool]bool{false: tt.new, true: tt.known} {
			cfg := ofDomain("example.com", known, func() *tls.Config { return a.Client("") })()
			if cfg.ServerName == "" {
				cfg.ServerName = "a.example.com" // as who dials does
			}
			near, far := net.Pipe()
			go func() { _ = tls.Server(far, tt.of.Client("m")).Handshake() }()
			if err := tls.Client(near, cfg).Handshake(); (err == nil) != want {
				t.Errorf("a certificate for %s, to a member that has data %v: %v", tt.name, known, err)
			}
			_ = near.Close()
		}
	}
}

// TestOldInitialCluster: a member that has data starts with the list of the day on which its
// cluster was made, or any other, as real etcd does; one without data does not.
func TestOldInitialCluster(t *testing.T) {
	start := func(dir, cluster string) error {
		peer, client := freeURL(t), freeURL(t)
		c := config.New()
		c.Name, c.DataDir, c.LogLevel = "a", dir, "fatal"
		c.ListenPeerURLs, c.AdvertisePeerURLs = []url.URL{peer}, []url.URL{peer}
		c.ListenClientURLs, c.AdvertiseClientURLs = []url.URL{client}, []url.URL{client}
		c.InitialCluster = cluster
		m, err := Start(c)
		if err != nil {
			return err
		}
		return m.Close()
	}
	dir := filepath.Join(t.TempDir(), "data")
	if err := start(dir, ""); err != nil {
		t.Fatal(err)
	}
	for _, cluster := range []string{"b=http://127.0.0.1:1", "a=http://127.0.0.1:1", "nonsense"} {
		if err := start(dir, cluster); err != nil {
			t.Errorf("with data and %s: %v", cluster, err)
		}
		if err := start(filepath.Join(t.TempDir(), "new"), cluster); err == nil {
			t.Errorf("without data it starts with %s", cluster)
		}
	}
}
