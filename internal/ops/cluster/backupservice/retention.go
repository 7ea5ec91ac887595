package backupservice

import (
	"context"
	"errors"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/retention"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/remote"
)

// planRetention shows the policy in the plan. A new service gets the default, unless that could remove backups
// that are already there.
func (j *job) planRetention(ctx context.Context, inv *inventory.Inventory, p *frame.Plan, c change) {
	if c.Old == nil && !c.Adopted && !j.flags.Changed("keep") && hasNoBackup(ctx, inv) {
		c.New.Keep = retention.Default
	}
	if c.New.Keep == "" {
		p.Warnings = append(p.Warnings, "nothing is ever removed from the archive; to prune it, earlier backups "+
			"included, add --keep "+retention.Default)
		return
	}
	p.Summary = append(p.Summary, "Keep "+c.New.Keep+", and remove older backups. --keep changes that.")
}

// hasNoBackup is false if the archive cannot be read.
func hasNoBackup(ctx context.Context, inv *inventory.Inventory) bool {
	err := remote.Bounded(ctx, health.HostTimeout, func(ctx context.Context) (err error) {
		if w, ok := inventory.WorldFor(inv).(World); ok {
			_, err = w.End(ctx, inv.ArchiveURL(), inv.Cluster)
		} else {
			_, err = backup.Latest(ctx, inv.ArchiveURL(), inv.Cluster)
		}
		return err
	})
	return errors.Is(err, backup.ErrNoBackup)
}
