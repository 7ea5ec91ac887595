package recovery

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/hexid"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/ownership"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
)

// archiveEnd is the newest state of a cluster under one name in the archive.
type archiveEnd struct {
	archived
	Name string
	Time time.Time
}

// findNewer warns of every other name under which the archive has newer data than from, and notes how far the
// old cluster got: of a dead one, only the archive may know that. It returns the highest such revision
// under the old cluster's ID.
func (o *options) findNewer(ctx context.Context, env *frame.Env, from *origin, old *past) (reached int64) {
	url, cluster := o.location(env.Inventory)
	if url == "" {
		return 0
	}
	ctx, cancel := context.WithTimeoutCause(o.memo.With(ctx, cluster), archiveTimeout, errSlowArchive)
	defer cancel()
	catalog, err := tools(env).Catalog(ctx, url, manifest.ID(from.ClusterID), manifest.ID(old.ClusterID))
	if err != nil {
		why := remote.OneLine(cmp.Or(context.Cause(ctx), err))
		from.warn("the archive may have newer data, because not all of it was read: %s", why)
	}
	if catalog == nil {
		return 0
	}
	if catalog.Sealed {
		from.warn("the archive may have newer data, because some changes cannot be decrypted without their --identity")
	}
	for _, end := range archiveEnds(catalog.Backups, from.ClusterID, old.ClusterID) {
		if !end.after(from) {
			continue
		}
		old.Revision = max(old.Revision, end.Revision)
		if end.ClusterID == old.ClusterID {
			reached = max(reached, end.Revision)
		}
		if end.Name == from.Name || from.Aside { // the operator has asked for an earlier state, or the archive has just grown
			continue
		}
		other := *o
		other.cluster = end.Name
		from.Elsewhere = &frame.Refusal{
			Why: fmt.Sprintf("the archive has newer data of this cluster under the name %s, up to revision %d of %s%s",
				end.Name, end.Revision, backup.Point{Time: end.Time.Truncate(time.Second)}, manifest.StaleText(end.Stale)),
			Next: advice.Stepsf("restore that with `%s`", other.command(env)("restore")),
		}
		from.warn("%s; %s", from.Elsewhere.Why, from.Elsewhere.Next)
	}
	return reached
}

// compareOtherNames returns what the archive has beyond source under another name than the cluster's, and sets d.Seen.
func (j *recoverJob) compareOtherNames(ctx context.Context, env *frame.Env, p *frame.Plan, d *recoverPlan, source *data) []forfeit {
	from, old := origin{archived: source.point()}, past{ClusterID: source.ClusterID}
	_, from.Name = j.location(env.Inventory)
	j.findNewer(ctx, env, &from, &old)
	d.Seen = old.Revision
	p.Warnings = append(p.Warnings, from.Warnings...)
	if r := from.Elsewhere; r != nil {
		return []forfeit{lose(r.Why, r.Next)}
	}
	return nil
}

// archiveEnds returns, for each name, the end of the backups of the clusters with these IDs, and of those
// that they were restored from or as. backups has the oldest first.
func archiveEnds(backups []backup.Listed, clusterIDs ...uint64) []archiveEnd {
	var history []ownership.Cluster
	for i := range backups {
		history = append(history, ownership.Cluster{ID: backups[i].ClusterID, Continues: backups[i].Continues})
	}
	lines, byName := ownership.Lines(history), map[string]archiveEnd{}
	for i := range backups {
		b := &backups[i]
		if !slices.ContainsFunc(clusterIDs, func(id uint64) bool { return lines[hexid.ID(id)] == lines[b.ClusterID] }) {
			continue
		}
		end := archiveEnd{Name: b.Cluster, Time: b.Taken}
		end.ClusterID, end.Revision, end.Stale = uint64(b.ClusterID), b.Revision, b.Stale
		if b.Auth != nil {
			end.AuthRevision = b.Auth.Revision
		}
		if b.Through != nil {
			end.Revision, end.Time = b.Through.Revision, b.Through.Time
		}
		best, found := byName[end.Name]
		behind := found && end.Stale && end.ClusterID == best.ClusterID && end.Revision <= best.Revision
		if !behind && !end.Time.Before(best.Time) {
			byName[end.Name] = end
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b archiveEnd) int { return cmp.Compare(a.Name, b.Name) })
}

// after reports whether e has changes that from lacks. A restore by hand lowers the revision, so a later
// time counts too, and between two cluster IDs nothing else does. A snapshot or a survivor has no time.
func (e archiveEnd) after(from *origin) bool {
	timed := !from.Until.IsZero()
	later := timed && e.Time.After(from.Until) && !e.Stale
	switch {
	case e.ClusterID != from.ClusterID && timed:
		return later
	case e.Revision == from.Revision:
		return from.AuthRevision > 0 && e.AuthRevision > from.AuthRevision
	}
	return later || e.Revision > from.Revision
}
