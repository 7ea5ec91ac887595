package judge

import (
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/judge/quorum"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/upgrade/plan"
	"theseus/test/sim/judge/model"
)

// planner carries out the plans of `theseus upgrade`, with the rules of packages quorum, election, replica and samedata.
// Package rollout mixes its own decisions with I/O, so they are not judged: after a failed step or a kill, this plans
// again. It gives no advice.
type planner struct {
	*Session
	target model.Version
	served model.Set // the members that served when they were stopped
}

func upgradeByPlans(target model.Version) Command {
	return Command{Name: "upgrade", Run: func(s *Session) Ending {
		p := planner{Session: s, target: target}
		for range 8 {
			f := gathered(s.Observe(), target)
			if plan.Blocked(plan.Check(f)) {
				break
			}
			made, _ := plan.Make(f)
			if len(made.Steps) == 0 {
				return Ending{Success: !slices.ContainsFunc(f.Members, func(m facts.Member) bool { return !facts.Fine(m) })}
			}
			if made.Steps[0].Kind != plan.Backup && !p.canRebuild(made) {
				break
			}
			_ = slices.ContainsFunc(made.Steps, func(step plan.Step) bool { return !p.do(step) })
		}
		return Ending{}
	}}
}

// canRebuild is the check before an outage.
func (p *planner) canRebuild(made plan.Plan) bool {
	_, found := p.source()
	return found || !slices.ContainsFunc(made.Steps, func(s plan.Step) bool { return s.Kind == plan.Rebuild })
}

func (p *planner) source() (i int, found bool) {
	c := p.Observe()
	choice := replica.Choose(copies(c, c.All()))
	return number(choice.Source), choice.Source != "" && choice.Conflict == "" && choice.Complete
}

// do takes a step, and reports whether it has succeeded.
func (p *planner) do(s plan.Step) bool {
	i, c := number(s.Member), p.Observe()
	switch s.Kind {
	case plan.Gate, plan.VerifyData:
		return slices.ContainsFunc(c.All().List(), c.Serves) && !differ(c, c.All())
	case plan.Stop:
		if c.Serves(i) {
			if p.served |= model.Only(i); !quorum.MayStop(gathered(c, p.target).Members, s.Member).Allowed() {
				return false
			}
		}
		p.Stop(i)
	case plan.StopAll:
		p.StopAll()
	case plan.Swap:
		for program, t := range releases {
			if t.Binary == s.Target.Binary {
				return p.Install(i, program)
			}
		}
	case plan.Start:
		if _, led := c.Leader(model.Home); led || p.served.Has(i) {
			p.Start(model.Only(i))
			return true
		}
		return startInOrder(p.Session, model.Only(i))
	case plan.StartAll:
		return startInOrder(p.Session, c.All()&^setOf(s.Without))
	case plan.Ready:
		return p.Wait(i)
	case plan.Lower:
		return p.Lower(model.Home)
	case plan.Rebuild:
		_, found := p.source()
		return found
	case plan.SwitchData:
		source, found := p.source()
		return found && p.Rebuild(source, p.target)
	}
	return true
}

// startInOrder starts members as package election admits them, and reports whether it has started all.
func startInOrder(s *Session, pending model.Set) bool {
	for pending != 0 {
		c := s.Observe()
		field := electionField(c)
		start, hold := field.Admit(namesOf(pending))
		for _, name := range hold {
			s.Stop(number(name))
		}
		if len(start) == 0 || differ(c, setOf(field.Sources(start))) {
			return false
		}
		s.Start(setOf(start))
		pending &^= setOf(start)
	}
	return true
}

// differ reports whether the hashes of some members that serve differ.
func differ(c model.Cluster, among model.Set) bool {
	asked := lists.Filter(gathered(c, model.Old).Members, func(m facts.Member) bool { return facts.Fine(m) && among.Has(number(m.Name)) })
	return len(samedata.Judge(samedata.Hashed(asked)).Different) > 0
}
