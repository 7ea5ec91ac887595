package index

import (
	"cmp"
	"context"
	"slices"

	"theseus/internal/ops/backup/manifest"
)

// Beside returns the later backups without a log whose revisions the changes of b pass on the way to a point,
// the highest revision first. Their manifests show no restore since b, but only their data can show that they
// are of the same history. It leaves out those that have failed verification.
func (c *Cluster) Beside(ctx context.Context, b Base, at Point) (all []manifest.Manifest) {
	if b.Log == nil {
		return nil
	}
	for _, m := range slices.Backward(c.backupsNear(ctx, b.Backup.ID)) {
		switch {
		case m.Log != "" || m.Taken.Before(b.Backup.Taken) || c.Failed.Unusable(m.ID):
		case m.Revision > b.End().Revision || at.excludes(&m):
		case m.Separate == b.Backup.Separate && sameHistory(b.Backup, &m):
			all = append(all, m)
		}
	}
	slices.SortStableFunc(all, func(x, y manifest.Manifest) int { return cmp.Compare(y.Revision, x.Revision) })
	return all
}

// backupsNear is [Cluster.Backups], after reading the first few that follow one.
func (c *Cluster) backupsNear(ctx context.Context, id string) []manifest.Manifest {
	next := c.position(id) + 1
	c.read(ctx, part(c.backups, next, next+nearby))
	return c.Backups()
}
