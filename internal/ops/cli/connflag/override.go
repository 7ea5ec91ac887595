package connflag

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"theseus/internal/base/platform"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/discover"
)

// Override replaces the settings of an inventory by those of the connection flags, and gets the secrets that the end
// of an upgrade has removed. Every inventory that a command connects with passes through it. It asks for nothing twice.
func (f *Flags) Override(inv *inventory.Inventory) error {
	_, err := f.override(inv)
	return err
}

// override returns the command's login, which is not the inventory's if the command is anonymous.
func (f *Flags) override(inv *inventory.Inventory) (connect.Login, error) {
	if key := f.Value(SSHKey); key != "" && f.ownsSSHKey {
		key, err := filepath.Abs(key)
		if err != nil {
			return connect.Login{}, err
		}
		for i := range inv.Members {
			if h := &inv.Members[i].Host; h.SSH != "" {
				h.SSHKey = key
			}
		}
	}
	o := inv.Connection()
	if err := f.applyCredentials(&o, noVariables); err != nil {
		return o.Login, err
	}
	inv.SetTLS(o.TLS)
	if o.Login.User != "" || !f.Anonymous {
		inv.SetLogin(o.Login)
	}
	f.replaceRemovedKey(inv)
	return o.Login, nil
}

// overrideCluster is [Flags.Override] for a cluster, which keeps its choice of endpoints.
func (f *Flags) overrideCluster(c *Cluster) error {
	login, err := f.override(c.Inventory)
	c.reconnect(login)
	return err
}

func (c *Cluster) reconnect(login connect.Login) {
	o := c.Inventory.Connection()
	o.Endpoints, o.Standbys, o.Login = c.Endpoints, c.Standbys, login
	c.Options = o
}

// ReplaceRemovedKey is that part of [Flags.Override], for a command that defines its flags itself.
func (c *Cluster) ReplaceRemovedKey(cmd *cobra.Command) {
	(&Flags{cmd: cmd}).replaceRemovedKey(c.Inventory)
	c.reconnect(c.Login)
}

// replaceRemovedKey takes a client key that an upgrade has removed from a host again, for this command only. If that
// fails, the command goes on without a certificate.
func (f *Flags) replaceRemovedKey(inv *inventory.Inventory) {
	if !inventory.KeyRemoved(inv.TLS.Key) {
		return
	}
	if f.borrowed == nil {
		f.borrowed = new(inventory.TLS)
		if err := f.borrowKey(inv); err != nil {
			f.cmd.PrintErrf("note: the client key is kept only during an upgrade, and could not be read again (%s): %s\n",
				remote.OneLine(err), certificateFlags)
		}
	}
	inv.TLS.Cert, inv.TLS.Key = f.borrowed.Cert, f.borrowed.Key
}

func (f *Flags) borrowKey(inv *inventory.Inventory) error {
	dir, err := os.MkdirTemp("", "theseus-ssh-")
	if err != nil {
		return err
	}
	command.Defer(f.cmd, func() { _ = os.RemoveAll(dir) }) // only this user can read what is left
	return command.UntilSignal(func(ctx context.Context, _ []string) error {
		files, err := discover.CopyClientKey(ctx, inv, dir)
		if err != nil {
			return err
		}
		*f.borrowed = files
		if filepath.Dir(filepath.Dir(files.Key)) == dir {
			command.Defer(f.cmd, unlink(&f.borrowed.Key))
		}
		return nil
	})(f.cmd, nil)
}

// unlink keeps a borrowed key only as an open file, so that even a command that is killed leaves no copy.
func unlink(key *string) (release func()) {
	if !platform.Linux {
		return func() {}
	}
	file, err := os.Open(*key)
	if err != nil {
		return func() {} // the client reports it
	}
	_ = os.Remove(*key) // the end of the command tries again
	*key = fmt.Sprintf("/proc/self/fd/%d", file.Fd())
	return func() { _ = file.Close() } // it was only read
}
