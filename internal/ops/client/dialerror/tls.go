package dialerror

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"theseus/internal/etcd/facts"
)

// handshake records what happened to the client's certificate. In TLS 1.3 the server refuses
// it only after the handshake, and its alert can be lost when it closes the connection.
type handshake struct {
	conf  *tls.Config
	asked bool              // the server asked for a certificate
	sent  *x509.Certificate // nil: the client has none
	err   error             // of loading it
}

// certificate implements tls.Config.GetClientCertificate. It sends a certificate even if
// the server does not list its CA, so that the server's refusal names the real cause.
func (h *handshake) certificate(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	h.asked = true
	c := &tls.Certificate{}
	switch {
	case h.conf.GetClientCertificate != nil:
		c, h.err = h.conf.GetClientCertificate(r)
	case len(h.conf.Certificates) > 0:
		c = &h.conf.Certificates[0]
	}
	if h.err == nil && c == nil {
		c = &tls.Certificate{}
	}
	if h.err == nil && len(c.Certificate) > 0 {
		h.sent, h.err = x509.ParseCertificate(c.Certificate[0])
	}
	return c, h.err
}

func (t target) probeTLS(ctx context.Context, raw net.Conn) *Failure {
	h, conf := &handshake{conf: t.tls}, t.tls.Clone()
	conf.ServerName, conf.NextProtos, conf.GetClientCertificate = cmp.Or(conf.ServerName, t.name), []string{"h2", "http/1.1"}, h.certificate
	conn := tls.Client(raw, conf)
	err := conn.Handshake()
	shaken := err == nil
	if shaken {
		err = greet(conn)
	}
	var unverified *tls.CertificateVerificationError
	var notTLS tls.RecordHeaderError
	switch {
	case err == nil, timedOut(err), errors.Is(err, errHTTP1), errors.Is(err, errForeign):
		return greetFailure(err)
	case errors.As(err, &unverified):
		return serverCertificate(unverified, time.Now())
	case h.err != nil:
		return badCertificate("the client certificate cannot be used: "+h.err.Error(),
			"check the certificate and key files")
	case h.asked:
		return clientCertificate(h.sent, alert(err), time.Now())
	case shaken, forwardFailure(err) != nil:
		return greetFailure(err)
	case errors.As(err, &notTLS), alert(err) == "" && t.speaksPlain(ctx):
		return &Failure{Kind: facts.TLSMismatch, Cause: "the server does not use TLS", Next: "use an http:// endpoint"}
	}
	return &Failure{Kind: facts.TLSMismatch, Cause: "the TLS handshake failed: " + err.Error(),
		Next: "compare the TLS versions and cipher suites of both sides, and read the member's log"}
}

// alert returns the text of the TLS alert that the server sent, or "".
func alert(err error) string {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "remote error" {
		return strings.TrimPrefix(op.Err.Error(), "tls: ")
	}
	return ""
}

func serverCertificate(e *tls.CertificateVerificationError, now time.Time) *Failure {
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	var unknown x509.UnknownAuthorityError
	switch ca := outdatedCA(e); {
	case ca != nil:
		return outdated(facts.CACertExpired, "the CA certificate", ca, now, "renew it, or correct this machine's clock")
	case errors.As(e, &invalid) && invalid.Reason == x509.Expired:
		return outdated(facts.ServerCertExpired, "the server's certificate", invalid.Cert, now,
			"renew it, or correct this machine's clock")
	case errors.As(e, &name):
		return badCertificate("the server's certificate is for another host ("+printable(name.Error())+")",
			"connect by a name in the certificate, or issue a new one")
	case errors.As(e, &unknown):
		return badCertificate("the server's certificate is signed by an unknown authority ("+printable(unknown.Error())+")",
			"give the CA certificate that signed it with --cacert")
	}
	return badCertificate("the server's certificate is not accepted ("+printable(e.Err.Error())+")",
		"check it and the CA certificate")
}

// clientCertificate explains a connection that ended after the server asked for a certificate.
func clientCertificate(sent *x509.Certificate, alert string, now time.Time) *Failure {
	switch {
	case sent == nil:
		f := badCertificate("the server requires a client certificate, and none was given",
			"give a certificate and its key with --cert and --key")
		f.NoClientCertificate = true
		return f
	case outOfDate(sent, now) != "":
		return outdated(facts.ClientCertExpired, "the client certificate", sent, now, "renew it, or correct the clocks")
	case len(sent.ExtKeyUsage) > 0 && !slices.Contains(sent.ExtKeyUsage, x509.ExtKeyUsageClientAuth) && !slices.Contains(sent.ExtKeyUsage, x509.ExtKeyUsageAny):
		return badCertificate("the client certificate is not valid for client authentication",
			"issue one with the extended key usage clientAuth")
	}
	return &Failure{
		Kind:  facts.BadCertificate,
		Cause: fmt.Sprintf("the server refused the client certificate %q, issued by %q (%s)", sent.Subject, sent.Issuer, cmp.Or(alert, "connection closed")),
		Next:  "check that the member's --trusted-ca-file has its CA, that it is not revoked, and that its name is allowed",
	}
}

func badCertificate(cause, next string) *Failure {
	return &Failure{Kind: facts.BadCertificate, Cause: cause, Next: next}
}

// outdated explains a certificate that is outside its validity period. expired is the kind of the
// failure if that period is over.
func outdated(expired facts.Cause, name string, c *x509.Certificate, now time.Time, next string) *Failure {
	f := badCertificate(name+" "+cmp.Or(outOfDate(c, now), "has expired"), next)
	if now.After(c.NotAfter) {
		f.Kind, f.ExpiredAt = expired, c.NotAfter.UTC()
	}
	return f
}

// outOfDate says how a certificate is outside its validity period; "" if it is within.
func outOfDate(c *x509.Certificate, now time.Time) string {
	switch {
	case now.After(c.NotAfter):
		return "expired at " + c.NotAfter.UTC().Format(time.RFC3339)
	case now.Before(c.NotBefore):
		return "is not valid before " + c.NotBefore.UTC().Format(time.RFC3339)
	}
	return ""
}

// printable escapes the control characters in text that came from a server.
func printable(s string) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprintf("%q", s), `"`), `\"`, `"`)
}
