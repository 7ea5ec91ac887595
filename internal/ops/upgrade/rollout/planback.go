package rollout

// This file asks the hosts for the facts of a rollback, and the planner for its steps.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
)

// backPlanner finds the steps of a rollback, checks them, and has the operator agree to them.
type backPlanner struct {
	o        *RunOptions
	show     *display.Screen
	check    *health.Checker
	req      *request
	ledger   *ledger
	fleet    *fleet
	walker   *walker
	dialog   *dialog
	advisor  *advisor
	v2       *v2Keys
	programs *programs
	guard    *guard
	changes  *changes
	outages  *outages
}

// recorded returns the upgrade that this rollback undoes.
func (r *backPlanner) recorded() recorded {
	p := r.ledger.plan
	p.Steps = r.ledger.steps
	return recorded{Run: fromhosts.Run{Plan: p, Records: r.ledger.j.Records, Progress: r.ledger.p}, only: r.req.member}
}

// findWay plans the rollback. At a terminal, it offers a route that needs the operator's choice.
func (r *backPlanner) findWay(ctx context.Context, views []view) way {
	u := r.recorded()
	id := fmt.Sprintf("r%d", len(r.ledger.j.Records))
	f, err := r.factsBack(ctx, u, views)
	if err != nil {
		return way{refuse: err.Error() + ". Nothing was changed"}
	}
	back, obstacle := r.planWith(ctx, f)
	if via := obstacle.Offer; via != "" && r.req.via == "" && r.dialog.reviews() {
		r.show.Clear()
		if r.o.Ask(fmt.Sprintf("%s.\n--via %s %s. Go back that way?", obstacle.Why, via, via.Cost())) {
			r.req.via = via
			back, obstacle = r.planWith(ctx, f)
		}
	}
	if obstacle.Code == finding.RestartUnsafe.String() {
		obstacle.Why += "; make that member able to start, or run " + advice.ClusterCommand(r.req.file, "recover").String()
	}
	if obstacle.Why != "" {
		return way{refuse: obstacle.Why + ". Nothing was changed"}
	}
	legs := map[string][]plan.Step{}
	for name := range f.Back.Members {
		legs[name] = u.legs(name)
	}
	if r.req.member == "" {
		back.Steps = append(back.Steps, plan.Step{Kind: plan.Finish, Why: finishWhy, WayBack: plan.NothingDone})
	}
	return wayOf(id, back, r.ledger.steps, legs)
}

// planWith calls the planner, and puts Theseus on the hosts if the route needs it. The remark is zero unless it blocks.
func (r *backPlanner) planWith(ctx context.Context, f plan.Facts) (plan.Plan, plan.Remark) {
	f.ViaTheseus, f.ViaSnapshot = r.req.via == plan.ViaTheseus, r.req.via == plan.ViaSnapshot
	back, remarks := plan.Make(f)
	if slices.ContainsFunc(remarks, func(x plan.Remark) bool { return x.Code == finding.HopMissing.String() }) {
		theseus, err := r.theseus(ctx)
		if err != nil {
			return back, plan.Remark{Why: remote.OneLine(err)}
		}
		f.Hops = []plan.Target{theseus}
		back, remarks = plan.Make(f)
	}
	return back, lists.First(remarks, func(x plan.Remark) bool { return x.Severity == finding.Block })
}

// theseus puts Theseus on the hosts. A caller that cannot do so relies on the copy that the upgrade has used.
func (r *backPlanner) theseus(ctx context.Context) (plan.Target, error) {
	if r.o.InstallTheseus != nil {
		r.show.Clear()
		return r.o.InstallTheseus(ctx)
	}
	for _, s := range r.ledger.steps {
		if s.Kind == plan.Swap && s.Target.Theseus {
			return *s.Target, nil
		}
	}
	return plan.Target{}, errors.New("no Theseus program is given for the hosts")
}

// factsBack returns the facts of a rollback, without the route that the operator has chosen.
func (r *backPlanner) factsBack(ctx context.Context, u recorded, views []view) (plan.Facts, error) {
	for _, s := range r.ledger.steps {
		switch moves := s.Kind == plan.Swap && !r.ledger.removed[s.Member] && u.goesBack(s.Member); {
		case moves && s.Before == nil:
			return plan.Facts{}, errors.New(noEarlierProgram(s.Member))
		case moves && r.fleet.executors[s.Member] == nil:
			return plan.Facts{}, fmt.Errorf("member %q has no host in the inventory", s.Member)
		}
	}
	back := u.back(observe(ctx, r.fleet.inv, r.fleet.w, views).Pin)
	_, led := facts.Leader(views)
	hosts := r.fleet.hosts()
	f := plan.Facts{Cluster: r.ledger.plan.Cluster, Back: &back}
	for _, m := range wait.Collect(views, func(v view) sighting { return sight(ctx, hosts, v, !led) }) {
		f.Members = append(f.Members, m.view)
		legs := u.legs(m.Name)
		if len(legs) == 0 || legs[0].Before == nil || r.ledger.removed[m.Name] {
			continue
		}
		origin := legs[0].Before
		if u.goesBack(m.Name) {
			origin = r.programs.previous(ctx, legs[0])
		}
		m.byHand = r.fleet.byHand(m.Name) != nil
		back.Members[m.Name] = u.history(m, *origin)
	}
	back.Leaderless = !back.Partial && !plan.KnownDown(f.Members) && r.leaderless(ctx, views)
	return f, nil
}

// leaderless reports whether members respond, and are without a quorum for longer than an election takes.
func (r *backPlanner) leaderless(ctx context.Context, views []view) bool {
	waiting, ok := lists.Find(views, safety.LacksLeader)
	return ok && r.fleet.quorumLost(ctx, views) && r.fleet.outOfQuorum(ctx, waiting.Name) && r.fleet.quorumLost(ctx, r.check.Observe(ctx))
}

// sight asks a member's host what it runs. With data, it also reads the versions in its data.
func sight(ctx context.Context, hosts survey.Hosts, v view, data bool) sighting {
	h := hosts.One(ctx, survey.Process, v.Name)
	m := sighting{view: v, read: h.StateErr == nil, program: h.State.Program, release: facts.ReleaseOf(v)}
	if m.Running = h.Running; !m.read {
		m.HostErr = remote.OneLine(h.StateErr)
	}
	if m.read && data {
		gather.AddOffline(ctx, hosts, &m.view)
	}
	if !m.read || v.Err == "" {
		return m
	}
	if o := m.Offline; o != nil {
		m.release, m.unfit = o.Program, o.ProgramErr != ""
		return m
	}
	ctx, cancel := context.WithTimeout(ctx, probe.HostTimeout)
	defer cancel()
	var err error
	m.release, err = hosts.Release(ctx, v.Name)
	m.unfit = err != nil && !h.Running && !errors.Is(err, launch.ErrOpaque) && ctx.Err() == nil
	return m
}
