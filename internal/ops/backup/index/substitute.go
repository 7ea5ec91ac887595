package index

import (
	"context"
	"iter"
	"slices"

	"theseus/internal/ops/backup/manifest"
	"theseus/internal/statemachine/authstate"
)

// maxSubstitutes is how many older backups are considered in place of an unusable one.
const maxSubstitutes = 48

// Substitutes yields, the newest first, older backups that give the same keys, users and roles at a point as
// b does. It leaves out those that have failed verification.
func (c *Cluster) Substitutes(ctx context.Context, b Base, at Point) iter.Seq[Base] {
	return func(yield func(Base) bool) {
		end := c.backupsUpTo(b.Backup.Taken)
		missed := 0
		considered := 0
		for _, older := range slices.Backward(c.backups[:end]) {
			if older.id == b.Backup.ID || c.Failed.Unusable(older.id) {
				continue
			}
			if older.unread() {
				considered++
			}
			if considered > maxSubstitutes || missed == maxChains {
				return
			}
			m := older.read(ctx, c.store)
			if m == nil || m.ClusterID != b.Backup.ClusterID || m.Revision > b.Backup.Revision {
				continue
			}
			other, same := c.substitute(ctx, b, *m, at)
			if same && !yield(other) {
				return
			}
			if !same && m.Log != "" {
				missed++
			}
		}
	}
}

func (c *Cluster) substitute(ctx context.Context, b Base, m manifest.Manifest, at Point) (_ Base, same bool) {
	want := b.Backup
	if m.Revision == want.Revision && m.HashKV == want.HashKV && sameAuth(m.Auth, want.Auth) {
		m.Log = want.Log // the snapshots hold the same data
		return Base{Backup: &m, Log: b.Log}, true
	}
	if !sameHistory(&m, want) || m.Separate != want.Separate {
		return Base{}, false
	}
	other, err := c.From(ctx, &m, at)
	switch {
	case err != nil || other.Log == nil:
		return other, false
	case b.Log != nil: // checksums link the segments, so this is the same history
		same = other.Log.End() == b.Log.End()
	case at.Revision > 0 && other.End().Time.After(want.Taken): // the log was being written at the time
		same = true
	default:
		same = other.End().Revision == want.Revision
	}
	return other, same && other.hasAuthOf(want)
}

// hasAuthOf reports whether the base has the users and roles of a later backup, or has archived later ones.
func (b Base) hasAuthOf(later *manifest.Manifest) bool {
	if sameAuth(b.Backup.Auth, later.Auth) {
		return true
	}
	mark := b.Log.End().Tail.Auth
	if mark == nil || later.Auth == nil {
		return false
	}
	return !later.Auth.After(authstate.Version{Revision: mark.Revision, Enabled: mark.Enabled})
}

func sameAuth(a, b *authstate.Version) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}
