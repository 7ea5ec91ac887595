package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"theseus/archive"
	"theseus/internal/lazy"
	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/manifest"
)

// Freshness says how recent the backups of a cluster are.
type Freshness struct {
	Cluster   string
	ClusterID ID        // of the newest full backup
	Backup    string    // its ID
	Full      time.Time // when it was taken
	Stale     bool      // it was taken without a quorum
	Changes   time.Time // changes are archived up to this time; zero if none are
	Estimated bool      // the segments are encrypted, so Changes is when the store received the last
	// Superseded is when a cluster that this one has replaced was last backed up, if that was after Full.
	Superseded time.Time
}

// datedName matches the names that manifest.NewName gives to manifests and logs: the cluster, the time
// and the suffix.
var datedName = lazy.Regexp(`^(.+)-(\d{8}T\d{6}Z)-[0-9a-f]{4}(\.json|\.log/)$`)

// dated is a manifest or log, known only by its name.
type dated struct{ id, stamp string }

// Latest returns the times of the last full backup and of the last archived change. It needs no
// decryption key, and normally two listings, one manifest and one segment header.
func Latest(ctx context.Context, url, cluster string) (Freshness, error) {
	s, err := openArchive(url)
	if err != nil {
		return Freshness{}, err
	}
	top, err := s.List(ctx, "")
	if err != nil {
		return Freshness{}, err
	}
	manifests, logs := map[string][]dated{}, map[string][]dated{}
	for _, o := range top { // sorted by name, and so by time within a cluster
		part, into := datedName().FindStringSubmatch(o.Name), logs
		if part == nil {
			continue
		}
		if part[3] == manifest.Suffix {
			into = manifests
		}
		into[part[1]] = append(into[part[1]], dated{o.Name[:len(o.Name)-len(part[3])], part[2]})
	}
	if len(manifests) == 0 {
		return Freshness{}, NoBackupError(url)
	}
	if cluster, err = oneCluster(slices.Collect(maps.Keys(manifests)), cluster); err != nil {
		return Freshness{}, err
	}
	f, all := Freshness{Cluster: cluster}, manifests[cluster]
	if len(all) == 0 {
		return f, fmt.Errorf("%w for cluster %s in %s: use a name that theseus backup list shows", ErrNoBackup, cluster, archive.Place(url))
	}
	m, err := f.lastConfirmed(ctx, s, all)
	if err != nil {
		return f, err
	}
	f.ClusterID, f.Backup, f.Full, f.Stale = m.ClusterID, m.ID, m.Taken, m.Stale
	all = logs[cluster]
	for i, l := range slices.Backward(all) { // logs that began in the same second have no order
		if !f.Changes.IsZero() && l.stamp != all[i+1].stamp {
			break
		}
		until, estimated, err := changelog.Until(ctx, s, l.id)
		if err != nil {
			return f, err
		}
		if until.After(f.Changes) {
			f.Changes, f.Estimated = until, estimated
		}
	}
	return f, nil
}

// lastConfirmed returns the owner's newest backup that a quorum confirmed, or else the best there is.
// It sets f.Superseded on the way.
func (f *Freshness) lastConfirmed(ctx context.Context, s archive.Store, all []dated) (best Manifest, _ error) {
	for _, d := range slices.Backward(all) {
		m, err := manifest.Load(ctx, s, d.id)
		if err != nil || (!m.Stale && !m.Separate) {
			return m, err
		}
		if m.Superseded && f.Superseded.IsZero() {
			f.Superseded = m.Taken
		}
		if best.ID == "" || (best.Separate && !m.Separate) {
			best = m
		}
	}
	return best, nil
}
