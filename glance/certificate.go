package glance

import (
	"cmp"
	"crypto/x509"
	"math"
	"slices"
	"time"

	"theseus/internal/shared/advice"
	"theseus/internal/shared/facts"
)

// Certificate is the end of one certificate's validity.
type Certificate struct {
	Who      string         `json:"who"` // a member's name, "the cluster" for a CA, or "this client"
	Use      CertificateUse `json:"use"`
	NotAfter time.Time      `json:"notAfter"`
	Days     int            `json:"days"` // whole days left; negative once it has expired

	lifetime time.Duration // 0: not known
}

// CertificateUse is what a certificate is for.
type CertificateUse string

// The uses of a certificate.
const (
	ServerCertificate     CertificateUse = "server certificate" // that a client port presents
	ClientCertificate     CertificateUse = "client certificate"
	CACertificate         CertificateUse = "CA certificate"
	PeerCertificate       CertificateUse = "peer certificate" // that a peer port presents
	PeerClientCertificate CertificateUse = "peer client certificate"
	PeerCACertificate     CertificateUse = "peer CA certificate"
)

const (
	day = 24 * time.Hour
	// warnBefore is how long before its end a certificate gets a warning.
	warnBefore = 30 * day
	// urgentBefore is how long before its end a certificate makes the cluster unhealthy. For one
	// that is short-lived by design it is a quarter of the lifetime, but at least urgentAtLeast.
	urgentBefore  = 7 * day
	urgentAtLeast = 10 * time.Minute
)

// expiredAt is part of each cause that names an expired certificate.
const expiredAt = " expired at "

// Left is the time from now until the certificate expires, for display.
func (c Certificate) Left(now time.Time) string {
	if now.After(c.NotAfter) {
		return "expired"
	}
	return span(c.NotAfter.Sub(now))
}

// span is a duration in its largest whole unit.
func span(d time.Duration) string {
	switch {
	case d >= 2*day:
		return count(int(d/day), "day")
	case d >= 2*time.Hour:
		return count(int(d/time.Hour), "hour")
	case d >= 2*time.Minute:
		return count(int(d/time.Minute), "minute")
	}
	return count(int(max(d, 0)/time.Second), "second")
}

// certificates lists in c the certificates that handshakes and metrics showed, the first to
// expire first, and adds a problem for each that ends soon.
func (s *scene) certificates(c *Cluster) {
	add := func(who string, use CertificateUse, x *x509.Certificate) {
		if x != nil {
			c.addCertificate(Certificate{Who: who, Use: use, NotAfter: x.NotAfter, lifetime: x.NotAfter.Sub(x.NotBefore)})
		}
	}
	for _, u := range c.URLs {
		if u.Kind == PeerURL {
			add(u.Member, PeerCertificate, s.ports[u.URL].Certificate)
			continue
		}
		h := s.handshakes[u.URL]
		for i, x := range h.Chain {
			if i == 0 {
				add(cmp.Or(u.Member, u.URL), ServerCertificate, x)
			} else {
				add(theCluster, CACertificate, x)
			}
		}
		add(thisClient, ClientCertificate, h.Client)
	}
	for _, m := range s.members {
		for _, x := range s.reports[m.ID].certificates {
			if x.Who = m.Name; x.Use == CACertificate || x.Use == PeerCACertificate {
				x.Who = theCluster
			}
			c.addCertificate(x)
		}
	}
	slices.SortStableFunc(c.Certificates, func(a, b Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	for _, x := range c.Certificates {
		named := slices.ContainsFunc(s.members, func(m facts.Member) bool {
			return m.ExpiredAt.Equal(x.NotAfter) && (m.Name == x.Who || x.Who == theCluster || x.Who == thisClient)
		})
		if x.NotAfter.Sub(c.Taken) < warnBefore && !named {
			c.Problems = append(c.Problems, x.problem(c.Taken))
		}
	}
}

// addCertificate adds a certificate unless it is listed. A metric gives only the end of a
// certificate, so the lifetime is taken from one with the same end.
func (c *Cluster) addCertificate(x Certificate) {
	x.NotAfter = x.NotAfter.UTC()
	x.Days = int(math.Floor(float64(x.NotAfter.Sub(c.Taken)) / float64(day)))
	for _, have := range c.Certificates {
		if have.NotAfter.Equal(x.NotAfter) {
			if have.Who == x.Who && have.Use == x.Use {
				return
			}
			x.lifetime = cmp.Or(x.lifetime, have.lifetime)
		}
	}
	c.Certificates = append(c.Certificates, x)
}

func (c Certificate) problem(now time.Time) Problem {
	urgent := urgentBefore
	if c.lifetime > 0 {
		urgent = min(urgent, max(c.lifetime/4, urgentAtLeast))
	}
	left, end := c.NotAfter.Sub(now), c.NotAfter.Format(time.RFC3339)
	p := Problem{Kind: CertificateProblem, Who: c.Who, Warning: left >= urgent, Advice: renewal(c.Who, c.Use),
		Text: "the " + string(c.Use) + " expires in " + span(left), Why: "new connections fail after " + end}
	if left < 0 {
		p.Text, p.Why = "the "+string(c.Use)+" has expired", "it"+expiredAt+end+"; open connections go on, but new ones fail"
	}
	return p
}

// renewal is the advice for a certificate that has expired or soon will.
func renewal(who string, use CertificateUse) advice.Next {
	renew := clusterCommand("tls", "renew")
	restart := advice.Run(clusterCommand("restart"))
	switch {
	case use == CACertificate || use == PeerCACertificate:
		side := "client"
		if use == PeerCACertificate {
			side = "peer"
		}
		byHand := advice.Action("renew the CA certificate, put it in the CA files of the members and their clients")
		return advice.Or(advice.Run(clusterCommand("tls", "rotate-ca", side)), advice.Steps(byHand, restart))
	case who == thisClient:
		return advice.Cases(advice.Action("renew the certificate that --cert names"),
			advice.Stepsf("%s renews the inventory's", renew))
	}
	return advice.Or(advice.Stepsf("run %s, which also works after the expiry", renew),
		advice.Actionf("replace the member's certificate and key files, which new connections use at once; "+
			"if the file names change, %s", restart))
}

// nameTLSFault says so if a member does not answer because of a certificate.
func (m *Member) nameTLSFault(cause facts.Cause) {
	who, use := m.Name, ServerCertificate
	switch {
	case !cause.Certificate() && cause != facts.TLSMismatch:
		return
	case !cause.Expired():
		m.Fault = "TLS error"
		return
	case cause == facts.CACertExpired:
		use = CACertificate
	case cause == facts.ClientCertExpired:
		who, use = thisClient, ClientCertificate
	}
	m.Fault = string(use) + " expired"
	m.Advice = advice.Cases(renewal(who, use),
		advice.Action("if the date has not passed, correct this machine's clock"))
}
