package rollout

import (
	"context"
	"fmt"
	"time"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/inventory"
)

// maxAge is how old a backup may be to serve as the one before an upgrade.
const maxAge = 15 * time.Minute

// BackupStep takes the backup of a run, and describes it. The description starts with the backup's ID and a colon.
type BackupStep = func(ctx context.Context) (string, error)

// ReuseBackup returns a step that uses a verified backup of the same cluster again. If that is too old, or no longer
// intact in the archive, the step calls take.
func ReuseBackup(inv *inventory.Inventory, id string, take BackupStep) BackupStep {
	return func(ctx context.Context) (string, error) {
		if text, err := recentBackup(ctx, inv, id); err == nil {
			return text, nil
		}
		return take(ctx)
	}
}

// recentBackup describes a backup as a [BackupStep] does, or says why it cannot stand for a new one.
func recentBackup(ctx context.Context, inv *inventory.Inventory, id string) (string, error) {
	m, err := backup.Intact(ctx, inv.ArchiveURL(), id)
	if err != nil {
		return "", err
	}
	age := time.Since(m.Taken).Round(time.Second)
	if age > maxAge {
		return "", fmt.Errorf("%s was taken %s ago", id, age)
	}
	return fmt.Sprintf("%s; taken %s ago", m.String(), age), nil
}
