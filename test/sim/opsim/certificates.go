package opsim

import (
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"slices"
	"time"

	"theseus/internal/ops/host/pki"
	"theseus/internal/storage/vfs"
)

// certified is a cluster with mutual TLS, and an application that connects to it.
type certified struct {
	w     *World
	store pki.Store // the first operator's
	paths pki.Paths

	first    map[string]*x509.Certificate // each member's peer certificate at the start
	firstApp *x509.Certificate
	updated  bool // the application has been given the new CA
	appCert  *x509.Certificate
	appCAs   []*x509.Certificate
}

// newCertified builds the cluster. then is called once it has its files, before the first command.
func newCertified(w *World, sharedCA bool, then func(*certified)) *certified {
	w.PeerTLS = true
	mixes := [][]Program{{Theseus}, {Theseus}, {Etcd35}, {Etcd35, Theseus, Theseus}}
	w.Bootstrap(Pick(w, 3, 3, 3, 3, 3, 3, 2, 1), Pick(w, mixes...)...)
	return certify(w, sharedCA, then)
}

// certify gives the hosts of a cluster their files, and then calls then.
func certify(w *World, sharedCA bool, then func(*certified)) *certified {
	c := &certified{w: w, paths: pki.PathsIn(root + "pki"), first: map[string]*x509.Certificate{}}
	if sharedCA {
		c.paths.ClientCA = c.paths.PeerCA
	}
	w.After(time.Microsecond, func() { // the operator has a disk by then
		c.store = pki.Store{FS: w.operators[0].disk, Dir: root + pki.DefaultDir("test"), Cluster: "test"}
		if sharedCA {
			c.must(c.store.SetCA(pki.Client, c.ca(pki.Peer)))
		}
		for _, h := range w.Hosts {
			c.install(h)
		}
		_, err := c.store.Client("app")
		c.must(err)
		c.updateApp()
		c.firstApp = c.appCert
		then(c)
	})
	return c
}

func (c *certified) must(err error) {
	if err != nil {
		panic(err)
	}
}

func (c *certified) ca(side pki.Side) *pki.CA {
	ca, err := c.store.CA(side)
	c.must(err)
	return ca
}

func (c *certified) install(h *Host) {
	m, err := c.store.Member(h.Name, []string{h.Name + domain, h.address().String()})
	c.must(err)
	for _, f := range m.Files(c.paths) {
		h.PutTLSFile(f.Path, f.Data)
	}
	for _, flag := range slices.Concat(c.paths.PeerFlags(), c.paths.ClientFlags()) {
		h.SetFlag(flag.Name, flag.Value)
	}
	if h.Server != nil {
		h.Server.Args, h.Server.filesAtStart = h.Args, h.TLSFiles
	}
	c.first[h.Name], h.firstTLSFiles = h.peerCertificate(), h.TLSFiles
}

// updateApp gives the application the files that are in the store now.
func (c *certified) updateApp() {
	read := func(file string) []*x509.Certificate {
		text, err := vfs.ReadFile(c.store.FS, file)
		c.must(err)
		return pki.ParseCertificates(text)
	}
	files := c.store.ClientFiles("app")
	c.appCert, c.appCAs = read(files.Cert)[0], read(files.CACert)
}

// views returns each member as it runs, and as it would if it started now.
func (c *certified) views() []*Server {
	views := c.w.servers()
	for _, h := range c.w.Hosts {
		views = append(views, &Server{Host: h, Program: h.Program, Args: h.Args, filesAtStart: h.TLSFiles})
	}
	return views
}

// checkTrust fails unless every new connection would be accepted.
func (c *certified) checkTrust(when string) {
	views := c.views()
	for _, s := range views {
		if !s.Trusts("trusted-ca-file", c.appCert) || !vouchedFor(s.Presents("cert-file"), c.appCAs) {
			c.w.Failf(WrongResult, "%s, the application cannot connect to %s", when, s.Host.Name)
		}
		for _, peer := range views {
			if !s.Trusts("peer-trusted-ca-file", peer.Presents("peer-cert-file")) {
				c.w.Failf(WrongResult, "%s, %s rejects %s", when, s.Host.Name, peer.Host.Name)
			}
		}
	}
}

// watch calls checkTrust after everything that a command does.
func (c *certified) watch() {
	c.w.At(AfterAct, "", func(at Point) {
		if slices.Contains(at.Process.Args, "--clients-ready") && !c.updated {
			c.updateApp()
			c.updated = true
		}
		c.checkTrust("after " + at.Name)
		c.watch()
	})
}

// succeeded reports whether p is a tls command that has done its work.
func succeeded(p *Process) bool { return p.Code == 0 && p.Args[1] == "tls" }

// renewCertificates renews certificates that may have expired, with or without a quorum.
func renewCertificates(w *World) Script {
	lapsed, split := w.Chance(0.4), w.Chance(0.5)
	c := newCertified(w, w.Chance(0.3), func(c *certified) {
		if !lapsed {
			c.watch()
			w.SometimesBroken()
			return
		}
		for _, h := range w.Hosts {
			old := c.first[h.Name]
			cert, err := c.ca(pki.Peer).Issue(old, old.PublicKey, -time.Minute)
			c.must(err)
			h.PutTLSFile(c.paths.PeerCert, pki.EncodeCertificates(cert))
			if c.first[h.Name] = cert; split {
				h.Kill()
				c.must(h.Start())
			}
		}
	})
	return Script{
		Commands: []string{"cluster tls renew"}, Rival: "cluster restart m1", Instead: []string{"cluster abandon"},
		Announced: warnedOfOutage, MayStayDown: undoFailed,
		Check: func(last *Process) {
			if !succeeded(last) {
				return
			}
			c.checkTrust("at the end")
			for _, s := range c.views() {
				if s.Presents("peer-cert-file").Equal(c.first[s.Host.Name]) {
					w.Failf(WrongResult, "the command succeeded, but %s has its old certificate", s.Host.Name)
				}
			}
		},
	}
}

// rotateCA replaces the peer CA, or the client CA in two runs.
func rotateCA(w *World) Script {
	sharedCA := w.Chance(0.25)
	commands, client := []string{"cluster tls rotate-ca peer"}, sharedCA || w.Chance(0.4)
	if client {
		commands = []string{"cluster tls rotate-ca client", "cluster tls rotate-ca client --clients-ready"}
	}
	c := newCertified(w, sharedCA, func(c *certified) {
		c.watch()
		w.SometimesBroken()
	})
	return Script{
		Commands: commands, Rival: Pick(w, "cluster restart m1", "cluster restart m1", commands[0]),
		Instead: []string{"cluster abandon"}, Announced: warnedOfOutage, MayStayDown: undoFailed,
		Check: func(last *Process) {
			c.checkTrust("at the end")
			if !succeeded(last) || (client && !slices.Contains(last.Args, "--clients-ready")) {
				return
			}
			for _, s := range c.views() {
				peers := s.Trusts("peer-trusted-ca-file", c.first["m1"])
				clients := s.Trusts("trusted-ca-file", c.firstApp)
				if (client && clients) || ((sharedCA || !client) && peers) {
					w.Failf(WrongResult, "the command succeeded, but %s still trusts the old CA", s.Host.Name)
				}
			}
		},
	}
}

// ownTLS is the [pki.Host] of the operator's machine.
type ownTLS struct {
	pki.Host // nothing is installed there
	disk     vfs.FS
	p        *Process
}

// OpenTLS implements [pki.Opener].
func (p *Process) OpenTLS() pki.Host { return ownTLS{disk: p.FS(), p: p} }

func (o ownTLS) Certificates(_ context.Context, file string) ([]byte, error) {
	return vfs.ReadFile(o.disk, file)
}

func (o ownTLS) Writable(_ context.Context, file string) error {
	_, err := o.disk.Stat(file)
	o.p.w.locked(func() {
		if o.p.Operator.CertificatesReadOnly {
			err = fs.ErrPermission
		}
	})
	return err
}

func (o ownTLS) Replace(_ context.Context, file string, certs []byte) error {
	return pki.WriteFile(o.disk, file, certs)
}

func (o ownTLS) ReplacePair(_ context.Context, p pki.Pair) error {
	return o.p.change(func() error { // the script outlasts a kill of the command
		disk, kept := o.p.Operator.disk, p.KeyFile+".old-"+p.Label
		first, err := vfs.ReadFile(disk, kept)
		if err != nil {
			first, err = vfs.ReadFile(disk, p.KeyFile)
		}
		if p.Key == nil {
			p.Key = first
		}
		return errors.Join(err, pki.WriteFile(disk, kept, first),
			pki.WriteFile(disk, p.KeyFile, p.Key), pki.WriteFile(disk, p.CertFile, p.Certs))
	})
}
