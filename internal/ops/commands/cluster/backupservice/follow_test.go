package backupservice

import (
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/known"
	"theseus/internal/ops/inventory"
)

func TestServiceGetsAndKeepsTheLoginOfTheFlags(t *testing.T) {
	dir := t.TempDir()
	own := filepath.Join(dir, "own")
	must(t, os.WriteFile(own, []byte("secret"), 0o600))
	const removed = "auth: {user: root, passwordFile: secrets-c/upgrade-password}"
	for name, c := range map[string]struct {
		auth       string
		flags      connect.Login
		remembered bool // the inventory once had that password
		kept       bool
	}{
		"--password-file":       {auth: removed, flags: connect.Login{User: "root", PasswordFile: own}, kept: true},
		"a typed password":      {auth: removed, flags: connect.Login{User: "root", Password: "secret"}, kept: true},
		"during the upgrade":    {auth: removed, flags: connect.Login{User: "root", PasswordFile: own}, remembered: true, kept: true},
		"no login in the file":  {flags: connect.Login{User: "root", Password: "secret"}, kept: true},
		"taken out of the file": {flags: connect.Login{User: "root", PasswordFile: own}, remembered: true},
	} {
		file := filepath.Join(dir, "upgrade.yaml")
		text := "cluster: c\nmembers: [{name: m1, endpoint: 'http://a:1'}]\nbackup: {archive: 'dir:/b'}\nbackupService: {ssh: root@b}\n"
		must(t, os.WriteFile(file, []byte(text+c.auth), 0o600))
		inv, err := inventory.Load(file)
		must(t, err)
		flagged := *inv
		flagged.SetLogin(c.flags)
		_, s, err := new(job).service(&frame.Env{Inventory: &flagged, File: file}, inv.BackupService, inv.Backup.Archive)
		must(t, err)
		installed := withFiles(inv.BackupService.Login(), s.Files)
		hasLogin := func(s Installed) bool {
			return s.inventory.Auth.User == "root" && string(s.file(s.inventory.Auth.PasswordFile)) == "secret"
		}
		var history []known.Version
		if c.remembered {
			history = installed.versions()
		}
		updated := described(inv).keeping(installed, history)
		conflict := compare(installed, updated, history).conflict(file)
		if !hasLogin(installed) || hasLogin(updated) != c.kept || updated.Err != nil || conflict != nil {
			t.Errorf("%s: installed %+v, and updated to %+v; %v, %v", name, installed.inventory.Auth, updated.inventory.Auth, updated.Err, conflict)
		}
	}
}
