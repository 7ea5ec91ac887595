package backupservice

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/storage/vfs"
)

// The names of the service's files.
const (
	InventoryFile  = "cluster.yaml"
	CAFile         = "ca.crt"
	ClientFile     = "client.pem" // the certificate with its key, so that one rename replaces both
	passwordFile   = "password"
	v2PasswordFile = "v2-password"
	identityFile   = "identity"
	envFile        = "env"
	unitFile       = "unit" // stands for the unit in the result of Host.Read
)

// File is a file in the service's directory.
type File struct {
	Name string
	Data []byte
}

// filesFor returns the view of a cluster for a service on host.
func filesFor(inv *inventory.Inventory, host hostshell.Login) (files []File, err error) {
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
	own.Members = lists.Map(inv.Members, func(m inventory.Member) inventory.Member { return entryFor(m, host) })
	own.TLS.CACert = copyOf(CAFile, readCertificates, inv.TLS.CACert)
	own.TLS.Cert = copyOf(ClientFile, pki.ReadFile, inv.TLS.Cert, inv.TLS.Key)
	own.TLS.Key = own.TLS.Cert
	own.Auth.PasswordFile = copyOf(passwordFile, vfs.ReadFile, inv.Auth.PasswordFile)
	if typed := inv.Connection().Login.Password; typed != "" {
		own.Auth.PasswordFile = passwordFile
		files = append(files, File{passwordFile, []byte(typed)})
	}
	own.V2.Auth.PasswordFile = copyOf(v2PasswordFile, vfs.ReadFile, inv.V2.Auth.PasswordFile)
	own.Encryption.Identity = copyOf(identityFile, vfs.ReadFile, inv.Encryption.Identity)
	if err != nil {
		return nil, err
	}
	return withInventory(files, own)
}

// withInventory adds the service's inventory to its files. It comes last, because it names the others.
func withInventory(files []File, own inventory.Inventory) ([]File, error) {
	text, err := json.MarshalIndent(own, "", "  ")
	return append(files, File{InventoryFile, append(text, '\n')}), err
}

// readCertificates leaves out a CA's key that is in the same file.
func readCertificates(disk vfs.FS, file string) ([]byte, error) {
	text, err := pki.ReadFile(disk, file)
	return pki.EncodeCertificates(pki.ParseCertificates(text)...), err
}

// written reads the inventory as it is in its file: with the run's edits, and without the login of the command line.
func written(inv *inventory.Inventory, file string) (*inventory.Inventory, error) {
	return inventory.LoadBeside(inv, file)
}
