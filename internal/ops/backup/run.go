package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/meter"
	"theseus/internal/base/wait"
	"theseus/internal/ops/backup/changefeed"
	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/index"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/backup/segment"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/backup/status"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/objectstore"
	"theseus/internal/storage/vfs"
)

// RunOptions say what is backed up without an end, and where to.
type RunOptions struct {
	Archive   string
	Cluster   string   // the operator's name for it
	Endpoints []string // of all members
	Connect   Connect
	FullEvery time.Duration // between two full backups; default 6 h
	Lag       time.Duration // how long a change may wait for its place in the archive; default 1 s
	Tool      string
	Care      Care
	V2        sources.V2Options // for the v2 data of full backups; v2 changes between them are not archived
	NoV2      bool              // leave out the v2 data
	Tell      func(string)      // one line for each thing that happens; from any goroutine

	// Anonymous is Connect without a login, and must not wait for the connection. If it is set, Run falls
	// back on the addresses in the member list when no endpoint works.
	Anonymous Connect
	// Known is as in Options.
	Known []string
	// Reload, if set, is called every second. It returns new settings, or nil if they have not changed.
	Reload func() (*sources.Access, error)
	// Health, if set, is kept up to date.
	Health *status.Health
	// FirstWrite, if set, is called once, when this run has archived a segment.
	FirstWrite func()
}

const noFullYet = "no full backup leads to the archived changes yet"

const (
	retryFull = time.Minute // before a full backup that failed is taken again, at the most
	lastWords = 10 * time.Second
	sayAgain  = 5 * time.Minute
)

// runner is one Run.
type runner struct {
	o     RunOptions
	store objectstore.Store
	w     writer
	g     gauges
	auth  changefeed.AuthWatcher
	route sources.Route

	proving  sync.Mutex // nothing is removed while it is read
	pruneDue chan struct{}
	traceDue chan struct{}
	monitor  *status.Monitor

	mu       sync.Mutex
	log      string      // the writer's, for the next full backup
	cluster  manifest.ID // of that log
	due      time.Time   // of the next full backup
	rotate   bool        // one was taken: the writer goes on in a new log
	hurry    chan struct{}
	said     map[string]time.Time // what was told last
	replaced map[string]bool      // damaged backups for which a full backup was made due
}

// Run backs a cluster up until ctx ends: full backups as Take makes them, and between them
// every change. It goes on where the archive ends. What is missing there, as it was
// compacted meanwhile, is named in the archive, and a full backup is taken at once.
func Run(ctx context.Context, o RunOptions) error {
	o.FullEvery, o.Lag = cmp.Or(o.FullEvery, 6*time.Hour), cmp.Or(o.Lag, time.Second)
	if !manifest.PlainName(o.Cluster) || len(o.Cluster) > maxClusterName {
		return fmt.Errorf("invalid cluster name %q: use letters, digits, dots and dashes", o.Cluster)
	}
	if len(o.Endpoints) == 0 {
		return errors.New("no endpoints given")
	}
	o.Health = cmp.Or(o.Health, new(status.Health))
	_ = sweep(o.Archive, o.Cluster) // leftovers may fill the disk; a later sweep reports a failure
	_ = trimUnverified(ctx, &o, nil)
	store, err := openArchive(o.Archive)
	if err == nil {
		err = store.Ready(ctx)
	}
	if err != nil {
		return err
	}
	r := &runner{o: o, store: store, hurry: make(chan struct{}, 1), said: map[string]time.Time{}}
	r.pruneDue = make(chan struct{}, 1)
	r.traceDue = make(chan struct{}, 1)
	r.replaced = map[string]bool{}
	if err := r.choosePolicy(ctx); err != nil {
		return err
	}
	r.monitor = r.newMonitor(store)
	if dir := localDir(o.Archive); dir != "" {
		store = status.GuardDisk(store, dir)
	}
	r.g = newGauges(o.Care, o.Cluster)
	r.w = writer{store: store, written: r.written, lag: o.Lag - beat(o.Lag), tell: o.Tell, auth: r.auth.Take}
	r.w.health = o.Health
	r.w.first = o.FirstWrite
	r.w.observer = changefeed.Observer{Connect: r.route.ConnectFollowed, Timeout: time.Second}
	r.auth = changefeed.AuthWatcher{
		Route: &r.route, Health: o.Health, Lag: o.Lag, Pause: beat(o.Lag), Tell: o.Tell, Download: download,
	}
	r.route.Update(sources.Access{Endpoints: o.Endpoints, Connect: o.Connect, Anonymous: o.Anonymous, Known: o.Known, V2: o.V2})
	ctx, cancel := context.WithCancel(ctx)
	var fulls sync.WaitGroup
	defer r.w.observer.Close()
	defer fulls.Wait()
	defer cancel()
	defer r.auth.Stop(0)
	fulls.Go(func() { r.routes(ctx) })
	fulls.Go(func() { r.monitor.Run(ctx) })
	fulls.Go(func() { r.prunes(ctx) })
	fulls.Go(func() { r.watchEndings(ctx) })
	place, err := r.resume(ctx)
	if err != nil {
		return err
	}
	r.monitor.Wake() // now that the newest backup is known
	fulls.Go(func() { r.fulls(ctx) })
	fulls.Go(func() { r.proofs(ctx) })
	fulls.Go(func() { r.packs(ctx) })
	return r.follow(ctx, place)
}

// written is called on the writer's goroutine.
func (r *runner) written(h *segment.Header) {
	r.g.reached(h)
	r.monitor.Wrote(r.w.log)
}

// beat is how often the writer hears something, be it that nothing has happened: what is
// old enough at a beat is written, so that lag is kept.
func beat(lag time.Duration) time.Duration { return min(lag/2, time.Second) }

// resume finds where the archive ends, or begins a log.
func (r *runner) resume(ctx context.Context) (changefeed.Place, error) {
	c, err := index.OpenCluster(ctx, r.store, r.o.Cluster)
	var last *changelog.Log
	if err == nil {
		last, err = r.lastLog(ctx, c)
	}
	if err != nil {
		return changefeed.Place{}, fmt.Errorf("find the end of the archive: %w", err)
	}
	all := c.Logs()
	backups := c.Backups()
	r.g.resumed(r.o.Cluster, backups, last) // now, because the cluster may be down for long
	if last != nil {
		r.route.Expect(last.Tail.ClusterID, last.Tail.Endpoints)
	}
	now, err := r.find(ctx)
	if err != nil {
		return changefeed.Place{}, err
	}
	switch {
	case last == nil:
		return r.begin(ctx, now, "")
	case last.Tail.ClusterID != now.cluster:
		r.g.gaps.Inc()
		return r.begin(ctx, now, newIDText(now.cluster, last.Tail.ClusterID))
	}
	r.w.resume(last)
	r.auth.Confirmed = last.Tail.Until
	if last.Cut { // a name cannot be used again
		if err := r.w.begin(ctx, r.w.b.Header()); err != nil {
			return changefeed.Place{}, err
		}
	}
	r.o.Tell(fmt.Sprintf("resuming after revision %d, seen %s", last.Tail.Last, last.Tail.Until.Format(time.RFC3339)))
	r.log, r.cluster, r.due = r.w.log, now.cluster, time.Now()
	r.o.Health.Set(status.TakingFull, noFullYet)
	for _, m := range backups {
		if l := index.LogOf(all, &m); l != nil && l.End() == last {
			r.o.Health.Set(status.TakingFull, "")
			r.due = m.Taken.Add(r.o.FullEvery)
			r.auth.Full.Store(authBase(&m))
			r.g.incomplete.Set(meter.Truth(len(r.gapsOf(&m)) > 0))
		}
	}
	return changefeed.Place{Revision: last.Tail.Last, Digest: last.Tail.Tail}, nil
}

// lastLog returns the log to continue, or nil if a new one must begin.
func (r *runner) lastLog(ctx context.Context, c *index.Cluster) (*changelog.Log, error) {
	last, err := c.LastLog(ctx)
	for _, unread := range c.Unreadable(time.Time{}) {
		r.o.Tell(oneLine(unread))
	}
	switch {
	case err == nil:
		return last, nil
	case errors.Is(err, objectstore.ErrDamaged):
		r.o.Tell(oneLine(err))
		return last, nil
	}
	// A later backup that this run can read shows that its key and its access are right.
	if b, unknown := c.Latest(ctx); unknown == nil && b.Log == nil {
		if snapshot, unread := r.store.Read(ctx, b.Backup.File); unread == nil {
			r.o.Tell("beginning a new log, because the last one is unreadable: " + oneLine(err))
			return nil, snapshot.Close()
		}
	}
	return nil, err
}

// begin begins a log at a revision, with the reason why it does not go on from another,
// and has a full backup taken.
func (r *runner) begin(ctx context.Context, at head, gap string) (changefeed.Place, error) {
	h := segment.Header{Cluster: r.o.Cluster, ClusterID: at.cluster, First: at.revision + 1, From: time.Now(), Gap: gap}
	h.Endpoints = r.route.Members()
	r.route.Expect(at.cluster, h.Endpoints)
	if err := r.w.begin(ctx, h); err != nil {
		return changefeed.Place{}, err
	}
	r.mu.Lock()
	r.log, r.cluster, r.due, r.rotate = r.w.log, at.cluster, time.Now(), false
	r.o.Health.Set(status.TakingFull, noFullYet)
	r.auth.Full.Store(nil)
	r.auth.Confirmed = time.Now()
	r.mu.Unlock()
	wait.Signal(r.hurry)
	return changefeed.Place{Revision: at.revision}, nil
}

// follow archives changes, and begins anew behind each gap.
func (r *runner) follow(ctx context.Context, place changefeed.Place) error {
	for {
		s := &search{runner: r}
		err := changefeed.Run(ctx, s.options(ctx), place, func(m segment.Moment) error {
			if err := s.checkContents(ctx); err != nil {
				return err
			}
			r.auth.Start(ctx, r.w.b.Header(), s.followed) // a moment shows that the cluster has the archive's history
			return r.take(ctx, m)
		})
		gap := new(changefeed.GapError)
		if !errors.As(err, &gap) && ctx.Err() == nil {
			return err // the archive's
		}
		if ctx.Err() != nil {
			late, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWords)
			defer cancel()
			if failed := r.w.finish(late); failed != nil {
				return errors.Join(err, failed)
			}
			return errors.Join(err, r.flush(late), r.w.drain(late))
		}
		if err := r.flush(ctx); err != nil {
			return err
		}
		r.o.Health.Set(status.TakingFull, noFullYet)
		if s.successor == nil {
			now, err := r.find(ctx)
			if err != nil {
				return err
			}
			s.successor = &now
		}
		next, why := r.reportGap(gap, *s.successor)
		if place, err = r.begin(ctx, next, why); err != nil {
			return err
		}
	}
}

// flush writes everything that is known, after the follower has lost its member.
func (r *runner) flush(ctx context.Context) error {
	return errors.Join(r.w.addAuth(r.auth.Stop(r.w.b.Header().Last)), r.w.flush(ctx))
}

// once tells what is the same every second, as while all members are away, once in a while.
func (r *runner) once(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.said[line]) < sayAgain {
		return
	}
	if len(r.said) > 100 {
		clear(r.said)
	}
	r.said[line] = time.Now()
	r.o.Tell(line)
}

// take archives what was seen.
func (r *runner) take(ctx context.Context, m segment.Moment) error {
	r.mu.Lock()
	rotate := r.rotate
	r.rotate = false
	r.mu.Unlock()
	if rotate {
		if err := r.w.rotate(ctx); err != nil {
			return err
		}
		r.mu.Lock()
		r.log = r.w.log
		r.mu.Unlock()
	}
	r.w.setEndpoints(r.route.Members())
	if err := r.w.add(ctx, m); err != nil {
		return err
	}
	r.o.Health.Advance()
	return nil
}

// fulls takes full backups when they are due, each of the next member.
func (r *runner) fulls(ctx context.Context) {
	for n, pause := 0, firstPause; ctx.Err() == nil; {
		r.mu.Lock()
		log, cluster, left := r.log, r.cluster, time.Until(r.due)
		r.mu.Unlock()
		if left > 0 {
			wait.System{}.Sleep(ctx, left, r.hurry)
			continue
		}
		m, err := r.full(ctx, n, log, cluster)
		n++
		if ctx.Err() != nil {
			return
		}
		r.mu.Lock()
		switch {
		case r.log != log && r.auth.Full.Load() == nil: // after a gap, the next one is due
			pause = firstPause
		case err != nil:
			pause = min(4*pause, retryFull)
			r.due = time.Now().Add(min(r.o.FullEvery, pause))
			r.o.Health.Set(status.TakingFull, "full backup failed: "+oneLine(err))
		default:
			pause = firstPause
			r.o.Health.Set(status.TakingFull, "")
			r.due, r.rotate = time.Now().Add(r.o.FullEvery), true
			r.auth.Full.Store(authBase(&m))
		}
		r.mu.Unlock()
		if err != nil {
			r.o.Tell("full backup failed: " + oneLine(err))
			r.keepSuperseded(ctx, err)
			if errors.Is(err, scratch.ErrNoRoom) || vfs.IsFull(err) {
				wait.Signal(r.pruneDue)
			}
			continue
		}
		r.o.Tell("full backup " + m.String())
		r.reportIncomplete(&m)
		r.g.full.Set(float64(m.Taken.Unix()))
		wait.Signal(r.traceDue)
		wait.Signal(r.pruneDue)
	}
}

// gapsOf returns what a full backup lacks. A break in the history has its own report, which ends when it is accepted.
func (r *runner) gapsOf(m *manifest.Manifest) []outcome.Gap {
	return manifest.NewGaps(m, manifest.Accepted{NoV2: r.o.NoV2, Break: true})
}

// reportIncomplete tells what a new full backup lacks. The run goes on, because the rest is worth having.
func (r *runner) reportIncomplete(m *manifest.Manifest) {
	gaps := r.gapsOf(m)
	r.g.incomplete.Set(meter.Truth(len(gaps) > 0))
	for _, gap := range gaps {
		r.o.Tell(fmt.Sprintf("%s: %s; %s", gap.Outcome, gap.Why, gap.Next))
	}
}

// full takes a backup from a current member. Among equals it prefers endpoint number n.
// Without a log, the backup may be of a separate history.
func (r *runner) full(ctx context.Context, n int, log string, cluster manifest.ID) (manifest.Manifest, error) {
	defer r.monitor.UsingScratch()()
	a := r.route.Current()
	n %= len(a.Endpoints)
	o := Options{Archive: r.o.Archive, Cluster: r.o.Cluster,
		Witnesses: slices.Concat(a.Endpoints[n:], a.Endpoints[:n]),
		Connect:   a.Connect, Anonymous: a.Anonymous, Known: a.Known, Tool: r.o.Tool, Log: log, logCluster: cluster, V2: a.V2, NoV2: r.o.NoV2,
		RequireQuorum: true, RequireOwner: log != ""}
	o.ReplaceCluster = log != "" && r.auth.Full.Load() == nil // the cluster was admitted when its log began
	return TakeFromBest(ctx, o, func(_ context.Context, e string) (*clientv3.Client, error) { return a.Connect(e) })
}
