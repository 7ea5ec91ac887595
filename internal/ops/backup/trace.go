package backup

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/api"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/backup/index"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/backup/segment"
	"theseus/internal/ops/judge/lineage"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/objectstore"
)

// budget limits what is read to find the endings that no manifest records. Beyond it, the manifests decide.
type budget struct {
	bytes int64 // of one snapshot, or of the changes after it
	steps int   // the newest ones, whose logs and snapshots are read
}

var (
	readerBudget = budget{bytes: 256 << 20, steps: 4}
	writerBudget = budget{bytes: math.MaxInt64, steps: 64}
)

// tracer finds the histories that ended without a restore. It starts from the newest manifest that records them,
// and examines the backups after that: a new one, or those of releases up to 0.6.0.
type tracer struct {
	*past
	budget  budget
	line    []manifest.Manifest        // the owner's confirmed backups, the oldest first
	samples map[string]*lineage.Sample // by backup; nil for one that cannot be read
	unread  error                      // of the last step, if a later attempt may succeed
	broke   bool                       // the last step is a break that has added no ending
	// compare tells how the contents of the last backup relate to an earlier state. Only its writer sets it.
	compare func(earlier index.Base) descent
}

// descent is the result of comparing a new snapshot with an earlier state.
type descent int

const (
	uncompared descent = iota
	continues
	contradicts
)

// newTracer leaves out the backups after a time, which a wrong clock has dated.
func (p *past) newTracer(b budget, until time.Time) *tracer {
	counts := func(m manifest.Manifest) bool { return !m.Stale && !m.Separate && !m.Taken.After(until) }
	return &tracer{
		past: p, budget: b, line: lists.Filter(p.cluster.Backups(), counts), samples: map[string]*lineage.Sample{},
	}
}

func (t *tracer) trace(ctx context.Context) lineage.Endings {
	all, last := t.recorded()
	steps := t.doubtful(ctx, last)
	for n, i := range steps {
		t.unread = nil
		read := len(steps)-n <= t.budget.steps
		s := t.step(ctx, all, i, read)
		if read && (s.Breaks() || s.From.Revision == 1) {
			t.decryptSamples(ctx, all)
		}
		s.Unconfirmed = t.unconfirmed(ctx, all, s, i)
		all = all.After(s)
		t.broke = s.Breaks() && s.From.Revision > 1 && !all.Has(s.Ending.Backup)
	}
	return all
}

// isNew reports whether a place is that of the backup that is being taken.
func (t *tracer) isNew(i int) bool { return t.compare != nil && i == len(t.line)-1 }

// unconfirmed returns the open endings that a new backup only resembles, as after a second installation.
func (t *tracer) unconfirmed(ctx context.Context, all lineage.Endings, s lineage.Step, i int) (ids []string) {
	if !t.isNew(i) || (!s.Breaks() && s.From.Revision != 1 && !s.From.RestoredAs(s.To)) {
		return nil
	}
	for _, e := range all {
		if !e.Open || !e.MayContinueIn(s.To) {
			continue
		}
		if b, err := t.cluster.AtEnding(ctx, e); err != nil || t.compare(b) != continues {
			ids = append(ids, e.Backup)
		}
	}
	return ids
}

// decryptSamples reads the lost states of an encrypted archive, so that keys of the same sizes do not pass for them.
func (t *tracer) decryptSamples(ctx context.Context, all lineage.Endings) {
	for i, e := range all {
		if !e.Open || !e.Sample.Withheld() {
			continue
		}
		if b, err := t.cluster.AtEnding(ctx, e); err == nil {
			all[i].Sample = cmp.Or(t.decrypted(ctx, b.Backup), e.Sample)
			if b.Log != nil {
				all[i].Sample = cmp.Or(t.endOf(ctx, b).Sample, e.Sample)
			}
		}
	}
}

// decrypted returns the sample of a backup, with the sums that the manifest of an encrypted one withholds. They stay
// withheld without the key.
func (t *tracer) decrypted(ctx context.Context, m *manifest.Manifest) *lineage.Sample {
	if _, tried := t.samples[m.ID]; !tried && stateOf(m).Sample.Withheld() && m.Size <= t.budget.bytes {
		t.samples[m.ID] = nil
		sampler := lineage.NewSampler()
		if err := t.scanSnapshot(ctx, m, sampler.Add); err == nil {
			t.samples[m.ID] = sampler.Sample(m.Revision)
		}
	}
	return t.sampled(ctx, m).Sample
}

// recorded returns the endings in the manifests whose backups still exist, and the place of the last such record.
func (t *tracer) recorded() (all lineage.Endings, last int) {
	for i, m := range t.line {
		if m.Lineage != nil {
			older := lists.Filter(all, func(e lineage.Ending) bool { return !m.Lineage.Endings.Has(e.Backup) })
			all = append(lineage.Endings(older).Closed(), m.Lineage.Current()...)
			last = i
		}
	}
	ids := t.cluster.IDs()
	return lists.Filter(all, func(e lineage.Ending) bool { return slices.Contains(ids, e.Backup) }), last
}

// doubtful returns the places after first at which a new history may begin, in order. The manifests show most of
// them. Each stretch between those is searched by its contents.
func (t *tracer) doubtful(ctx context.Context, first int) (places []int) {
	searches := 0
	high := len(t.line) - 1
	for i := high; i >= first; i-- {
		if i > first && !t.standsOut(i) {
			continue
		}
		if i < high && searches < t.budget.steps {
			places = append(places, t.bisect(ctx, i, high)...)
			searches++
		}
		if i > first {
			places = append(places, i)
		}
		high = i - 1
	}
	slices.Sort(places)
	return places
}

func (t *tracer) standsOut(i int) bool {
	from := stateOf(&t.line[i-1])
	to := stateOf(&t.line[i])
	onlyInLog := from.Keys == 0 && t.line[i-1].Log != ""
	return i == len(t.line)-1 || onlyInLog || from.Diverges(to) || from.RestoredAs(to) || from.Halved(to)
}

// bisect reads only the snapshots at both ends of a stretch, unless they contradict each other.
func (t *tracer) bisect(ctx context.Context, low, high int) []int {
	if !t.sampled(ctx, &t.line[low]).Diverges(t.sampled(ctx, &t.line[high])) {
		return nil
	}
	if high == low+1 {
		return []int{high}
	}
	middle := (low + high) / 2
	return append(t.bisect(ctx, low, middle), t.bisect(ctx, middle, high)...)
}

// step describes how the archive gets to the backup at a place. Unless it may read, it uses only the manifests.
func (t *tracer) step(ctx context.Context, known lineage.Endings, i int, read bool) lineage.Step {
	next := &t.line[i]
	b := index.Base{Backup: &t.line[i-1]}
	s := lineage.Step{From: stateOf(b.Backup), To: stateOf(next)}
	s.Unproven = !raisedByTheseus(b.Backup, next)
	// Several etcd members start in term 1.
	s.Jumped = next.Compacted >= b.Backup.Revision+KubernetesBump/2 || replica.ReachedClock(b.Backup.Revision, b.Backup.Taken, next.Compacted)
	if s.From.RestoredAs(s.To) && !s.Unproven && len(known) == 0 {
		return s
	}
	if read {
		first := i - 1
		for first > 0 && !known.Has(t.line[first-1].ID) {
			first--
		}
		var err error
		b, err = t.cluster.LastBefore(ctx, t.line[first:i], next)
		t.note(err)
		s.From = t.sampled(ctx, b.Backup)
		s.To = t.sampled(ctx, next)
		if followed := b.Backup.Log != "" && next.Log != "" && b.Log == nil; !followed || s.Breaks() {
			s.From.Sample = t.decrypted(ctx, b.Backup)
		}
		s.Differs = s.From.Diverges(s.To) || (t.isNew(i) && t.compare(b) == contradicts)
		// Beside a running log, every backup would otherwise read the last one and all changes since.
		if s.Differs || !s.From.LastsIn(s.To) || b.End().Revision > next.Revision || next.Log != "" {
			s.From = t.endOf(ctx, b)
		}
	}
	elsewhere := !memberurl.Overlap(index.Identity(*b.Backup).PeerURLs, index.Identity(*next).PeerURLs)
	s.Moved = elsewhere && !t.isNew(i) && s.From.ClusterID != s.To.ClusterID
	s.Ending = endingOf(b, next)
	return s
}

// endingOf locates the last state that a base leads to before a backup.
func endingOf(b index.Base, next *manifest.Manifest) lineage.Ending {
	until := latest(b.Backup.Taken, b.End().Time).Add(time.Second - 1).Truncate(time.Second).UTC()
	return lineage.Ending{
		Backup: b.Backup.ID, Changes: b.Log != nil, Until: until, Replaced: latest(until, next.Taken), Next: next.ID,
	}
}

func stateOf(m *manifest.Manifest) lineage.State {
	s := lineage.State{ClusterID: m.ClusterID, Revision: m.Revision, Compacted: m.Compacted, Keys: m.Keys, Term: m.Term}
	if m.V2 != nil {
		s.V2Index = m.V2.Index
	}
	if m.Lineage != nil {
		s.Sample = m.Lineage.Sample
	}
	return s
}

// sampled is stateOf, and reads the snapshot if the manifest has no sample.
func (t *tracer) sampled(ctx context.Context, m *manifest.Manifest) lineage.State {
	s := stateOf(m)
	if _, tried := t.samples[m.ID]; !tried && s.Sample == nil {
		t.samples[m.ID] = nil
		if sampler := lineage.NewSampler(); t.scan(ctx, m, sampler) {
			t.samples[m.ID] = sampler.Sample(m.Revision)
		}
	}
	s.Sample = cmp.Or(t.samples[m.ID], s.Sample)
	return s
}

// endOf returns the last state that a base leads to.
func (t *tracer) endOf(ctx context.Context, b index.Base) lineage.State {
	if b.End().Revision == b.Backup.Revision {
		return t.sampled(ctx, b.Backup)
	}
	s := stateOf(b.Backup)
	s.Revision = b.End().Revision
	s.Sample = nil
	if b.Log.End().Size > t.budget.bytes {
		return s
	}
	sampler := lineage.NewSampler()
	scanned := t.scan(ctx, b.Backup, sampler)
	_, err := t.changes(ctx, b.Log, b.Backup.Revision, Point{}, func(c *segment.Change) error {
		s.Keys += addedKeys(c)
		return sampler.Add(c.Rev, c.Delete, c.KV)
	})
	t.note(err)
	if scanned && err == nil {
		s.Sample = sampler.Sample(s.Revision)
	}
	return s
}

// addedKeys returns by how much a change alters the number of keys.
func addedKeys(c *segment.Change) int64 {
	var kv mvccpb.KeyValue
	switch {
	case c.Delete:
		return -1
	case api.DecodeKV(c.KV, &kv) == nil && kv.Version == 1:
		return 1
	}
	return 0
}

// scan gives the records of a snapshot to a sampler, and reports whether that worked.
func (t *tracer) scan(ctx context.Context, m *manifest.Manifest, sampler *lineage.Sampler) bool {
	if m.Size > t.budget.bytes {
		return false
	}
	err := t.scanSnapshot(ctx, m, sampler.Add)
	t.note(err)
	return err == nil
}

func anyKey([]byte) bool { return true }

func (t *tracer) note(err error) {
	if !errors.Is(err, objectstore.ErrDamaged) && !errors.Is(err, objectstore.ErrSealed) {
		t.unread = cmp.Or(t.unread, err)
	}
}

// recordLineage relates a verified snapshot to the archive. If that cannot be read now, the manifest gets no
// record, and the next backup or prune makes the comparison.
func (t *taking) recordLineage(ctx context.Context, path string, s *scratch.Store) error {
	if t.listed == nil || t.m.Stale || t.m.Separate {
		return nil
	}
	sampler := lineage.NewSampler()
	if err := replay.Scan(path, anyKey, sampler.Add); err != nil {
		return err
	}
	sample := sampler.Sample(t.m.Revision)
	tr := pastOf(t.o.Archive, t.listed).newTracer(writerBudget, t.m.Taken.Add(clockSkew))
	tr.line = append(tr.line, t.m)
	tr.samples[t.m.ID] = sample
	tr.compare = func(earlier index.Base) descent { return tr.compareContents(ctx, earlier, path, s) }
	endings := tr.trace(ctx)
	if t.o.ReplaceCluster && t.o.logCluster == 0 {
		endings = endings.Closed()
	}
	if tr.unread == nil {
		t.m.Lineage = lineage.NewRecord(sample, endings, objectstore.Place(t.o.Archive) != t.o.Archive)
		t.m.Lineage.Break = tr.broke && !restoredByTheseus(&tr.line[len(tr.line)-2], &t.m)
	}
	return context.Cause(ctx)
}

// compareContents relates a new snapshot, which is in a file and restored in s, to an earlier state. The hash is
// cheap, but covers only a full backup with the same compaction. Otherwise it reads that state, unless a running log
// connects the two.
func (t *tracer) compareContents(ctx context.Context, earlier index.Base, path string, s *scratch.Store) descent {
	m := earlier.Backup
	if m.Compacted == s.Compacted {
		h, err := s.KV.HashKV(m.Revision)
		switch {
		case err != nil:
		case h.Hash != m.HashKV:
			return contradicts
		case earlier.End().Revision == m.Revision:
			return continues
		}
	}
	if m.Log != "" && earlier.Log == nil && t.line[len(t.line)-1].Log != "" {
		return uncompared
	}
	differs, err := t.contentsDiffer(ctx, earlier, func(add visitRecord) error { return replay.Scan(path, anyKey, add) })
	switch {
	case err != nil: // a backup needs neither a key nor room for the previous one
		return uncompared
	case differs:
		return contradicts
	}
	return continues
}
