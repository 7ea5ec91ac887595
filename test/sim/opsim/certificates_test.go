package opsim

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/host/pki"
)

// certifiedAs is newCertified for a given cluster.
func certifiedAs(w *World, voters int, p Program, then func(*certified)) *certified {
	w.PeerTLS = true
	w.Bootstrap(voters, p)
	return certify(w, false, then)
}

func TestForcedClusterIsNamedAsTheCause(t *testing.T) {
	for _, c := range []struct {
		command, after string
		voters         int
	}{
		{"cluster tls renew", "1-issue", 2},
		{"cluster tls renew", "1-issue", 3},
		{"cluster tls rotate-ca peer", "1-begin", 2},
		{"cluster tls rotate-ca peer", "1-begin", 3},
		{"cluster restart m1", "m1-stop", 2},
	} {
		t.Run(c.command, func(t *testing.T) {
			directed(t, func(w *World) Script {
				certifiedAs(w, c.voters, Theseus, func(*certified) {})
				w.At(BetweenSteps, c.after, func(Point) { w.Host("m2").fork() })
				return Script{Commands: []string{c.command}, Announced: warnedOfOutage}
			}, "was started with --force-new-cluster")
		})
	}
}

func TestMemberThatIsNoLongerListedIsNotStopped(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.Bootstrap(2, Theseus)
		w.At(AtRecord, "resume ", func(Point) { w.Host("m2").fork() })
		return Script{Commands: []string{"cluster restart m1"}}
	}, "does not include m1") {
		if strings.Contains(transcript, "does stop") {
			t.Fatal(transcript)
		}
	}
}

func TestRestartNamesTheCertificateThatKeepsAMemberOut(t *testing.T) {
	directed(t, func(w *World) Script {
		certifiedAs(w, 3, Theseus, func(c *certified) {
			w.At(BetweenSteps, "m1-stop", func(Point) {
				old := c.first["m1"]
				cert, err := c.ca(pki.Peer).Issue(old, old.PublicKey, -time.Minute)
				c.must(err)
				w.Host("m1").PutTLSFile(c.paths.PeerCert, pki.EncodeCertificates(cert))
			})
		})
		return Script{Commands: []string{"cluster restart m1"}}
	}, "certificate has expired")
}

// The members trust three CAs: the store's, one that has issued their certificates since, and a third.
func TestRotationDropsTheStoresIdleCA(t *testing.T) {
	directed(t, func(w *World) Script {
		c := certifiedAs(w, 3, Theseus, func(c *certified) {
			newCA := func(name string) *pki.CA {
				key, err := pki.NewKey()
				c.must(err)
				ca, err := pki.NewCA(name, key)
				c.must(err)
				return ca
			}
			issuer := newCA("issuer")
			all := []*x509.Certificate{c.ca(pki.Peer).Cert, issuer.Cert, newCA("third").Cert}
			for _, h := range w.Hosts {
				cert, err := issuer.Issue(c.first[h.Name], c.first[h.Name].PublicKey, pki.Validity)
				c.must(err)
				h.PutTLSFile(c.paths.PeerCA, pki.EncodeCertificates(all...))
				h.PutTLSFile(c.paths.PeerCert, pki.EncodeCertificates(cert))
			}
		})
		return Script{Commands: []string{"cluster tls rotate-ca peer"}, Check: func(*Process) {
			for _, s := range c.views() {
				if s.Trusts("peer-trusted-ca-file", c.first["m1"]) {
					w.Failf(WrongResult, "%s still trusts the store's old CA", s.Host.Name)
				}
			}
		}}
	}, `will still trust the CA "third", from`, "alice exit 0")
}

func TestRotationNamesTheFirewallBetweenHealthyMembers(t *testing.T) {
	directed(t, func(w *World) Script {
		certifiedAs(w, 3, Theseus, func(*certified) { w.Host("m3").NewPeersBlocked = true })
		return Script{Commands: []string{"cluster tls rotate-ca peer"}}
	}, "correct the firewall or the peer settings")
}

func TestRenewalWithAnOldInventory(t *testing.T) {
	for _, c := range []struct{ command, killedAfter, want string }{
		{"cluster tls renew", "", "is not in the inventory, and would be left out"},
		{"cluster tls renew m1", "", "verified: m1 serving on Theseus"},
		{"cluster tls renew", "m1-issue", "the unfinished run includes m2"},
	} {
		t.Run(c.want, func(t *testing.T) {
			directed(t, func(w *World) Script {
				certifiedAs(w, 3, Theseus, func(*certified) {
					if c.killedAfter == "" {
						w.Inject(Point{Kind: BetweenRuns}, OldInventory, w.Host("m2"))
						return
					}
					w.At(BetweenSteps, c.killedAfter, func(at Point) {
						w.Inject(at, OldInventory, w.Host("m2"))
						w.Inject(at, KillCommand, nil)
					})
				})
				return Script{Commands: []string{c.command}}
			}, c.want)
		})
	}
}
