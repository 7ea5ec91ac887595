package backupservice

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/known"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/observe/probe"
)

// described returns the service that inv describes, without the secrets that the end of an upgrade has removed.
func described(inv *inventory.Inventory) Installed {
	left := *inv
	var removed []part
	if inventory.PasswordRemoved(inv.Auth.PasswordFile) {
		left.Auth, removed = inventory.Auth{}, append(removed, partPassword)
	}
	if inventory.KeyRemoved(inv.TLS.Key) {
		left.TLS.Cert, left.TLS.Key, removed = "", "", append(removed, partCertificate)
	}
	files, err := filesFor(&left, inv.BackupService.Login())
	if err != nil {
		return Installed{Err: err}
	}
	s := withFiles(inv.BackupService.Login(), files)
	s.removed = removed
	return s
}

// keeping returns s with those credentials of the installed service that the inventory lacks, unless it had them and
// the operator has taken them out. `cluster backup` may have got them from its flags.
func (s Installed) keeping(installed Installed, history []known.Version) Installed {
	if !s.Exists() || !installed.Exists() {
		return s
	}
	own, theirs := s.inventory, installed.inventory
	files := lists.Filter(s.files, func(f File) bool { return f.Name != InventoryFile })
	keeps := func(p part, ours, name string) bool {
		dropped := slices.Contains(history, installed.version(p)) && !slices.Contains(s.removed, p)
		if ours != "" || name == "" || dropped {
			return false
		}
		files = append(files, File{name, installed.file(name)})
		return true
	}
	if keeps(partPassword, own.Auth.PasswordFile, theirs.Auth.PasswordFile) {
		own.Auth = theirs.Auth
	}
	if keeps(partCertificate, own.TLS.Cert, theirs.TLS.Cert) {
		own.TLS.Cert, own.TLS.Key = theirs.TLS.Cert, theirs.TLS.Key
	}
	if keeps(partCA, own.TLS.CACert, theirs.TLS.CACert) {
		own.TLS.CACert = theirs.TLS.CACert
	}
	files, err := withInventory(files, own)
	if err != nil {
		return Installed{Err: err}
	}
	return withFiles(s.Login, files)
}

// compareWith compares s with the service of an inventory as its file has it.
func (s Installed) compareWith(ctx context.Context, inv *inventory.Inventory, file string) (difference, error) {
	inv, err := written(inv, file)
	if err != nil {
		return difference{}, err
	}
	if inv.BackupService == nil {
		return difference{}, errors.New("the inventory no longer lists the service")
	}
	record, _ := known.Load(inv) // without it, every difference is a conflict
	wanted := described(inv).keeping(s, record.Versions)
	return compare(s, wanted, record.Versions).tryPassword(ctx, inv, wanted), cmp.Or(s.Err, wanted.Err)
}

// tryPassword counts the inventory's password as the newer one if the cluster accepts it.
func (d difference) tryPassword(ctx context.Context, inv *inventory.Inventory, wanted Installed) difference {
	password := strings.TrimRight(string(wanted.file(passwordFile)), "\r\n")
	if !d.installed.Exists() || !slices.Contains(d.newer, partPassword) || password == "" {
		return d
	}
	client, err := inv.ClientAs("", "", inv.Endpoints())
	if err != nil {
		return d
	}
	defer func() { _ = client.Close() }() // only a connection
	ctx, cancel := context.WithTimeout(ctx, probe.LookTimeout)
	defer cancel()
	if _, err := client.Authenticate(ctx, inv.Auth.User, password); err == nil {
		d.newer = lists.Filter(d.newer, func(p part) bool { return p != partPassword })
	}
	return d
}

// Conflict returns why commands with this inventory leave its service s as it is, or nil if none is known.
func (s Installed) Conflict(ctx context.Context, inv *inventory.Inventory, file string) *Conflict {
	d, err := s.compareWith(ctx, inv, file)
	if err != nil {
		return nil
	}
	return d.conflict(file)
}

// Announce says in a plan what [Update] will do. A conflict is no refusal, because the command may be urgent.
func Announce(ctx context.Context, env *frame.Env, p *frame.Plan) {
	listed := env.Inventory.BackupService
	if listed == nil || p.Command == Backup.Name || p.Accepts.BackupLeftOut {
		return
	}
	d, err := Read(ctx, env.Inventory, listed.Login()).compareWith(ctx, env.Inventory, env.File)
	line := fmt.Sprintf("The backup service on %s gets any members, certificates or login that this changes",
		Where(listed.Login()))
	switch conflict := d.conflict(env.File); {
	case err != nil:
		p.Warnings = append(p.Warnings, "the backup service could not be examined: "+remote.OneLine(err))
	case conflict != nil:
		p.Accepts.BackupLeftOut = true
		p.Warnings = append(p.Warnings,
			fmt.Sprintf("%s. This command does not update the service: %s", conflict.Why, conflict.Next))
		return
	case len(d.parts) > 0:
		line += ", and the inventory's new " + names(d.parts)
	}
	if !slices.ContainsFunc(p.Steps, func(s frame.Step) bool { return s.Kind == KindEnd }) {
		p.Summary = append(p.Summary, line+".")
	}
}

// KindEnd is the step with which another command removes the service.
const KindEnd frame.Kind = "end-backup"

// Remember adds the inventory's versions to the record, so that [Update] may replace them.
func Remember(env *frame.Env, r *known.Record) {
	inv, err := written(env.Inventory, env.File)
	if err != nil || inv.BackupService == nil {
		return // Update reports the error
	}
	if wanted := described(inv); wanted.Exists() {
		wanted.remember(r)
	}
}

func (s Installed) remember(r *known.Record) {
	for _, v := range s.versions() {
		if !slices.Contains(r.Versions, v) {
			r.AddVersion(v)
		}
	}
	if len(r.Delivered) == 0 {
		s.markDelivered(r)
	}
}

// Update gives the inventory's backup service, if it has one, the current members, certificates and login. It
// returns advice if that fails. The run is then incomplete if any of those has changed since the last update, unless
// its plan said that the service is left out.
func Update(ctx context.Context, run *frame.Run) (after []advice.Next) {
	if run.Inventory.BackupService == nil && run.Plan.Command != Backup.Name {
		return nil
	}
	run.Waiting("updating the backup service")
	err := update(context.WithoutCancel(ctx), run)
	if err == nil {
		return nil
	}
	why := "the backup service was not updated, and may not be archiving: " + remote.OneLine(err)
	next := advice.Stepsf("repair the backup service with %s; if its host is lost, add --host ADDRESS", run.Command("backup"))
	if conflict, ok := errors.AsType[*Conflict](err); ok {
		why, next = "the backup service was not updated: "+conflict.Why, conflict.Next
	}
	if !run.Plan.Accepts.BackupLeftOut && hasNews(run) {
		run.AddGap(outcome.Missing(why, next))
		return nil
	}
	run.Note("warning: %s", why)
	return []advice.Next{next}
}

// hasNews reports whether the inventory has members, certificates or a login that the service has not received.
func hasNews(run *frame.Run) bool {
	inv, err := written(run.Inventory, run.File)
	if err != nil || inv.BackupService == nil {
		return err != nil
	}
	record, _ := known.Load(inv) // without it, everything is new
	return !slices.Equal(record.Delivered, described(inv).versions())
}

func update(ctx context.Context, run *frame.Run) error {
	inv, err := written(run.Inventory, run.File)
	if err != nil || inv.BackupService == nil {
		return err
	}
	wanted := described(inv)
	if wanted.Err != nil {
		return wanted.Err
	}
	record, _ := known.Load(inv) // without it, every difference is a conflict
	if !run.Plan.Accepts.BackupLeftOut {
		wanted.makeLatest(&record)
		_ = known.Change(inv, wanted.makeLatest) // otherwise the next run records them
	}
	if run.Plan.Command != Backup.Name { // which has installed these files
		if err := deliver(ctx, run, inv, wanted, record.Versions); err != nil {
			return err
		}
	}
	_ = known.Change(inv, wanted.markDelivered) // otherwise the next update records it
	return nil
}

// deliver writes the wanted files to the service, unless they conflict with those that it has.
func deliver(ctx context.Context, run *frame.Run, inv *inventory.Inventory, wanted Installed, history []known.Version) error {
	installed := Read(ctx, inv, wanted.Login)
	if installed.Err != nil {
		return installed.Err
	}
	if installed.foreign() { // so that it stays a conflict while the other cluster is down
		forget := func(r *known.Record) { r.DropVersion(installed.version(partMembers)) }
		_ = known.Change(inv, forget) // the next run tries again
	}
	if wanted = wanted.keeping(installed, history); wanted.Err != nil {
		return wanted.Err
	}
	d := compare(installed, wanted, history).tryPassword(ctx, inv, wanted)
	if conflict := d.conflict(run.File); conflict != nil {
		return conflict
	}
	if run.Plan.Accepts.BackupLeftOut {
		return outdated(run.File, "it differed from the service before this run", run.Command("backup"))
	}
	put := func(ctx context.Context, h Host) error { return h.Update(ctx, wanted.files) }
	return onHost(ctx, run.Env, inv.BackupService, probe.HostTimeout, put)
}

func (s Installed) makeLatest(r *known.Record) {
	for _, v := range s.versions() {
		r.AddVersion(v)
	}
}

func (s Installed) markDelivered(r *known.Record) { r.Delivered = s.versions() }

func (s Installed) versions() []known.Version { return lists.Map(parts, s.version) }

// Stranded returns the conflict of a service that commands do not update, and that does not trust ca, which may
// be nil. Dropping the other CAs would lock it out.
func Stranded(ctx context.Context, env *frame.Env, ca *x509.Certificate) *Conflict {
	inv := env.Inventory
	lacksCA := func(s Installed) bool {
		return s.Exists() && !s.foreign() && !slices.ContainsFunc(pki.ParseCertificates(s.file(CAFile)), ca.Equal)
	}
	if inv.BackupService != nil {
		if s := Read(ctx, inv, inv.BackupService.Login()); lacksCA(s) {
			return s.Conflict(ctx, inv, env.File)
		}
		return nil
	}
	stranded := func(s Installed) bool { return s.BacksUp(inv) && lacksCA(s) }
	if s, found := lists.Find(Unlisted(ctx, inv), stranded); found {
		return s.NotListed(env.File)
	}
	return nil
}
