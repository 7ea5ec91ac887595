package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
	"theseus/internal/storage/storehash"
)

// verify waits until the voters serve the new data as one cluster, and the standbys follow them.
func (w swap) verify(ctx context.Context) (string, error) {
	b := w.built
	if err := RemoveStaleCopies(w.Env); err != nil {
		return "", err
	}
	client, err := probe.Dial(w.Inventory)
	if err != nil {
		return "", err
	}
	defer client.Close()
	checker := &health.Checker{Probe: client, Names: w.voting(w.Members), Limits: w.Limits, Display: w.Screen}
	var result string
	if err = w.awaitVoters(ctx); err == nil {
		result, err = w.compareHashes(ctx, checker, b)
	}
	if !errors.Is(err, dataswap.ErrOtherData) {
		judge := w.Judge(ctx, survey.Cluster{Views: checker.Observe(ctx)})
		err = cmp.Or(asFailure(judge.May(safety.Reunite)), err)
	}
	if err == nil && len(w.Standbys) > 0 {
		result, err = result+"; the standbys follow them", w.awaitStandbys(ctx, client, b.Revision)
	}
	if err != nil {
		return result, err
	}
	return result, w.Refine(func(r *safety.Result) {
		*r = w.Plan.Result // an earlier attempt may have had no login
		r.Revision, r.Auth = b.Revision, b.Auth
	})
}

// withoutLogin reduces a result to what the hosts can confirm.
func (sc scope) withoutLogin(r *safety.Result) {
	*r = safety.Result{}
	for _, name := range sc.Members {
		r.Expect(safety.Expected{Name: name, State: safety.Running})
	}
}

// awaitVoters waits until each voter completes a linearizable read.
func (w swap) awaitVoters(ctx context.Context) error {
	voters := w.voting(w.Members)
	for _, name := range voters {
		err := w.control().Await(ctx, []string{name}, w.Limits.Catchup, func() error { return w.checkServes(ctx, name) })
		if errors.Is(err, health.ErrTimedOut) { // a member with other data may be what it lacks for a quorum
			if i := slices.IndexFunc(w.lookAt(ctx, voters), site.runsOtherData); i >= 0 {
				return fmt.Errorf("%s: %w", voters[i], dataswap.ErrOtherData)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w swap) checkServes(ctx context.Context, name string) error {
	m, _ := w.Inventory.Member(name)
	_, err := survey.ReadQuorum(ctx, w.Inventory, m.Endpoint)
	if err == nil || remote.Denied(err) {
		return nil
	}
	return fmt.Errorf("%s does not serve: %w", name, err)
}

func (w swap) awaitStandbys(ctx context.Context, client *probe.Client, revision int64) error {
	err := health.Wait(ctx, w.Limits.Catchup, w.Screen, func() error {
		for _, name := range w.Standbys {
			if v := client.Look(ctx, name); v.Err != "" || !v.Learner || v.Leader == 0 || v.Revision < revision {
				return fmt.Errorf("the voters serve, but the standby %s does not follow them", name)
			}
		}
		return nil
	})
	if errors.Is(err, health.ErrTimedOut) {
		return fmt.Errorf("%w: see its log, or abandon this run and replace it", err)
	}
	return err
}

// maxDirectBytes is etcd's default quota. A store of that size is hashed from the page cache in about two seconds.
const maxDirectBytes = 2 << 30

// hashesDirectly reports whether the members may stall for their hashes, instead of sending snapshots. That is so at
// the end of the outage, because etcd has just read its whole file.
func hashesDirectly(justStarted bool, views []facts.Member) bool {
	return justStarted && !slices.ContainsFunc(views, func(v facts.Member) bool { return v.Err != "" || v.DBSize > maxDirectBytes })
}

func (w swap) compareHashes(ctx context.Context, checker *health.Checker, b built) (string, error) {
	views := checker.Observe(ctx)
	if hashesDirectly(*w.examined, views) { // the process that stops the members also starts them
		ctx = storehash.Direct(ctx)
	}
	voters := lists.Map(checker.Names, func(name string) dataswap.Voter {
		return dataswap.Voter{
			Name: name, DropsTombstone: slices.Contains(b.OldHashes, name), NoHashKV: storehash.TooOld(facts.Named(views, name)),
		}
	})
	healthy := fmt.Sprintf("%d members serve", len(voters))
	theirs := "their hashes equal"
	if len(voters) == 1 {
		healthy, theirs = "1 member serves", "its hash equals"
	}
	equal, err := dataswap.SameAsSource(ctx, w.control(), checker.Probe, voters, b.Result)
	switch {
	case errors.As(err, new(dataswap.DifferentError)):
		return "", fmt.Errorf("%w: abandon this run, and replace that member", err)
	case err != nil:
		return healthy, err
	case equal:
		w.Compared.Add(lists.Filter(views, facts.Fine), time.Now())
		return fmt.Sprintf("%s; %s the source's at revision %d", healthy, theirs, b.Revision), nil
	}
	w.Note("the members' hashes cannot be compared with the source's, because of a compaction")
	return healthy, nil // the check that ends the run compares them with each other
}
