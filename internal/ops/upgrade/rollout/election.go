package rollout

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/health"
)

// A cluster has no quorum only after it has had time for an election: electionRounds of its election
// timeout, and at least minElection.
const (
	minElection    = control.ElectionTime
	electionRounds = 5
)

// quorumLost is safety.NoQuorum, after asking the hosts of the members that do not answer.
func (f *fleet) quorumLost(ctx context.Context, views []view) bool {
	if _, led := facts.Leader(views); led {
		return false
	}
	return safety.NoQuorum(views, f.downAmong(ctx, views))
}

// downAmong returns the members that do not answer, and whose hosts say that they do not run.
func (f *fleet) downAmong(ctx context.Context, views []view) map[string]bool {
	down := map[string]bool{}
	for _, v := range views {
		down[v.Name] = v.Err != "" && f.isDown(ctx, v.Name)
	}
	return down
}

// inspect asks a member's host.
func (f *fleet) inspect(ctx context.Context, name string) (executor.State, error) {
	h := f.hosts().One(ctx, survey.Process, name)
	return h.State, h.StateErr
}

// isDown reports whether a member's host says that it does not run.
func (f *fleet) isDown(ctx context.Context, name string) bool {
	st, err := f.inspect(ctx, name)
	return err == nil && !st.Running
}

// downOrLooping is like isDown, but also counts a member that runs for only a part of each round of a crash loop.
// It takes a few seconds if the member keeps running.
func (f *fleet) downOrLooping(ctx context.Context, name string) bool {
	h := f.hosts().One(ctx, survey.Process, name)
	return h.StateErr == nil && (!h.Running || f.hosts().Loops(ctx, h))
}

// stopwatch measures how long a condition has held.
type stopwatch struct {
	limit time.Duration
	since time.Time // zero while it does not hold
}

// lasted takes one observation, and reports whether the condition has held for the limit.
func (w *stopwatch) lasted(holds bool) bool {
	switch {
	case !holds:
		w.since = time.Time{}
	case w.since.IsZero():
		w.since = time.Now()
	}
	return holds && time.Since(w.since) >= w.limit
}

// electionWatch returns a stopwatch for the time that an election may take with a member's settings.
func (f *fleet) electionWatch(ctx context.Context, name string) *stopwatch {
	st, _ := f.inspect(ctx, name) // without its settings, the minimum applies
	ms, _ := strconv.ParseUint(st.Settings().Value("election-timeout"), 10, 16)
	return &stopwatch{limit: max(minElection, electionRounds*time.Duration(ms)*time.Millisecond)}
}

// outOfQuorum reports whether stopping a member takes no quorum away, because the member or the whole
// cluster has had no leader for longer than an election takes. It waits that long once for each stop.
func (f *fleet) outOfQuorum(ctx context.Context, name string) bool {
	if f.idle[name] == nil {
		f.idle[name] = f.electionWatch(ctx, name)
	}
	lasted := false
	_ = health.Poll(ctx, math.MaxInt64, f.show, func() error { // the stopwatch sets the limit
		views := f.check.Observe(ctx)
		out := safety.LacksLeader(facts.Named(views, name)) || f.quorumLost(ctx, views)
		if lasted = f.idle[name].lasted(out); lasted || !out {
			return nil
		}
		return fmt.Errorf("%s is not part of a quorum: waiting for an election", name)
	})
	return lasted
}
