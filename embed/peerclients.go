package embed

import (
	"net"
	"net/url"
	"slices"

	"theseus/config"
)

// advertisedToClients reports whether a peer listener is among the member's advertised client URLs. etcd up to 3.5
// serves gRPC on every peer port without TLS, and clients of such a URL rely on that. Whoever reaches that port can
// act as a member already, so serving them opens nothing.
func advertisedToClients(c *config.Config, peer url.URL) bool {
	samePort := func(u url.URL) bool { return u.Port() == peer.Port() }
	if peer.Scheme != "http" || slices.ContainsFunc(c.ListenClientURLs, samePort) {
		return false
	}
	return slices.ContainsFunc(c.AdvertiseClientURLs, func(u url.URL) bool {
		// A container may publish its peer port under another number.
		return u.Scheme == "http" && (samePort(u) || slices.Contains(c.AdvertisePeerURLs, u))
	})
}

// peerConnections returns the connections of a peer port that are not those of gRPC clients.
func (m *Member) peerConnections(l listener) net.Listener {
	if !advertisedToClients(m.cfg, l.url) {
		return l
	}
	s := newSplitter(l, m.serveGRPC)
	m.splits = append(m.splits, s)
	m.wg.Go(s.run)
	m.logServing(l, "grpc")
	return s
}
