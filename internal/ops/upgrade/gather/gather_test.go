package gather

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestEveryVersionIsAsked holds the questions to all that there is: none may fail for
// want of an RPC that the version has, and none may leave an entry in the log (3.3 makes one of the question
// for alarms).
func TestEveryVersionIsAsked(t *testing.T) {
	for _, minor := range []string{"3.1", "3.3", "3.5", "3.6", "3.7", ""} {
		t.Run("etcd"+minor, func(t *testing.T) {
			b := cluster.Theseus(t)
			if minor != "" {
				b = cluster.Etcd(t, minor)
			}
			c := cluster.New(t, cluster.Options{Size: 1, Binary: b})
			inv, err := inventory.Load(inventoryOf(t, c, ""))
			if err != nil {
				t.Fatal(err)
			}
			before, err := Gather(t.Context(), inv, nil)
			if err != nil {
				t.Fatal(err)
			}
			after, err := Gather(t.Context(), inv, nil)
			if err != nil {
				t.Fatal(err)
			}
			if a, b := before.Members[0], after.Members[0]; a.Err != "" || !a.Healthy || a.Auth || a.Cluster.IsZero() || minor != "3.1" && (a.Hash == nil || a.Quota == 0 || a.Leases != 0) || minor == "3.1" && a.Leases != -1 || minor != "3.1" && minor != "3.3" && a.Index != b.Index {
				t.Errorf("%+v\n%+v", a, b)
			}
		})
	}
}

// TestCertificatesAndAPIServers asks a server of TLS that is not etcd.
func TestCertificatesAndAPIServers(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/version" {
			_, _ = io.WriteString(w, `{"major":"1","minor":"29","gitVersion":"v1.29.3"}`)
		}
	}))
	defer s.Close()
	if got, want := expiry(t.Context(), s.URL), s.Certificate().NotAfter; !got.Equal(want) {
		t.Errorf("expiry %v, want %v", got, want)
	}
	if got := expiry(t.Context(), "http://127.0.0.1:1"); !got.IsZero() {
		t.Errorf("expiry without TLS: %v", got)
	}
	g := &gatherer{inv: &inventory.Inventory{}}
	g.inv.Kubernetes.APIServers = []string{"v1.28.1", s.URL, "http://127.0.0.1:1"}
	got := g.kubernetes(t.Context())
	if len(got) != 3 || got[0] != "1.28.1" || got[1] != "1.29.3" || !strings.HasPrefix(got[2], "error: ") {
		t.Errorf("%q", got)
	}
}

// TestTLSIsAsked looks at a cluster with certificates of its own on both ports.
func TestTLSIsAsked(t *testing.T) {
	c := cluster.Prepare(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5"), Scheme: "https", Args: []string{"--auto-tls", "--peer-auto-tls"}})
	c.Members[0].Start()
	inv, err := inventory.Load(inventoryOf(t, c, "tls: {insecureSkipVerify: true}\n"))
	if err != nil {
		t.Fatal(err)
	}
	var m facts.Member
	err = cluster.Eventually(t, func(ctx context.Context) error {
		f, err := Gather(ctx, inv, nil)
		if err != nil {
			return err
		}
		if m = f.Members[0]; !m.Healthy {
			return errors.New(m.Err + m.Reason)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if m.ClientCert.IsZero() || m.PeerCert.IsZero() || m.Hash == nil || m.Quota == 0 {
		t.Errorf("%+v", m)
	}
}

// TestSilentMembers: a port that accepts and says nothing, and one that speaks another
// protocol, cost their own answers and no more.
func TestSilentMembers(t *testing.T) {
	tier.Need(t, tier.Long)
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.4")})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	inv, err := inventory.Load(inventoryOf(t, c, ""))
	if err != nil {
		t.Fatal(err)
	}
	for name, url := range map[string]string{"silent": "http://" + l.Addr().String(), "web": web.URL} {
		inv.Members = append(inv.Members, inventory.Member{Name: name, Endpoint: url})
	}
	f, err := Gather(t.Context(), inv, nil)
	if err != nil {
		t.Fatal(err)
	}
	if f.Members[0].Err != "" || f.Members[0].Hash == nil || f.Members[1].Err == "" || f.Members[2].Err == "" {
		t.Errorf("%+v", f.Members)
	}
}

// inventoryOf makes an inventory of a running cluster, which is looked at over the
// wire only.
func inventoryOf(t *testing.T, c *cluster.Cluster, more string) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("cluster: test\nmembers:\n")
	for _, m := range c.Members {
		fmt.Fprintf(&b, "- {name: %s, endpoint: %q, host: {}}\n", m.Name, m.ClientURL())
	}
	fmt.Fprintf(&b, "backup: {archive: \"dir:%s\"}\n%s", t.TempDir(), more)
	path := filepath.Join(t.TempDir(), "upgrade.yaml")
	if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}
