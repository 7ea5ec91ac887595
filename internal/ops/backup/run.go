package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"

	"theseus/archive"
	"theseus/follow"
	"theseus/internal/hexid"
	"theseus/internal/wait"
	"theseus/segment"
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
	V2        V2Options    // for the v2 data of full backups; v2 changes between them are not archived
	Tell      func(string) // one line for each thing that happens; from any goroutine
}

const (
	retryFull = time.Minute // before a full backup that failed is taken again, at the most
	lastWords = 10 * time.Second
	sayAgain  = 5 * time.Minute
	maxLeases = 200 // of which one segment asks how long they live
)

// runner is one Run.
type runner struct {
	o     RunOptions
	store archive.Store
	w     writer
	g     gauges
	auth  authWatcher

	proving sync.Mutex // nothing is removed while it is read

	mu     sync.Mutex
	log    string    // the writer's, for the next full backup
	due    time.Time // of the next full backup
	rotate bool      // one was taken: the writer goes on in a new log
	hurry  chan struct{}

	said map[string]time.Time // what was told last, by the follower's goroutine

	side *clientv3.Client // for small questions; the writer's
	asks int
}

// Run backs a cluster up until ctx ends: full backups as Take makes them, and between them
// every change. It goes on where the archive ends. What is missing there, as it was
// compacted meanwhile, is named in the archive, and a full backup is taken at once.
func Run(ctx context.Context, o RunOptions) error {
	o.FullEvery, o.Lag = cmp.Or(o.FullEvery, 6*time.Hour), cmp.Or(o.Lag, time.Second)
	if !plainName().MatchString(o.Cluster) || len(o.Cluster) > maxClusterName {
		return fmt.Errorf("invalid cluster name %q: use letters, digits, dots and dashes", o.Cluster)
	}
	store, err := openArchive(o.Archive)
	if err == nil {
		err = store.Ready(ctx)
	}
	if err != nil {
		return err
	}
	r := &runner{o: o, store: store, hurry: make(chan struct{}, 1), said: map[string]time.Time{}}
	r.g = newGauges(o.Care, o.Cluster)
	r.w = writer{store: store, written: r.g.reached, lag: o.Lag - beat(o.Lag), tell: o.Tell, ttl: r.timesToLive, auth: r.auth.take}
	r.auth.o = &r.o
	place, err := r.resume(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var fulls sync.WaitGroup
	defer r.closeSide()
	defer fulls.Wait()
	defer cancel()
	defer r.auth.stop(0)
	fulls.Go(func() { r.fulls(ctx) })
	fulls.Go(func() { r.proofs(ctx) })
	fulls.Go(func() { r.packs(ctx) })
	return r.follow(ctx, place)
}

// beat is how often the writer hears something, be it that nothing has happened: what is
// old enough at a beat is written, so that lag is kept.
func beat(lag time.Duration) time.Duration { return min(lag/2, time.Second) }

// now asks one member after the other for the cluster's id and newest revision.
func (r *runner) now(ctx context.Context) (id hexid.ID, revision int64, err error) {
	for round := 0; ; round++ {
		for _, endpoint := range r.o.Endpoints {
			if id, revision, err = r.ask(ctx, endpoint); err == nil || errors.Is(err, ErrOtherCluster) {
				return id, revision, err
			}
			if refused := new(rpctypes.EtcdError); errors.As(err, refused) && (refused.Code() == codes.InvalidArgument || refused.Code() == codes.PermissionDenied) {
				return 0, 0, fmt.Errorf("query %s: %w: set --user and --password-file to a user with the root role", endpoint, err)
			}
			if ctx.Err() != nil {
				return 0, 0, context.Cause(ctx)
			}
			if round == 0 {
				r.o.Tell(fmt.Sprintf("%s is not responding: %s", endpoint, oneLine(err)))
			}
		}
		wait.Pause(ctx, firstPause)
	}
}

// ask returns the cluster's ID and newest revision, unless its name in the archive belongs to another.
func (r *runner) ask(ctx context.Context, endpoint string) (id hexid.ID, revision int64, err error) {
	cli, err := r.o.Connect(endpoint)
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = cli.Close() }()
	t := &taking{o: Options{Archive: r.o.Archive, Cluster: r.o.Cluster, Source: cli, Endpoint: endpoint}}
	if err := t.confirm(ctx); err != nil {
		return 0, 0, err
	}
	if err := t.ask(ctx); err != nil {
		return 0, 0, err
	}
	return t.m.ClusterID, t.floor, t.admit(ctx)
}

// resume finds where the archive ends, or begins a log.
func (r *runner) resume(ctx context.Context) (follow.Place, error) {
	all, err := logs(ctx, r.store)
	if errors.Is(err, errDamaged) {
		r.o.Tell(oneLine(err))
	} else if err != nil {
		return follow.Place{}, fmt.Errorf("find the end of the archive: %w", err)
	}
	var last *Log
	for _, l := range all {
		if l.Head.Cluster == r.o.Cluster && l.next == nil && (last == nil || l.Tail.Until.After(last.Tail.Until)) {
			last = l
		}
	}
	backups, err := List(ctx, r.o.Archive)
	if err != nil {
		r.o.Tell(oneLine(err))
	}
	r.g.resumed(r.o.Cluster, backups, last) // now, because the cluster may be down for long
	id, revision, err := r.now(ctx)
	if err != nil {
		return follow.Place{}, err
	}
	switch {
	case last == nil:
		return r.begin(ctx, id, revision, "")
	case last.Tail.ClusterID != id:
		r.g.gaps.Inc()
		return r.begin(ctx, id, revision, fmt.Sprintf("the cluster ID has changed: it is %s and was %s", id, last.Tail.ClusterID))
	}
	r.w.resume(last)
	r.auth.confirmed = last.Tail.Until
	if last.cut { // a name cannot be used again
		if err := r.w.begin(ctx, r.w.b.Header()); err != nil {
			return follow.Place{}, err
		}
	}
	r.o.Tell(fmt.Sprintf("resuming after revision %d, seen %s", last.Tail.Last, last.Tail.Until.Format(time.RFC3339)))
	r.log, r.due = r.w.log, time.Now()
	for _, m := range backups {
		if l := logOf(all, &m); l != nil && l.end() == last {
			r.due = m.Taken.Add(r.o.FullEvery)
			r.auth.full.Store(&m)
		}
	}
	return follow.Place{Revision: last.Tail.Last, Digest: last.Tail.Tail}, nil
}

// begin begins a log at a revision, with the reason why it does not go on from another,
// and has a full backup taken.
func (r *runner) begin(ctx context.Context, id hexid.ID, revision int64, gap string) (follow.Place, error) {
	if err := r.w.begin(ctx, segment.Header{Cluster: r.o.Cluster, ClusterID: id, First: revision + 1, From: time.Now(), Gap: gap}); err != nil {
		return follow.Place{}, err
	}
	r.mu.Lock()
	r.log, r.due, r.rotate = r.w.log, time.Now(), false
	r.auth.full.Store(nil)
	r.auth.confirmed = time.Now()
	r.mu.Unlock()
	wait.Signal(r.hurry)
	return follow.Place{Revision: revision}, nil
}

// follow archives changes, and begins anew behind each gap.
func (r *runner) follow(ctx context.Context, place follow.Place) error {
	for {
		var followed string
		err := follow.Run(ctx, follow.Options{Endpoints: r.o.Endpoints, Connect: r.o.Connect, Beat: beat(r.o.Lag), Tell: func(endpoint string, revision int64, why error) {
			if why == nil {
				followed = endpoint
				r.o.Tell(fmt.Sprintf("following %s from revision %d", endpoint, revision+1))
				return
			}
			r.once(fmt.Sprintf("lost %s, trying another member: %s%s", endpoint, oneLine(why), loginHint(why)))
			_ = r.flush(ctx) // fails with ctx only, or again
		}}, place, func(m segment.Moment) error {
			r.auth.start(ctx, r.w.b.Header(), followed) // a moment shows that the cluster has the archive's history
			return r.take(ctx, m)
		})
		gap := new(follow.GapError)
		if !errors.As(err, &gap) && ctx.Err() == nil {
			return err // the archive's
		}
		if ctx.Err() != nil {
			late, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWords)
			defer cancel()
			return errors.Join(err, r.flush(late))
		}
		if err := r.flush(ctx); err != nil {
			return err
		}
		id, revision, err := r.now(ctx)
		if err != nil {
			return err
		}
		why := fmt.Sprintf("changes are missing after revision %d: %s", gap.After, gap.Why)
		r.o.Tell(fmt.Sprintf("GAP: %s; they cannot be recovered; taking a full backup now", why))
		r.g.gaps.Inc()
		if place, err = r.begin(ctx, id, revision, why); err != nil {
			return err
		}
	}
}

// flush writes everything that is known, after the follower has lost its member.
func (r *runner) flush(ctx context.Context) error {
	return errors.Join(r.w.addAuth(r.auth.stop(r.w.b.Header().Last)), r.w.flush(ctx))
}

// once tells what is the same every second, as while all members are away, once in a while.
func (r *runner) once(line string) {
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
	return r.w.add(ctx, m)
}

// fulls takes full backups when they are due, each of the next member.
func (r *runner) fulls(ctx context.Context) {
	for n := 0; ctx.Err() == nil; {
		r.mu.Lock()
		log, left := r.log, time.Until(r.due)
		r.mu.Unlock()
		if left > 0 {
			wait.System{}.Sleep(ctx, left, r.hurry)
			continue
		}
		m, err := r.full(ctx, n, log)
		n++
		if ctx.Err() != nil {
			return
		}
		r.mu.Lock()
		if err != nil {
			r.due = time.Now().Add(min(r.o.FullEvery, retryFull))
		} else if r.log == log { // else there was a gap meanwhile, and the next one is due already
			r.due, r.rotate = time.Now().Add(r.o.FullEvery), true
			r.auth.full.Store(&m)
		}
		r.mu.Unlock()
		if err != nil {
			r.o.Tell("full backup failed: " + oneLine(err))
			continue
		}
		r.o.Tell("full backup " + m.String())
		r.taken(ctx, &m)
	}
}

// full takes a backup from a current member. Among equals it prefers endpoint number n.
func (r *runner) full(ctx context.Context, n int, log string) (Manifest, error) {
	n %= len(r.o.Endpoints)
	o := Options{Archive: r.o.Archive, Cluster: r.o.Cluster,
		Witnesses: slices.Concat(r.o.Endpoints[n:], r.o.Endpoints[:n]),
		Connect:   r.o.Connect, Tool: r.o.Tool, Log: log, V2: r.o.V2}
	return TakeFromBest(ctx, o, func(_ context.Context, e string) (*clientv3.Client, error) { return r.o.Connect(e) })
}

// timesToLive asks how long leases live, as far as that is quick. What is not known stays 0.
func (r *runner) timesToLive(ctx context.Context, leases map[hexid.ID]int64) {
	ctx, cancel := context.WithTimeout(ctx, r.o.Lag)
	defer cancel()
	if r.side == nil {
		cli, err := r.o.Connect(r.o.Endpoints[r.asks%len(r.o.Endpoints)])
		if r.asks++; err != nil {
			return
		}
		r.side = cli
	}
	n := 0
	for id := range leases {
		if n++; n > maxLeases {
			return
		}
		a, err := r.side.TimeToLive(ctx, clientv3.LeaseID(id))
		if err != nil {
			r.closeSide() // another member next time
			return
		}
		leases[id] = max(a.GrantedTTL, 0)
	}
}

func (r *runner) closeSide() {
	if r.side != nil {
		_ = r.side.Close()
		r.side = nil
	}
}
