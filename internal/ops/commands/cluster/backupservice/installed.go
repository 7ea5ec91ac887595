package backupservice

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/base/textfile"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/backup/records"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/known"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
)

// Installed is a service as its host has it.
type Installed struct {
	Login hostshell.Login
	Err   error // why the host could not be read

	files     []File
	inventory inventory.Inventory
	source    source
	removed   []part // see [described]
}

// Read examines a host for the backup service of a cluster.
func Read(ctx context.Context, inv *inventory.Inventory, login hostshell.Login) Installed {
	if err := inventory.PrepareHost(ctx, inv, login); err != nil {
		return Installed{Login: login, Err: err}
	}
	h := Open(inv, login)
	defer func() { _ = h.Close() }() // only a connection
	var files []File
	err := remote.Bounded(ctx, probe.HostTimeout, func(ctx context.Context) (err error) {
		files, err = h.Read(ctx)
		return err
	})
	if err != nil {
		return Installed{Login: login, Err: err}
	}
	s := withFiles(login, files)
	if s.Exists() && !s.BacksUp(inv) {
		s.source = sourceOf(ctx, inv, h)
	}
	return s
}

func withFiles(login hostshell.Login, files []File) Installed {
	s := Installed{Login: login, files: files}
	if !s.Exists() {
		return s
	}
	if err := textfile.YAML(s.file(InventoryFile), &s.inventory); err != nil {
		s.Err = fmt.Errorf("read the service's %s: %w", InventoryFile, err)
	}
	return s
}

// Exists reports whether the host is known to have the service.
func (s Installed) Exists() bool { return s.Err == nil && len(s.file(InventoryFile)) > 0 }

// Replaces reports whether old is another installation than the listed service s, and not its host by another name.
func (s Installed) Replaces(old Installed) bool {
	stamp := s.unitValue(stampSetting)
	return s.Exists() && old.Exists() && stamp != "" && stamp != old.unitValue(stampSetting)
}

const stampSetting = "Environment=" + records.StampVariable

func (s Installed) file(name string) []byte {
	return lists.First(s.files, func(f File) bool { return f.Name == name }).Data
}

// unitValue returns the value of a word NAME=VALUE in the unit, or "".
func (s Installed) unitValue(name string) string {
	for word := range strings.FieldsSeq(string(s.file(unitFile))) {
		if value, ok := strings.CutPrefix(word, name+"="); ok {
			return value
		}
	}
	return ""
}

// Candidates returns the hosts that may have a service which the inventory does not name: its former hosts and,
// if the inventory has none, those of the members.
func Candidates(inv *inventory.Inventory, record known.Record) []hostshell.Login {
	logins := record.FormerServices(inv)
	if inv.BackupService != nil {
		return logins
	}
	for _, m := range inv.Members {
		login := inventory.LoginOf(m)
		same := func(other hostshell.Login) bool { return known.SameHost(login, other) }
		// A trial cluster on this machine may share its name with one whose service runs here.
		onHost := login.SSH != "" || executor.Kind(m.Host.Kind) == executor.KindSystemd
		if onHost && !slices.ContainsFunc(logins, same) {
			logins = append(logins, login)
		}
	}
	return logins
}

// Unlisted returns the services with this cluster's name on [Candidates] that can be reached.
func Unlisted(ctx context.Context, inv *inventory.Inventory) []Installed {
	record, _ := known.Load(inv) // a run reports a damaged record when it begins
	read := func(login hostshell.Login) Installed { return Read(ctx, inv, login) }
	all := wait.Collect(Candidates(inv, record), read)
	return lists.Filter(all, Installed.Exists)
}

// BacksUp reports whether s reads from a current member. A former member's address may be another cluster's by now.
func (s Installed) BacksUp(inv *inventory.Inventory) bool {
	return s.Exists() && memberurl.Overlap(inv.Endpoints(), s.inventory.Endpoints())
}
