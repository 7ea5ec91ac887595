package health

// This file observes a cluster until it is in the state that a plan has promised.

import (
	"context"
	"errors"
	"slices"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/display"
	"theseus/internal/storage/storehash"
)

// patience outlasts an election, and a member that is applying the end of its log.
const patience = 20 * time.Second

// doubtRetries is how often the members are compared again after a suspicion, which writes alone can cause.
const doubtRetries = 3

// Verifier compares a cluster with a result.
type Verifier struct {
	Hosts  survey.Hosts
	Judge  safety.Judge // without its Cluster
	Limits facts.Limits
	Screen *display.Screen
	// Probe and Look, if set, ask the members. By default they are asked on new connections.
	Probe Probe
	Look  func(context.Context) survey.Cluster
	// Compared has the members whose data was found equal since they last started. Large ones are not read again.
	Compared probe.Compared
}

// Verify is the check after a step or an undo. It returns nil once the members that want acts on are as it says, and
// otherwise says how they differ. It reads no hashes.
func (v Verifier) Verify(ctx context.Context, want safety.Result) error {
	want.Others = nil
	return v.await(ctx, want, func(v Verifier) error {
		_, err := v.Judge.Agree(want, v.compareStatuses(ctx))
		return err
	})
}

// Conclude is the check that ends every command which changes a cluster: each member of the goal serves, and all have
// the same data. The error is about the members that the plan acts on. The gaps are about the others, and about what
// could not be checked. The end of ctx interrupts only the reading of large stores.
func (v Verifier) Conclude(ctx context.Context, goal safety.Result) (gaps []outcome.Gap, err error) {
	steady := context.WithoutCancel(ctx)
	err = v.await(steady, goal, func(v Verifier) (err error) {
		gaps, err = v.compareData(ctx, goal)
		var hosts []survey.Host
		if failing := v.Judge.Failing(goal); len(failing) > 0 {
			hosts = v.Hosts.Some(steady, survey.Data, failing)
		}
		gaps = append(v.Judge.Shortfalls(goal, hosts), gaps...)
		return err
	})
	return gaps, err
}

// await waits until the cluster is in the state want. Unless all members are stopped or one that the plan acts on
// falls short, it then calls then with a Verifier that has the last observation.
func (v Verifier) await(ctx context.Context, want safety.Result, then func(Verifier) error) error {
	if v.Look == nil && !want.AllStopped() {
		probe, err := survey.NewProbe(v.Hosts.Inventory)
		if err != nil {
			return err
		}
		defer probe.Close()
		v.Probe, v.Look = probe, probe.Cluster
	}
	var names []string
	for _, e := range want.Members {
		if e.NeedsHost() {
			names = append(names, e.Name)
		}
	}
	down := func(h survey.Host) bool {
		return h.StateErr == nil && !h.Running && want.Member(h.Name).State != safety.Stopped
	}
	var unmet error
	_ = Poll(ctx, min(patience, v.Limits.Catchup), v.Screen, func() error { // the last observation decides
		found := safety.Outcome{Hosts: v.Hosts.Some(ctx, survey.Definition, names)}
		wasBehind := v.Judge.Behind(want)
		if !want.AllStopped() {
			v.Judge.Cluster = v.Look(ctx)
		}
		if want.Auth != "" {
			found.Auth, found.AuthErr = survey.ReadAuth(ctx, v.Hosts.Inventory, v.Judge.Cluster)
		}
		unmet = v.Judge.Reached(want, found)
		// A later look might catch a crash loop while it runs, or count new writes for the missing ones.
		if slices.ContainsFunc(found.Hosts, down) || (wasBehind && v.Judge.Behind(want)) {
			return Final(unmet)
		}
		if gaps := v.Judge.Shortfalls(want, nil); unmet == nil && len(gaps) > 0 {
			return errors.New(gaps[0].Why)
		}
		return unmet
	})
	if unmet != nil || want.AllStopped() {
		return unmet
	}
	return then(v)
}

// compareStatuses finds the members whose revisions or member lists differ, and warns of them.
func (v Verifier) compareStatuses(ctx context.Context) samedata.Result {
	look := func([]facts.Member) []facts.Member { return v.Look(ctx).Views }
	found := samedata.Observe(v.Judge.Views, look)
	for n := 0; n < doubtRetries && len(found.Unknown) > 0; n++ {
		found = samedata.Observe(look(nil), look)
	}
	if v.Screen == nil {
		return found
	}
	for _, f := range found.Different {
		v.Screen.Note("warning: the data of %s differs: %s", f.Name, f.Why)
	}
	for _, f := range found.Unknown {
		v.Screen.Note("warning: the data of %s may differ: %s", f.Name, f.Why)
	}
	return found
}

// compareData compares the members of the goal that serve: by their statuses, and unless those differ, by hashes.
func (v Verifier) compareData(ctx context.Context, goal safety.Result) ([]outcome.Gap, error) {
	steady := context.WithoutCancel(ctx)
	gaps, err := v.Judge.Agree(goal, v.compareStatuses(steady))
	if err != nil || outcome.Of(gaps...).Outcome == outcome.Incomplete {
		return gaps, err
	}
	// The link to a standby may be slow, so a large learner is read only by a command that acts on it.
	views := lists.Filter(v.Judge.ToCompare(goal), func(m View) bool {
		return !m.Learner || !storehash.Large(m) || goal.ActsOn(m.Name)
	})
	if !slices.ContainsFunc(views, storehash.Large) {
		ctx = steady
	}
	c := Checker{Probe: v.Probe, Names: Names(views), Limits: v.Limits, Display: v.Screen, Compared: v.Compared}
	c.DespiteAlarms = true
	result, err := c.verifyData(ctx, views, func(string) bool { return false })
	switch {
	case errors.Is(err, ErrDiffer):
		return v.Judge.Agree(goal, samedata.Result{Different: result.different})
	case err != nil:
		result.unknown = "interrupted"
	case result.unknown == "":
		return gaps, nil
	}
	return append(gaps, v.Judge.Uncompared(ErrUncompared.Error()+": "+result.unknown, result.denied)), nil
}
