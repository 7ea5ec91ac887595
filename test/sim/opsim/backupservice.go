package opsim

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"syscall"

	"theseus/internal/base/lists"
	"theseus/internal/ops/commands/cluster/backupservice"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
)

// backupService is `backup run` on a host. It knows only what is in its files, and learns nothing from the member
// list, so the commands must keep those files current.
type backupService struct {
	host      *Host // nil unless it is installed
	files     []backupservice.File
	endpoints []string
	cas       []*x509.Certificate
	cert      *x509.Certificate
}

// runBackupService brings the archive up to date, if the service can connect to a member that has a leader.
func (w *World) runBackupService() {
	if leader := w.backupSource(); leader != nil {
		w.Archive = new(*leader.Data)
	}
}

// backupSource returns the leader of a member that the service can connect to, or nil.
func (w *World) backupSource() *Server {
	b := w.service
	if b.host == nil || b.host.Down {
		return nil
	}
	for _, endpoint := range b.endpoints {
		h := w.hostAt(endpoint)
		s := h.Server
		if s == nil || s.Data == nil { // a blocked client port keeps out only the operator
			continue
		}
		if s.follows(s.Leader) && s.Trusts("trusted-ca-file", b.cert) && vouchedFor(s.Presents("cert-file"), b.cas) {
			return s.Leader
		}
	}
	return nil
}

// serviceHost is the [backupservice.Host] of a host.
type serviceHost struct{ *Executor }

// BackupHost implements [backupservice.World].
func (p *Process) BackupHost(login hostshell.Login) backupservice.Host {
	_, address := hostshell.SplitLogin(login.SSH)
	return serviceHost{&Executor{p: p, h: p.w.hostAt(address)}}
}

func (x serviceHost) Check(ctx context.Context, _ backupservice.Service) error {
	return x.read(ctx, "check-backup", func() error { return nil })
}

func (x serviceHost) Install(ctx context.Context, s backupservice.Service) error {
	return x.act(ctx, "install-backup", func() error { return x.configure(s.Files) })
}

func (x serviceHost) Read(ctx context.Context) (files []backupservice.File, err error) {
	err = x.read(ctx, "read-backup", func() error {
		if x.h.w.service.host == x.h {
			files = x.h.w.service.files
		}
		return nil
	})
	return files, err
}

func (x serviceHost) Members(ctx context.Context) (ids []uint64, err error) {
	err = x.read(ctx, "backup-members", func() error {
		if leader := x.h.w.backupSource(); leader != nil {
			ids = lists.Map(leader.State().Members, func(m Member) uint64 { return m.ID })
		}
		return nil
	})
	return ids, err
}

func (x serviceHost) Update(ctx context.Context, files []backupservice.File) error {
	return x.act(ctx, "update-backup", func() error {
		if x.h.w.service.host != x.h {
			return errors.New("the service is not installed")
		}
		return x.configure(files)
	})
}

func (x serviceHost) configure(files []backupservice.File) error {
	if x.h.Free == 0 {
		return syscall.ENOSPC
	}
	b := backupService{host: x.h, files: files}
	for _, f := range files {
		switch f.Name {
		case backupservice.CAFile:
			b.cas = pki.ParseCertificates(f.Data)
		case backupservice.ClientFile:
			pair, err := tls.X509KeyPair(f.Data, f.Data)
			if err != nil {
				x.h.w.Failf(WrongResult, "the backup service cannot load its certificate: %v", err)
			}
			b.cert = pair.Leaf
		case backupservice.InventoryFile:
			inv, err := inventory.Parse(x.p, inventoryFile, f.Data)
			if err != nil {
				return err
			}
			b.endpoints = inv.Endpoints()
		}
	}
	x.h.w.service = b
	return nil
}

func (x serviceHost) Status(ctx context.Context) (log string, steady bool, err error) {
	err = x.read(ctx, "backup-status", func() error {
		x.h.w.runBackupService()
		steady = x.h.w.service.host == x.h
		return nil
	})
	return "", steady, err
}

func (x serviceHost) Remove(ctx context.Context) error {
	return x.act(ctx, "remove-backup", func() error {
		if x.h.w.service.host == x.h {
			x.h.w.service = backupService{}
		}
		return nil
	})
}
