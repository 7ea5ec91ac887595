package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"theseus/archive"
	"theseus/internal/ops/backup/damage"
	"theseus/internal/ops/backup/liveness"
	"theseus/internal/ops/lists"
	"theseus/internal/wait"
	"theseus/segment"
)

// soonProof is when the first proof is made, and the next after one that failed, unless they
// are due sooner: not at once, since a run that fails at its start is started again and again.
const soonProof = 10 * time.Minute

// proofs verifies the archive at every interval.
func (r *runner) proofs(ctx context.Context) {
	every := r.o.Care.VerifyEvery
	if every <= 0 {
		return
	}
	for next := min(every, soonProof); (wait.System{}).Sleep(ctx, next, nil); {
		r.proving.Lock()
		done := r.monitor.UsingScratch()
		err := r.prove(ctx)
		done()
		r.proving.Unlock()
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, ErrNoBackup) && r.auth.Full.Load() == nil { // the first takes long
			continue
		}
		r.monitor.Verified(err)
		if err != nil {
			next = min(every, soonProof)
			r.o.Health.Set(liveness.Verifying, "verification failed: "+oneLine(err))
			r.o.Tell("VERIFICATION FAILED: " + oneLine(err))
			continue
		}
		r.o.Health.Set(liveness.Verifying, "")
		next = every
	}
}

// prove verifies the newest full backup and a random older one, each with the changes after it. So every
// backup is read in time, however often the program restarts. It also retries one that has failed before.
func (r *runner) prove(ctx context.Context) error {
	current, err := r.checkManifests(ctx)
	if err != nil {
		return err
	}
	p, err := openPast(ctx, r.o.Archive, r.o.Cluster)
	if err != nil {
		return err
	}
	failed, err := damage.List(ctx, r.store)
	if err != nil {
		return err
	}
	var older, damaged []*Manifest
	for i := range p.backups {
		m := &p.backups[i]
		switch {
		case m.ID == current || i == len(p.backups)-1: // they differ after a take
			if err := r.proveOne(ctx, p, m, "verified again"); err != nil {
				return err
			}
		case failed[m.ID].Part != "":
			damaged = append(damaged, m)
		default:
			older = append(older, m)
		}
	}
	if len(damaged) > 0 {
		m := damaged[rand.IntN(len(damaged))]
		if err := r.proveOne(ctx, p, m, "no longer damaged"); err != nil {
			r.once("still damaged: " + oneLine(err))
		}
	}
	if len(older) == 0 {
		return nil
	}
	err = r.proveOne(ctx, p, older[rand.IntN(len(older))], "verified again (chosen at random)")
	if errors.Is(err, archive.ErrSealed) {
		r.once("cannot verify a backup that is encrypted to an earlier key: " + oneLine(err))
		return nil
	}
	return err
}

// checkManifests records the manifests that are damaged. It returns the last backup that this run builds on,
// and fails if that one has lost its manifest.
func (r *runner) checkManifests(ctx context.Context) (current string, _ error) {
	base := r.auth.Full.Load()
	all, err := List(ctx, r.o.Archive)
	unread := markManifests(ctx, r.store, err)
	if base == nil {
		return "", nil
	}
	if slices.ContainsFunc(all, func(m Manifest) bool { return m.ID == base.ID }) {
		return base.ID, nil
	}
	if unread != nil {
		return "", unread
	}
	r.replace(base.ID)
	return "", fmt.Errorf("the manifest of %s is missing or %w", base.ID, errDamaged)
}

// markManifests records the damaged manifests that an error of List names, and returns its other errors.
func markManifests(ctx context.Context, s archive.Store, listErr error) error {
	damaged, other := damagedManifests(listErr)
	for _, d := range damaged {
		_ = damage.Mark(ctx, s, d.ID, damage.Snapshot, d) // every listing finds it again
	}
	return other
}

func (r *runner) proveOne(ctx context.Context, p *past, m *Manifest, success string) error {
	led, err := p.verify(ctx, m)
	if err == nil {
		r.o.Tell(fmt.Sprintf("%s: %s; %s", success, m.ID, led))
	} else if damagedPart(m, err) != "" {
		r.replace(m.ID)
	}
	return err
}

// verify is prove, and records the result in the archive.
func (p *past) verify(ctx context.Context, m *Manifest) (Led, error) {
	led, err := p.prove(ctx, m)
	if err == nil {
		_ = damage.Clear(ctx, p.store, m.ID) // the caller may only be allowed to read
	} else if part := damagedPart(m, err); part != "" && ctx.Err() == nil {
		err = errors.Join(err, damage.Mark(ctx, p.store, m.ID, part, err))
	}
	return led, err
}

// damagedPart returns what a failed verification shows to be damaged, or "" if it could not finish.
func damagedPart(m *Manifest, err error) damage.Part {
	if d, ok := errors.AsType[*DamagedError](err); ok && d.ID == m.ID {
		return damage.Snapshot
	}
	if errors.Is(err, errDamaged) || errors.Is(err, segment.ErrHole) {
		return damage.Changes
	}
	return ""
}

// VerifyAll proves every full backup of a cluster, or of all if none is named, the newest
// first, and all changes between them and after the last. It tells of each as it goes, and
// returns how many are bad.
func VerifyAll(ctx context.Context, archive, cluster string, tell func(m *Manifest, err error)) (bad int, err error) {
	backups, err := List(ctx, archive)
	names := lists.AppendNew(nil, lists.Map(backups, func(m Manifest) string { return m.Cluster })...)
	names = lists.Filter(names, func(name string) bool { return cluster == "" || cluster == name })
	for _, name := range names {
		p, err := openPast(ctx, archive, name)
		if err != nil {
			return bad, err
		}
		for i := len(p.all) - 1; i >= 0 && ctx.Err() == nil; i-- {
			_, err := p.verify(ctx, &p.all[i])
			if err != nil {
				bad++
			}
			tell(&p.all[i], err)
		}
	}
	if len(names) == 0 {
		err = errors.Join(noneOf(cluster, archive, backups), err)
	}
	return bad, errors.Join(err, context.Cause(ctx))
}
