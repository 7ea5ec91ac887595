package glance

import (
	"bytes"
	"crypto/x509"

	"theseus/internal/ops/lists"
)

// sharedCA warns if peer ports accept the certificate that this client shows to the client ports.
func (s *scene) sharedCA(c *Cluster) {
	var open []string
	for _, u := range c.URLs {
		if p, _ := s.probe(u.URL); u.Kind == PeerURL && p.Cause == "" && p.Accepted != nil && !s.ofPeer(p.Accepted) {
			open = lists.AppendNew(open, u.Member)
		}
	}
	if open == nil {
		return
	}
	c.Problems = append(c.Problems, Problem{
		Kind: CertificateProblem, Who: theCluster, Warning: true,
		Text: "a client certificate opens the peer port of " + list(open),
		Why: "one CA serves both clients and peers, so an application with a certificate can act as a member, " +
			"whatever its roles",
		Next: "set --peer-cert-allowed-cn to the names in the members' peer certificates, or give the peers a CA " +
			"of their own; then restart the members one at a time",
	})
}

// ofPeer reports whether x has the subject of a member's peer certificate, which is meant to be accepted.
func (s *scene) ofPeer(x *x509.Certificate) bool {
	for _, p := range s.ports {
		if p.Certificate != nil && bytes.Equal(p.Certificate.RawSubject, x.RawSubject) {
			return true
		}
	}
	return false
}
