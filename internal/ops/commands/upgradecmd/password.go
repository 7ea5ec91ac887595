package upgradecmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/vfs"
)

// A password from the command line or a prompt, and a client key from a host, are saved so that a run can be resumed,
// finished or rolled back. They are removed once no run is waiting for any of these.

// requireLogin gets the login that the cluster wants. It refuses no run that may have a member to start again, and
// leaves a running cluster to the findings of a new plan.
func (v *verb) requireLogin(cmd *cobra.Command, s *source) error {
	if inventory.WorldFor(v.inv) != nil {
		return nil
	}
	hosts, _ := v.inv.Hosts() // the command reports a host that it needs
	defer inventory.CloseHosts(hosts)
	ctx, stop := untilStopped()
	defer stop()
	live, err := s.conn.RequireLogin(ctx, survey.Opened(v.inv, hosts))
	if unmet, refused := errors.AsType[*verdict.Unmet](err); refused {
		run, _ := rollout.Load(v.inv.FS(), v.inv.State) // the run reports the error
		going := len(run.Records) > 0 && run.Progress.Ended == ""
		plans := !going && cmd.Name() != "rollback" && cmd.Name() != "finish"
		if (going && run.Halfway()) || (live && plans) {
			return nil
		}
		err = runcli.Refusal(command.CodeBlocked, unmet.Why+"; nothing was changed", unmet.Next)
	}
	if err != nil && s.wrote {
		v.settlePassword()
	}
	return err
}

// written returns the inventory as its file has it. It is empty for a dry run, which leaves the files alone.
func (v *verb) written() *inventory.Inventory {
	if written, err := inventory.LoadBeside(v.inv, v.file); err == nil && !v.dryRun {
		return written
	}
	return new(inventory.Inventory)
}

// savePassword writes a removed password again, if the operator has just given it.
func (v *verb) savePassword() {
	auth := v.written().Auth
	login := v.inv.Connection().Login
	if !inventory.PasswordRemoved(auth.PasswordFile) || login.User != auth.User || login.Password == "" {
		return
	}
	if os.MkdirAll(filepath.Dir(auth.PasswordFile), 0o700) == nil {
		_ = vfs.WriteFileAtomic(vfs.OS, auth.PasswordFile, []byte(login.Password), 0o600) // else the next command asks
	}
}

// settlePassword ends a command that may have changed the cluster.
func (v *verb) settlePassword() {
	written := v.written()
	password, key := written.Auth.PasswordFile, written.TLS.Key
	if !inventory.IsUpgradePassword(password) && !inventory.IsUpgradeKey(key) {
		return
	}
	run, err := rollout.Load(v.inv.FS(), v.inv.State)
	if err != nil || (len(run.Records) > 0 && run.Progress.Ended == "") { // after an error, the run may be unfinished
		v.savePassword()
		return
	}
	if inventory.IsUpgradePassword(password) {
		v.removeSecret(password, "saved password of "+written.Auth.User, "ask for it, or take --password-file")
	}
	if inventory.IsUpgradeKey(key) {
		v.removeSecret(key, "copy of the client key", "read it from a host again, or take --cert and --key")
	}
}

func (v *verb) removeSecret(file, what, later string) {
	switch err := os.Remove(file); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		fmt.Fprintf(v.Stderr, "the %s remains: %v; remove that file\n", what, err)
	default:
		_ = os.Remove(filepath.Dir(file)) // it may have other files
		fmt.Fprintf(v.Stderr, "removed the %s; later commands %s\n", what, later)
	}
}
