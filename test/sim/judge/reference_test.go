package judge

import (
	"slices"

	"theseus/internal/ops/judge/replica"
	"theseus/test/sim/judge/model"
)

// reference is the least engine that meets the rules. It takes the order of a start from package election, and the
// source of a rebuild from package replica. A flaw makes it a test of the judge.
type reference struct {
	target model.Version
	outage bool   // is accepted
	from   string // the source that the operator has named
	flaw   flaw
}

// flaw is a fault of Theseus 0.9.0.
type flaw string

const (
	startsTogether flaw = "starts all members together"
	takesAnyNewest flaw = "rebuilds from a newest log, whatever its values"
	waitsForEach   flaw = "waits for each member before it starts the next"
)

func (r reference) command() Command {
	name := "upgrade"
	if r.from != "" {
		name += " --from " + r.from
	}
	if r.outage {
		name += " --accept-outage"
	}
	return Command{Name: name, AcceptsOutage: r.outage, Run: r.run}
}

func (r reference) run(s *Session) Ending {
	for {
		c := s.Observe()
		own := c.Where(func(m model.Member) bool {
			return !m.Gone() && (len(c.Members) == 1 || m.Log[0].Voters == c.All())
		})
		if own == 0 {
			return Ending{}
		}
		id := c.Members[own.List()[0]].Applied().Cluster
		leader, _ := c.Leader(id)
		serves := c.Serving(id) != 0
		if serves && r.arrived(c, id, c.Members[leader]) {
			return Ending{Success: true}
		}
		source, ways := r.source(c, own)
		switch {
		case source < 0:
			return Ending{Instead: ways}
		case serves && c.Members[leader].Value == c.Members[source].Value && c.Members[leader].Log.Has(c.Members[source].Applied()):
			r.roll(s, c, id)
		case serves && !r.outage:
			r.outage = true
			return Ending{Instead: []Command{r.command()}}
		default:
			r.restartAll(s, c, own, source)
		}
	}
}

func (r reference) arrived(c model.Cluster, id model.ClusterID, leader model.Member) bool {
	there := c.Where(func(m model.Member) bool { return m.Program.Version == r.target && m.Value == leader.Value })
	return c.Serving(id)&there == c.All() && leader.Applied().Version == r.target
}

// source returns the member whose data counts. If only the operator can choose, it returns -1, and the commands that
// give up nothing.
func (r reference) source(c model.Cluster, own model.Set) (i int, ways []Command) {
	all := copies(c, own)
	if r.flaw == takesAnyNewest {
		slices.Reverse(all)
		return number(slices.MaxFunc(all, func(a, b replica.Copy) int { return a.Log.Compare(b.Log) }).Name), nil
	}
	choice := replica.Choose(all)
	for _, x := range all {
		if x.Doubt != "" || choice.Outvoted[x.Name] != "" {
			continue
		}
		if len(replica.Losses(x, all, choice)) > 0 && !hasAllWrites(c, own, c.Members[number(x.Name)]) {
			continue
		}
		if x.Name == r.from || (x.Name == choice.Source && choice.Conflict == "") {
			return number(x.Name), nil
		}
		named := r
		named.from = x.Name
		ways = append(ways, named.command())
	}
	return -1, ways
}

// hasAllWrites reports whether a member has the writes of some others, and the value of most. [replica.Losses] also
// counts another history that has only elections of its own.
func hasAllWrites(c model.Cluster, others model.Set, source model.Member) bool {
	count := func(test func(model.Member) bool) int { return (others & c.Where(test)).Len() }
	lacks := func(e *model.Entry) bool { return e.Write && !source.Log.Has(e) }
	agree := count(func(m model.Member) bool { return m.Value == source.Value })
	return count(func(m model.Member) bool { return slices.ContainsFunc(m.Log, lacks) }) == 0 &&
		2*agree > count(func(m model.Member) bool { return m.Value != 0 })
}

// roll takes one step in a cluster that serves: it brings back a member, restarts one, or lowers the version.
func (r reference) roll(s *Session, c model.Cluster, id model.ClusterID) {
	at, _ := c.Leader(id)
	leader := c.Members[at]
	state := leader.Applied()
	next := max(state.Version, min(r.target, state.Version+1))
	if state.Version == model.Undecided {
		next = leader.Program.Version
	} else if state.Lowered {
		next = state.Version
	}
	usable := c.Where(func(m model.Member) bool {
		return !m.Gone() && leader.Log.Has(m.Applied()) && m.Value == leader.Value && m.Applied().Version == state.Version
	}) & state.Voters
	down, wrong := c.All()&^c.Serving(id), c.All()&^usable
	behind := c.Where(func(m model.Member) bool { return m.Program != model.Program{Version: next} })
	for _, due := range []model.Set{down, wrong, behind} {
		if due == 0 {
			continue
		}
		i := due.List()[0]
		switch m := c.Members[i]; {
		case m.Running, m.Supervised:
			s.Stop(i)
		case wrong.Has(i) && state.Voters.Has(i):
			s.Leave(id, i)
		case wrong.Has(i):
			s.Join(id, i)
		case behind.Has(i):
			s.Install(i, model.Program{Version: next})
		default:
			s.Start(model.Only(i))
		}
		return
	}
	s.Lower(id)
}

// restartAll starts a cluster that does not serve as it should: on its data if that is alike, and else on the source's.
func (r reference) restartAll(s *Session, c model.Cluster, own model.Set, source int) {
	from := c.Members[source]
	state := from.Log.Last()
	alike := own & c.Where(func(m model.Member) bool {
		return !m.Gone() && m.Value == from.Value && from.Log.Has(m.Log.Last()) && m.Applied().Voters == c.All() &&
			m.Applied().Version == state.Version
	})
	program := model.Program{Version: state.Version}
	if len(c.Members) == 1 && state.Version < r.target && !state.Lowered {
		program.Version++
	}
	unfit := c.Where(func(m model.Member) bool { return m.Program != program })
	switch {
	case c.Where(func(m model.Member) bool { return m.Running || m.Supervised }) != 0:
		s.StopAll()
	case alike != c.All() || state.Version == model.Undecided:
		s.Rebuild(source, r.target)
	case unfit != 0:
		s.Install(unfit.List()[0], program)
	case r.flaw == startsTogether:
		s.Start(c.All())
	case r.flaw == waitsForEach:
		for _, i := range c.All().List() {
			s.Start(model.Only(i))
			s.Wait(i)
		}
	default:
		startInOrder(s, c.All())
	}
}
