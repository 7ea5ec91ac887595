package opsim

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"theseus/internal/ops/host/pki"
)

// This file models the TLS files on a host, and so which CA each member presents and trusts. Every
// member reads its certificate at each handshake. Theseus also reads its CAs then, and etcd only when
// it starts.

// TLSFile is the content of a file on a host.
type TLSFile struct {
	Data  []byte
	Certs []*x509.Certificate
}

// PutTLSFile writes a file on the host.
func (h *Host) PutTLSFile(path string, data []byte) {
	files := map[string]TLSFile{path: {Data: data, Certs: pki.ParseCertificates(data)}}
	for other, f := range h.TLSFiles {
		if other != path {
			files[other] = f
		}
	}
	h.TLSFiles = files
}

// Presents returns the certificate in the file that s was given with a flag, or nil.
func (s *Server) Presents(flag string) *x509.Certificate {
	if certs := s.Host.TLSFiles[flagIn(s.Args, flag)].Certs; len(certs) > 0 {
		return certs[0]
	}
	return nil
}

// Trusts reports whether s accepts cert by the CA file that it was given with a flag.
func (s *Server) Trusts(flag string, cert *x509.Certificate) bool {
	files := s.filesAtStart
	if s.Program.Theseus != "" {
		files = s.Host.TLSFiles
	}
	return vouchedFor(cert, files[flagIn(s.Args, flag)].Certs)
}

// vouchedFor compares key IDs, because verifying signatures would take most of a run's time.
func vouchedFor(cert *x509.Certificate, cas []*x509.Certificate) bool {
	now := time.Now()
	return cert != nil && now.Before(cert.NotAfter) && slices.ContainsFunc(cas, func(ca *x509.Certificate) bool {
		return now.Before(ca.NotAfter) && bytes.Equal(ca.SubjectKeyId, cert.AuthorityKeyId)
	})
}

// trustsPeer reports whether s accepts the peer certificate of a running member. Without files in the
// model it does.
func (s *Server) trustsPeer(peer *Host) bool {
	if !s.Host.w.PeerTLS || peer.TLSFiles == nil || peer.Server == nil || s.Data == nil {
		return true
	}
	return s.Trusts("peer-trusted-ca-file", peer.Server.Presents("peer-cert-file"))
}

// hostTLS is the [pki.Host] of an executor.
type hostTLS struct{ *Executor }

// OpenTLS implements [pki.Opener].
func (x *Executor) OpenTLS() pki.Host { return hostTLS{x} }

func (x hostTLS) Install(ctx context.Context, _ string, files []pki.File) error {
	return x.act(ctx, "install-certificates", func() error {
		for _, f := range files {
			old, exists := x.h.TLSFiles[f.Path]
			switch {
			case bytes.Equal(old.Data, f.Data):
			case exists && f.Secret:
				return fmt.Errorf("write %s: %w", f.Path, pki.ErrOtherKey)
			case x.h.Free == 0:
				return fmt.Errorf("write %s: %w", f.Path, syscall.ENOSPC)
			default:
				x.h.PutTLSFile(f.Path, f.Data)
			}
		}
		return nil
	})
}

func (x hostTLS) Certificates(ctx context.Context, file string) (text []byte, err error) {
	err = x.read(ctx, "read "+file, func() error {
		text = x.h.TLSFiles[file].Data
		return x.exists(file)
	})
	return text, err
}

func (x hostTLS) Writable(ctx context.Context, file string) error {
	return x.read(ctx, "writable "+file, func() error { return x.exists(file) })
}

func (x hostTLS) Replace(ctx context.Context, file string, certs []byte) error {
	return x.act(ctx, "replace "+file, func() error {
		if x.h.Free == 0 {
			return fmt.Errorf("write %s: %w", file, syscall.ENOSPC)
		}
		err := x.exists(file)
		if err == nil {
			x.h.PutTLSFile(file, certs)
		}
		return err
	})
}

func (x hostTLS) ReplacePair(ctx context.Context, p pki.Pair) error {
	return x.act(ctx, "replace "+p.CertFile, func() error {
		h, kept := x.h, p.KeyFile+".old-"+p.Label
		if h.Free == 0 {
			return fmt.Errorf("write %s: %w", p.CertFile, syscall.ENOSPC)
		}
		if x.exists(kept) != nil {
			h.PutTLSFile(kept, h.TLSFiles[p.KeyFile].Data)
		}
		if p.Key == nil {
			p.Key = h.TLSFiles[kept].Data
		}
		if _, err := tls.X509KeyPair(p.Certs, p.Key); err != nil {
			h.w.Failf(WrongResult, "%s of %s: %v", p.CertFile, h.Name, err)
		}
		h.PutTLSFile(p.KeyFile, p.Key)
		h.PutTLSFile(p.CertFile, p.Certs)
		return nil
	})
}

func (x hostTLS) exists(file string) error {
	if _, ok := x.h.TLSFiles[file]; !ok {
		return fmt.Errorf("%s: %w", file, fs.ErrNotExist)
	}
	return nil
}
