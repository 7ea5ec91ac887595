package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"theseus/internal/meter"
	"theseus/internal/ops/backup/liveness"
	"theseus/internal/ops/lists"
	"theseus/internal/wait"
	"theseus/segment"
)

// Care is what Run does for an archive beside filling it.
type Care struct {
	Keep        Keep                  // after each full backup; the zero value keeps all
	VerifyEvery time.Duration         // between two proofs of what lies in the archive; 0: never
	PackEvery   time.Duration         // between two looks for small objects that can be made one; default 10 min
	Metrics     prometheus.Registerer // may be nil
}

// soonProof is when the first proof is made, and the next after one that failed, unless they
// are due sooner: not at once, since a run that fails at its start is started again and again.
const soonProof = 10 * time.Minute

// gauges are what Prometheus hears. Times are in seconds since 1970.
type gauges struct {
	full, changes, proof, failed prometheus.Gauge
	gaps                         prometheus.Counter
}

func newGauges(c Care, cluster string) gauges {
	var s, proofs meter.Set
	if c.Metrics != nil {
		s.R = prometheus.WrapRegistererWith(prometheus.Labels{"cluster": cluster}, c.Metrics)
	}
	if c.VerifyEvery > 0 {
		proofs = s
	}
	return gauges{
		full:    s.Gauge("theseus_backup_full_timestamp_seconds", "Time of the newest full backup, in seconds since the Unix epoch; 0 if there is none."),
		changes: s.Gauge("theseus_backup_changes_timestamp_seconds", "Time up to which the archive has every change, in seconds since the Unix epoch."),
		gaps:    s.Counter("theseus_backup_gaps_total", "Number of gaps in the change log, such as changes that were compacted before they could be archived."),
		proof: proofs.Gauge("theseus_backup_proof_timestamp_seconds", "Time when the newest backup was last read from the archive and verified, in "+
			"seconds since the Unix epoch; 0 if not since this process started."),
		failed: proofs.Gauge("theseus_backup_proof_failed", "1 if the last verification failed, otherwise 0."),
	}
}

// reached hears how far the archive has come.
func (g *gauges) reached(h *segment.Header) { g.changes.Set(float64(h.Until.UnixMilli()) / 1000) }

// resumed reports what an earlier process left in the archive. last is its log, or nil.
func (g *gauges) resumed(cluster string, backups []Manifest, last *Log) {
	for i := range backups { // the oldest first
		if backups[i].Cluster == cluster && !backups[i].Stale && !backups[i].Separate {
			g.full.Set(float64(backups[i].Taken.Unix()))
		}
	}
	if last != nil {
		g.reached(&last.Tail)
	}
}

// taken looks after the archive when a full backup has come into it.
func (r *runner) taken(m *Manifest) {
	r.g.full.Set(float64(m.Taken.Unix()))
	if r.o.Care.Keep != (Keep{}) {
		wait.Signal(r.pruneDue)
	}
}

// prunes removes old backups after each full one. It runs apart, so that it can wait for a verification
// without delaying the next backup.
func (r *runner) prunes(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.pruneDue:
			r.prune(ctx)
		}
	}
}

func (r *runner) prune(ctx context.Context) {
	r.proving.Lock()
	defer r.proving.Unlock()
	all, err := Prune(ctx, r.o.Archive, r.o.Cluster, r.o.Care.Keep, false)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		r.o.Tell("cannot remove old backups: " + oneLine(err))
	default:
		r.o.Tell("old backups removed: " + PruneSummary(all))
	}
}

// proofs proves what lies in the archive, now and then.
func (r *runner) proofs(ctx context.Context) {
	every := r.o.Care.VerifyEvery
	if every <= 0 {
		return
	}
	newest := "" // that was proven last
	for next := min(every, soonProof); (wait.System{}).Sleep(ctx, next, nil); {
		r.proving.Lock()
		id, err := r.prove(ctx, newest)
		r.proving.Unlock()
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, ErrNoBackup) { // the first takes long
			continue
		}
		r.g.failed.Set(meter.Truth(err != nil))
		if err != nil {
			next = min(every, soonProof)
			r.o.Health.Set(liveness.Verifying, "verification failed: "+oneLine(err))
			r.o.Tell("VERIFICATION FAILED: " + oneLine(err))
			continue
		}
		r.o.Health.Set(liveness.Verifying, "")
		next, newest = every, id
		r.g.proof.SetToCurrentTime()
	}
}

// prove reads the newest full backup, unless it is the one that was proven last, and all changes
// after it; and one of the others, by lot, with the changes up to the next: so each is read in
// time, whatever ends this program between.
func (r *runner) prove(ctx context.Context, last string) (newest string, err error) {
	p, err := openPast(ctx, r.o.Archive, r.o.Cluster)
	if err != nil {
		return "", err
	}
	n := len(p.backups) - 1
	m, how := &p.backups[n], p.prove
	if m.ID == last {
		how = p.follows
	}
	led, err := how(ctx, m)
	if err != nil {
		return "", err
	}
	r.o.Tell(fmt.Sprintf("verified again: %s; %s", m.ID, led))
	if n > 0 {
		one := &p.backups[rand.IntN(n)]
		if led, err = p.prove(ctx, one); err != nil {
			return "", err
		}
		r.o.Tell(fmt.Sprintf("verified again (chosen at random): %s; %s", one.ID, led))
	}
	return m.ID, nil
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
			_, err := p.prove(ctx, &p.all[i])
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
