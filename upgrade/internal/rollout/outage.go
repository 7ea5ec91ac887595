package rollout

import (
	"context"
	"slices"
	"strconv"
	"time"

	"theseus/glance"
	"theseus/internal/ops/health"
	"theseus/internal/ops/quorum"
	"theseus/internal/ops/survey"
	"theseus/upgrade/host"
	"theseus/upgrade/plan"
)

// A cluster has no quorum only after it has had time for an election: electionRounds of its election
// timeout, and at least minElection.
const (
	minElection    = 15 * time.Second
	electionRounds = 5
)

// leaderless reports whether a member says that it has no leader. One that does not answer may have one.
func leaderless(v view) bool { return v.Err == "" && v.Leader == 0 }

// noQuorum reports whether the cluster is known to have no quorum: by every member list, so many
// voters are leaderless or down that the rest are too few. down are those whose host says so.
func noQuorum(views []view, down map[string]bool) bool {
	known := false
	for _, source := range views {
		if glance.Trouble(source) == "" {
			return false
		}
		if source.Err != "" || len(source.Sees) == 0 {
			continue
		}
		voters, possible := 0, 0
		for _, p := range source.Sees {
			if p.Learner {
				continue
			}
			if voters++; !excluded(views, down, p) {
				possible++
			}
		}
		if possible >= quorum.Size(voters) {
			return false
		}
		known = true
	}
	return known
}

// excluded reports whether a voter is known to be part of no quorum.
func excluded(views []view, down map[string]bool, p plan.Peer) bool {
	return slices.ContainsFunc(views, func(v view) bool {
		return (leaderless(v) && v.ID == p.ID) || (v.Err != "" && v.Name == p.Name && down[v.Name])
	})
}

// cannotElect reports whether enough voters for a quorum are up, and still have no leader. A single
// voter does not count: it has no leader while it replays its log.
func cannotElect(views []view) bool {
	up, voters := 0, 0
	for _, v := range views {
		if leaderless(v) && !v.Learner {
			up++
		}
		voters = max(voters, len(slices.DeleteFunc(slices.Clone(v.Sees), func(p plan.Peer) bool { return p.Learner })))
	}
	return voters > 1 && up >= quorum.Size(voters)
}

// quorumLost is noQuorum, after asking the hosts of the members that do not answer.
func (r *run) quorumLost(ctx context.Context, views []view) bool {
	if _, led := glance.Leader(views); led {
		return false
	}
	down := map[string]bool{}
	for _, v := range views {
		down[v.Name] = v.Err != "" && r.isDown(ctx, v.Name)
	}
	return noQuorum(views, down)
}

// inspect asks a member's host.
func (r *run) inspect(ctx context.Context, name string) (host.State, error) {
	h := guard{r}.hosts().One(ctx, survey.Process, name)
	return h.State, h.StateErr
}

// isDown reports whether a member's host says that it does not run.
func (r *run) isDown(ctx context.Context, name string) bool {
	st, err := r.inspect(ctx, name)
	return err == nil && !st.Running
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
func (r *run) electionWatch(ctx context.Context, name string) *stopwatch {
	st, _ := r.inspect(ctx, name) // without its settings, the minimum applies
	ms, _ := strconv.ParseUint(st.Settings().Value("election-timeout"), 10, 16)
	return &stopwatch{limit: max(minElection, electionRounds*time.Duration(ms)*time.Millisecond)}
}

// outOfQuorum reports whether stopping a member takes no quorum away, because the member or the whole
// cluster has had no leader for longer than an election takes. It waits that long once for each stop.
func (r *run) outOfQuorum(ctx context.Context, name string) bool {
	if r.idle[name] == nil {
		r.idle[name] = r.electionWatch(ctx, name)
	}
	for {
		views := r.check.Observe(ctx)
		out := leaderless(health.Named(views, name)) || r.quorumLost(ctx, views)
		if lasted := r.idle[name].lasted(out); lasted || !out {
			return lasted
		}
		r.show.Waiting("%s is not part of a quorum: waiting for an election", name)
		if health.Pause(ctx, health.PollEvery) != nil {
			return false
		}
	}
}
