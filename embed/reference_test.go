package embed

import (
	"net/url"
	"path/filepath"
	"testing"

	"theseus/config"
	"theseus/test/harness/generated"
)

// TestReferenceMetrics keeps docs/reference/metrics.md equal to what a running member registers.
func TestReferenceMetrics(t *testing.T) {
	peer, client := freeURL(t), freeURL(t)
	c := config.New()
	peer.Scheme, c.PeerTLS.Auto = "https", true
	c.DataDir, c.LogLevel, c.Metrics = t.TempDir(), "fatal", "extensive"
	c.ListenPeerURLs, c.AdvertisePeerURLs = []url.URL{peer}, []url.URL{peer}
	c.ListenClientURLs, c.AdvertiseClientURLs = []url.URL{client}, []url.URL{client}
	c.InitialCluster = c.Name + "=" + peer.String()
	c.AuditLog = filepath.Join(t.TempDir(), "audit.log")
	m := started(t, c)
	generated.Section(t, "metrics.md", "theseus", generated.Metrics(t, m.registry, "theseus_"))
	generated.Section(t, "metrics.md", "etcd", generated.Metrics(t, m.registry, "etcd_", "grpc_", "os_"))
}
