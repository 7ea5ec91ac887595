package backupservice

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/advice"
	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/safety"
	"theseus/internal/ops/survey"
)

// This file protects the service of a cluster from a copy of that cluster, as in a restore drill. The copy has the
// same name, cluster ID, CAs and state directory, and may be cut off from the original. So the service's own host
// is asked which members it reaches.

// reachedFrom returns the member IDs of the cluster that the service on h reads from, or none if that does not serve.
func reachedFrom(ctx context.Context, h Host) (ids []uint64, err error) {
	err = remote.Bounded(ctx, health.HostTimeout, func(ctx context.Context) (err error) {
		ids, err = h.Members(ctx)
		return err
	})
	return ids, err
}

// readsAnother reports whether the service on h reads from a cluster that has none of the members of inv. The
// endpoints alone do not show that, because turning TLS on changes them all.
func readsAnother(ctx context.Context, inv *inventory.Inventory, h Host) (bool, error) {
	theirs, err := reachedFrom(ctx, h)
	if len(theirs) == 0 {
		return false, err
	}
	ours, err := survey.Look(ctx, inv)
	shared := slices.ContainsFunc(ours.Views, func(v facts.Member) bool { return slices.Contains(theirs, v.ID) })
	return !shared, err
}

func (s Installed) whyForeign() string {
	return fmt.Sprintf("the backup service on %s backs up another running cluster, at %s",
		Where(s.Login), strings.Join(s.inventory.Endpoints(), ","))
}

// foreignConflict is the conflict with a listed service that reads from another cluster.
func (s Installed) foreignConflict(file string) *Conflict {
	install := safety.CommandLine(file, "backup")
	return &Conflict{Why: s.whyForeign(), Next: advice.Cases(
		advice.Whenf("if this cluster is a copy, %s only takes the service out of this inventory",
			safety.CommandLine(file, "backup", "--remove")),
		ifSuccessor(advice.Run(install)),
		advice.Whenf("if the members have moved there, %s", safety.FetchInventory))}
}

func ifSuccessor(then advice.Next) advice.Next {
	return advice.Whenf("if this cluster replaces that one, %s", advice.Steps(advice.Action("stop the old members"), then))
}

// WarnOfOriginal adds a warning to a plan that gives up all members as lost, if the service still reads from them.
func WarnOfOriginal(ctx context.Context, env *frame.Env, p *frame.Plan) {
	listed := env.Inventory.BackupService
	if listed == nil {
		return
	}
	h := Open(env.Inventory, listed.Login())
	defer func() { _ = h.Close() }() // only a connection

	if ids, _ := reachedFrom(ctx, h); len(ids) > 0 { // Announce reports a host that cannot be read
		p.Accepts.BackupLeftOut = true
		p.Warnings = append(p.Warnings, "the old cluster STILL SERVES: the backup service on "+Where(listed.Login())+
			" reaches it. This makes a second cluster, as for a drill, and the service stays with the old one")
	}
}

// CheckArchive refuses to write to an archive in which a service backs up another cluster under the same name. A
// backup of a restored copy would supersede the original there. ifCopy is the way around it.
func CheckArchive(ctx context.Context, inv *inventory.Inventory, archive string, ifCopy advice.Next) error {
	var services []Installed
	if inv.BackupService != nil {
		services = []Installed{Read(ctx, inv, inv.BackupService.Login())}
	} else {
		services = Unlisted(ctx, inv)
	}
	s, found := lists.Find(services, func(s Installed) bool { return s.foreign && s.inventory.Backup.Archive == archive })
	if !found {
		return nil
	}
	return s.refuseCopy("a backup of this one would supersede it in "+archive, ifCopy)
}

func (s Installed) refuseCopy(harm string, ifCopy advice.Next) error {
	next := advice.Cases(advice.Whenf("if this cluster is a copy, %s", ifCopy), ifSuccessor(advice.Retry))
	return runner.Refuse(next, "%s, and %s", s.whyForeign(), harm)
}

// EndsWithCluster reports whether the inventory lists a service that is to be removed with its members. One that has
// only other members stays if it is in conflict, because those may be down just now. [Announce] warns of that.
func EndsWithCluster(ctx context.Context, env *frame.Env) bool {
	inv := env.Inventory
	if inv.BackupService == nil {
		return false
	}
	s := Read(ctx, inv, inv.BackupService.Login())
	return !s.Exists() || s.BacksUp(inv) || s.Conflict(ctx, inv, env.File) == nil
}

// spareForeign keeps an installation off the host and the archive of another cluster's service.
func spareForeign(ctx context.Context, inv *inventory.Inventory, c change) error {
	own := advice.Action("give it its own --host and --archive")
	if target := Read(ctx, inv, c.New.Login()); target.foreign {
		return target.refuseCopy("this would replace it", own)
	}
	return CheckArchive(ctx, inv, c.Archive, own)
}
