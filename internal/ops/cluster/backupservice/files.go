package backupservice

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/pki"
	"theseus/internal/ops/remote"
	"theseus/internal/vfs"
)

// The names of the service's files.
const (
	InventoryFile = "cluster.yaml"
	CAFile        = "ca.crt"
	ClientFile    = "client.pem" // the certificate with its key, so that one rename replaces both
	envFile       = "env"
)

// File is a file in the service's directory.
type File struct {
	Name string
	Data []byte
}

// filesFor returns the service's view of a cluster. The inventory comes last, because it names the others.
func filesFor(inv *inventory.Inventory) (files []File, err error) {
	copyOf := func(name string, read func(vfs.FS, string) ([]byte, error), sources ...string) string {
		if sources[0] == "" {
			return ""
		}
		var parts [][]byte
		for _, source := range slices.Compact(sources) {
			data, readErr := read(inv.FS(), source)
			parts, err = append(parts, data), cmp.Or(err, readErr)
		}
		files = append(files, File{name, bytes.Join(parts, []byte("\n"))})
		return name
	}
	own := inventory.Inventory{
		Cluster: inv.Cluster, TLS: inv.TLS, Auth: inv.Auth, V2: inv.V2, Backup: inv.Backup, Encryption: inv.Encryption,
	}
	own.Members = lists.Map(inv.Members, func(m inventory.Member) inventory.Member {
		return inventory.Member{Name: m.Name, Endpoint: m.Endpoint, Standby: m.Standby}
	})
	own.TLS.CACert = copyOf(CAFile, readCertificates, inv.TLS.CACert)
	own.TLS.Cert = copyOf(ClientFile, pki.ReadFile, inv.TLS.Cert, inv.TLS.Key)
	own.TLS.Key = own.TLS.Cert
	own.Auth.PasswordFile = copyOf("password", vfs.ReadFile, inv.Auth.PasswordFile)
	own.V2.Auth.PasswordFile = copyOf("v2-password", vfs.ReadFile, inv.V2.Auth.PasswordFile)
	own.Encryption.Identity = copyOf("identity", vfs.ReadFile, inv.Encryption.Identity)
	if err != nil {
		return nil, err
	}
	text, err := json.MarshalIndent(own, "", "  ")
	return append(files, File{InventoryFile, append(text, '\n')}), err
}

// readCertificates leaves out a CA's key that is in the same file.
func readCertificates(disk vfs.FS, file string) ([]byte, error) {
	text, err := pki.ReadFile(disk, file)
	return pki.EncodeCertificates(pki.ParseCertificates(text)...), err
}

// written reads the inventory as it is in its file: with the run's edits, and without the login of the command line.
func written(env *frame.Env) (*inventory.Inventory, error) {
	return inventory.LoadIn(inventory.WorldFor(env.Inventory), env.File)
}

// Update gives the inventory's backup service, if it has one, the current members, certificates and login. It
// returns advice if that fails. The cluster has been changed as planned, so that is no failure of the run.
func Update(ctx context.Context, run *frame.Run) (advice []string) {
	if run.Inventory.BackupService == nil || run.Plan.Command == Backup.Name {
		return nil
	}
	run.Waiting("updating the backup service")
	err := remote.Bounded(context.WithoutCancel(ctx), health.HostTimeout, func(ctx context.Context) error {
		inv, err := written(run.Env)
		if err != nil || inv.BackupService == nil {
			return err
		}
		files, err := filesFor(inv)
		if err != nil {
			return err
		}
		h := Open(inv, inv.BackupService.Login())
		defer func() { _ = h.Close() }() // only a connection
		return h.Update(ctx, files)
	})
	if err == nil {
		return nil
	}
	run.Note("warning: the backup service was not updated, and may not be archiving: %s", remote.OneLine(err))
	return []string{"repair the backup service with " + run.Command("backup").String() +
		"; if its host is lost, add --host ADDRESS"}
}
