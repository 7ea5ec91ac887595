package control

import (
	"context"
	"errors"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/judge/election"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
)

// compareSources refuses to start a group if a member of it would get the database of one of several members that
// differ. Members that cannot be compared hold nobody back: the group may be what they lack for a quorum.
func (g *Gate) compareSources(ctx context.Context, group []string) error {
	m, sources := g.Members, g.field.Sources(group)
	if g.Lenient || len(sources) < 2 || !election.Quorate(len(sources), len(g.field.Newest.Log.Voters)) {
		return nil
	}
	probe, err := survey.NewProbe(m.Hosts.Inventory)
	if err != nil {
		return nil //nolint:nilerr // a start needs no certificate
	}
	defer probe.Close()
	check := health.Checker{Probe: probe, Names: sources, Limits: m.Limits, Display: m.Screen}
	var views []facts.Member
	_ = m.Await(ctx, sources, ElectionTime+g.loadTime(), func() error { // those that respond are compared in any case
		views = check.Observe(ctx)
		if slices.ContainsFunc(views, func(v facts.Member) bool { return !facts.Fine(v) && !v.Cause.Barred() }) {
			return errors.New(survey.Troubles(views))
		}
		return nil
	})
	if _, err := check.SameData(ctx, views, func(string) bool { return false }); !errors.Is(err, health.ErrDiffer) {
		return context.Cause(ctx)
	}
	first := safety.Judge{File: m.File, Unfinished: m.Unfinished}.Command
	return verdict.Refuse(
		advice.Cases(
			advice.Stepsf("find out which data is right; to keep it, run %s, then %s", first("stop"),
				advice.ClusterCommand(m.File, "recover", "--from", "NAME", "--exact")),
			advice.Whenf("to start the members anyway, run %s", first("start", "--force"))),
		"the data of %s differs, and a member that is far behind would copy the leader's", strings.Join(sources, ", "))
}
