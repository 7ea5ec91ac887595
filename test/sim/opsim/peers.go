package opsim

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/run/peercheck"
)

// This file models what members need to accept each other, and what peercheck can learn of it.

const (
	peerPort       = 2380
	caFile         = root + "ca.pem"
	skipSourceFlag = "peer-skip-client-san-verification"
	dialTimeout    = 3 * time.Second
)

// peers restarts a cluster with a defect that its open connections hide.
func peers(w *World) Script {
	defect := Pick(w, ExpireCert, ChangeScheme, CheckSource, BlockSSH)
	w.PeerTLS = defect.Name != ChangeScheme.Name || w.Chance(0.5)
	w.Bootstrap(Pick(w, 3, 3, 5), Pick(w, Etcd34, Etcd35, Theseus))
	for _, h := range w.Hosts[Pick(w, 0, 0, 1, 2):] {
		w.Inject(Point{Kind: BetweenRuns}, defect, h)
	}
	script := Script{Commands: []string{"cluster restart"}, NoFaults: w.Chance(0.5)}
	if !script.NoFaults {
		return script
	}
	// One member that cannot rejoin costs no quorum, so the general invariants would let it pass.
	for _, h := range w.Hosts {
		w.At(BeforeAct, "stop "+h.Name, func(Point) {
			next := &Server{Host: h, Args: h.Args}
			if h.PeersReject || !next.admits(h) {
				w.Failf(WrongResult, "%s is stopped although it could not rejoin (%s)", h.Name, defect.Name)
			}
		})
	}
	return script
}

// The faults that only a restarted member suffers from.
var (
	ChangeScheme = Fault{Name: "change the peer scheme of", OnHost: func(h *Host) func() {
		listen := h.Flag("listen-peer-urls")
		other := strings.NewReplacer("https:", "http:", "http:", "https:").Replace(listen)
		h.SetFlag("listen-peer-urls", other)
		return func() { h.SetFlag("listen-peer-urls", listen) }
	}}
	// CheckSource removes the flag that hid a certificate's wrong address. It needs World.PeerTLS.
	CheckSource = Fault{Name: "turn on the source check of", OnHost: func(h *Host) func() {
		for _, each := range h.w.Hosts {
			each.unnamed = true
		}
		h.SetFlag(skipSourceFlag, "")
		return func() { h.SetFlag(skipSourceFlag, "true") }
	}}
)

// peerScheme returns the scheme of the members' peer URLs.
func (w *World) peerScheme() string {
	if w.PeerTLS {
		return "https"
	}
	return "http"
}

// peerTLSFlags returns the flags that a new host needs for its peers.
func (h *Host) peerTLSFlags() []string {
	if !h.w.PeerTLS {
		return nil
	}
	return []string{
		"--peer-cert-file=" + root + "peer.pem", "--peer-key-file=" + root + "peer.key",
		"--peer-trusted-ca-file=" + caFile,
		"--peer-client-cert-auth=true", "--" + skipSourceFlag + "=true",
	}
}

// admits reports whether the settings with which s was started let it connect with a peer.
func (s *Server) admits(peer *Host) bool {
	if slices.Contains(s.Args, IsolatingFlag) {
		return false
	}
	flags := setting.Read(s.Args, nil)
	listens := strings.HasPrefix(flags.Value("listen-peer-urls"), s.Host.w.peerScheme()+":")
	return listens && s.trustsPeer(peer) && (!peer.unnamed || flags.Value(skipSourceFlag) != "")
}

func (h *Host) address() netip.Addr {
	return netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + slices.Index(h.w.Hosts, h))})
}

// Dial implements [peercheck.Network].
func (x *Executor) Dial(ctx context.Context, call peercheck.Call) (o peercheck.Outcome, err error) {
	err = x.read(ctx, "dial "+call.URL.Host, func() error {
		o = x.h.dial(call.URL)
		return nil
	})
	if o.Result == peercheck.TimedOut {
		time.Sleep(dialTimeout)
	}
	return o, err
}

func (h *Host) dial(u *url.URL) peercheck.Outcome {
	o := peercheck.Outcome{Source: h.address()}
	to := h.w.Host(strings.TrimSuffix(u.Hostname(), domain))
	switch {
	case to == nil || to.Down || to.PeerBlocked || to.NewPeersBlocked || h.PeerBlocked:
		o.Result, o.Detail = peercheck.TimedOut, "i/o timeout"
	case to.Server == nil || to.Server.Data == nil || to.refusesProbes:
		o.Result, o.Detail = peercheck.Unreachable, "connection refused"
	case !to.Accepts(to.Server.Program) || h.PeersReject || !to.Server.admitsProbe(h, u):
		o.Result, o.Detail = peercheck.Rejected, "connection reset"
	default:
		o.Result = peercheck.Accepted
	}
	if o.Result >= peercheck.Connected && h.w.PeerTLS {
		o.Served = []*x509.Certificate{to.peerCertificate()}
	}
	return o
}

// peerSockets returns the listener and the connections at the peer port.
func (x *Executor) peerSockets(ctx context.Context) (sockets []peercheck.Socket, err error) {
	const ephemeralPort = 40000
	at := netip.AddrPortFrom
	err = x.read(ctx, "sockets", func() error {
		s, here := x.h.Server, x.h.address()
		if s == nil || s.Data == nil {
			return nil
		}
		sockets = []peercheck.Socket{{Local: at(here, peerPort)}}
		for _, p := range without(x.h.w.peers(s), func(p *Server) bool { return p == s }) {
			there := p.Host.address()
			sockets = append(sockets,
				peercheck.Socket{Local: at(here, peerPort), Remote: at(there, ephemeralPort)},
				peercheck.Socket{Local: at(here, ephemeralPort), Remote: at(there, peerPort)})
		}
		return nil
	})
	return sockets, err
}

// Resolves implements [peercheck.Network]. The names lead to addresses other than the sources.
func (x *Executor) Resolves(context.Context, []string, []netip.Addr) (bool, error) { return false, nil }

// StartedWithoutTLS implements [peercheck.Network].
func (x *Executor) StartedWithoutTLS(context.Context, string) (bool, error) {
	return !x.h.w.PeerTLS && !x.h.w.URLsVary, nil
}

// Certificates implements [executor.Executor].
func (x *Executor) Certificates(ctx context.Context, file string) (text []byte, err error) {
	err = x.read(ctx, "certificates", func() error {
		if f, ok := x.h.TLSFiles[file]; ok {
			text = f.Data
			return nil
		}
		if !x.h.w.PeerTLS {
			return fs.ErrNotExist
		}
		cert := authority()
		if file != caFile {
			cert = x.h.peerCertificate()
		}
		text = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})
		return nil
	})
	return text, err
}

// peerCertificate returns the certificate in the host's file, which its member reads at each handshake.
func (h *Host) peerCertificate() *x509.Certificate {
	if certs := h.TLSFiles[h.Flag("peer-cert-file")].Certs; len(certs) > 0 {
		return certs[0]
	}
	id := fmt.Sprint(h.Name, h.address(), h.PeersReject, h.unnamed)
	cert, ok := certificates.Load(id)
	if !ok {
		cert = h.newPeerCertificate()
		certificates.Store(id, cert)
	}
	return cert.(*x509.Certificate)
}

// certificates are shared by all runs, because signing is slow.
var certificates sync.Map

func (h *Host) newPeerCertificate() *x509.Certificate {
	template := &x509.Certificate{DNSNames: []string{h.Name + domain}, NotAfter: authority().NotAfter}
	if h.PeersReject {
		template.NotAfter = time.Unix(0, 0)
	}
	if !h.unnamed {
		template.IPAddresses = []net.IP{h.address().AsSlice()}
	}
	return sign(template, authority())
}

// One key serves for all certificates. Its signatures are deterministic.
var key = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

var authority = sync.OnceValue(func() *x509.Certificate {
	ca := &x509.Certificate{
		Subject: pkix.Name{CommonName: "ca"}, NotAfter: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	return sign(ca, ca)
})

func sign(template, issuer *x509.Certificate) *x509.Certificate {
	template.SerialNumber, template.NotBefore = big.NewInt(1), time.Unix(0, 0)
	der, err := x509.CreateCertificate(nil, template, issuer, key.Public(), key)
	if err != nil {
		panic(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		panic(err)
	}
	return cert
}
