package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/client/remote"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/run/health"
	"theseus/internal/storage/storehash"
)

// verifyData waits until the members serve, and checks their releases and their data.
func (o outage) verifyData(ctx context.Context) (string, error) {
	elected := loadNote(o.log, recordElected, new(bool))
	views, err := o.await(ctx, o.log.planned(), func(views []view) {
		if !elected && hasLeader(views) {
			elected = saveNote(o.log, recordElected, true) == nil
		}
	})
	if err != nil {
		return "", err
	}
	o.serving(ctx, views)
	for _, swap := range o.log.plannedSwaps() {
		v := facts.Named(views, swap.Member)
		if runs := facts.ReleaseOf(v); v.Err == "" && !v.Server.IsZero() && !matches(runs, swap.Target) {
			return "", fmt.Errorf("%s runs the wrong version: it is %s, expected %s", v.Name, runs, swap.Target)
		}
	}
	verify := o.verifyKept
	if o.log.rebuilds() {
		verify = o.verifyRebuilt
	}
	text, err := verify(ctx, views)
	if err != nil {
		return "", err
	}
	return text, o.checkServes(ctx, views)
}

// await waits until members serve, and shows each round of responses to see. A learner of etcd before 3.6 never passes
// a health check, and need only have a leader.
func (o outage) await(ctx context.Context, members []string, see func([]view)) (views []view, err error) {
	var login health.LoginWatch
	err = o.control.Await(ctx, members, o.check.Limits.Catchup, func() (waits error) {
		views = o.check.Observe(ctx)
		see(views)
		for _, name := range members {
			if v := facts.Named(views, name); !facts.Fine(v) && (!v.Learner || v.Leader == 0) {
				waits = errors.New(facts.Trouble(v))
			}
		}
		awaited := lists.Filter(views, func(v view) bool { return !v.Learner && slices.Contains(members, v.Name) })
		return cmp.Or(login.Check(awaited...), waits)
	})
	return views, err
}

// verifyKept checks members that have started on the data that they had. It comes before any write of this run, which
// would hide a missing one.
func (o outage) verifyKept(ctx context.Context, views []view) (string, error) {
	var want safety.Result
	loadNote(o.log, recordHad, &want)
	for _, name := range o.log.planned() {
		want.Expect(safety.Expected{Name: name, State: safety.Serving})
		want.Cluster = cmp.Or(want.Cluster, hexid.ID(facts.Named(views, name).ClusterID))
	}
	j := o.judge(ctx)
	if err := cmp.Or(j.May(safety.Observe), j.Reached(want, safety.Outcome{})); err != nil {
		// A member may still be applying its log, or receiving the leader's.
		if _, err := o.check.Settle(ctx, o.log.unplanned); err != nil {
			return "", err
		}
		j = o.judge(ctx)
		if err := cmp.Or(j.May(safety.Observe), j.Reached(want, safety.Outcome{})); err != nil {
			return "", err
		}
	}
	same, err := o.check.VerifyData(ctx, j.Views, o.log.unplanned)
	if errors.Is(err, health.ErrUncompared) {
		same = "data not compared" // the end of the command tries again
	} else if err != nil {
		return "", err
	}
	if want.Revision == 0 {
		return "all members serve, " + same, nil
	}
	return fmt.Sprintf("all members serve revision %d or later, %s", want.Revision, same), nil
}

// verifyRebuilt compares the members' data with the source's.
func (o outage) verifyRebuilt(ctx context.Context, views []view) (string, error) {
	up := o.log.staged()
	var voters []dataswap.Voter
	for _, v := range views {
		if m, ok := up.Members[v.Name]; ok && (hexid.ID(v.ID) != m.ID || hexid.ID(v.ClusterID) != up.Cluster) {
			return "", verdict.Refuse(advice.Action("correct its data directory"), "%s does not run on the rebuilt data", v.Name)
		}
		o.show.Note("%s has the ID %s now", v.Name, hexid.Text(v.ID))
		if !v.Learner {
			voters = append(voters, dataswap.Voter{
				Name: v.Name, DropsTombstone: samedata.DropsTombstone(facts.ReleaseOf(v)), NoHashKV: storehash.TooOld(v),
			})
		}
	}
	compared := o.show.Blocking("comparing the members' data with the source")
	equal, err := dataswap.SameAsSource(ctx, o.control, o.check.Probe, voters, up.Result)
	compared()
	switch {
	case errors.As(err, new(dataswap.DifferentError)):
		return "", fmt.Errorf("%w: replace that member", err)
	case err != nil:
		return "", err
	case equal:
		o.check.Compared.Add(lists.Filter(views, func(v view) bool { return !v.Learner }), time.Now())
		return fmt.Sprintf("the voters' hashes equal the source's at revision %d", up.Revision), nil
	}
	o.show.Note("warning: a compaction since the start keeps the hashes from being compared with the source's")
	return o.check.VerifyData(ctx, views, func(name string) bool { return up.Members[name].Learner })
}

// checkServes tests a write, a read, a watch and a lease. An API server that stays down is no reason to undo anything.
func (o outage) checkServes(ctx context.Context, views []view) error {
	if !health.ClusterVersion(views).V2Only() {
		if err := health.Retry(ctx, health.SettleLimit, o.show, func() error { return o.wire.Touch(ctx, "") }); err != nil {
			return fmt.Errorf("canary: %w", err)
		}
	}
	for _, name := range o.log.planned() {
		if err := o.dependents.Await(ctx, name, o.host(name), o.show); err != nil {
			o.show.Note("warning: %s", remote.OneLine(err))
		}
	}
	return nil
}
