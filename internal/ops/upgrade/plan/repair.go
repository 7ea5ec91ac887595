package plan

// This file plans for a cluster that has no leader. All members stop, and start again on programs that accept their
// data, or on data that was rebuilt for an older target.

import (
	"cmp"
	"fmt"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
)

// repair is the way back into service.
type repair struct {
	Facts
	c        cluster         // with the member list and the cluster version in the data
	data     version.Version // the oldest minor version that accepts the data of all
	rebuilds bool
	// programs has what each member is to run. One whose host cannot be reached has none.
	programs map[string]Target
	without  []string // the members that stay down
}

// NeedsRepair reports whether a cluster has no leader, and its hosts have been asked why. [Make] then returns a
// repair plan, or says what rules one out.
func NeedsRepair(members []facts.Member) bool {
	led := slices.ContainsFunc(members, func(m facts.Member) bool { return m.Err == "" && m.Leader != 0 })
	return !led && slices.ContainsFunc(members, func(m facts.Member) bool { return m.Offline != nil })
}

// repair decides on the way, and reports what rules it out.
func (r *remarks) repair(f Facts) repair {
	f.Members = lists.Map(f.Members, identified)
	p := repair{Facts: f, data: newestData(f.Members), programs: map[string]Target{}}
	p.c.List, p.c.version = storedMembers(f.Members), storedVersion(f.Members)
	p.rebuilds = !f.Target.Theseus && !f.Target.Version.IsZero() && p.needsRebuild()
	if !r.knownDown(p) || !r.oneCluster(p) {
		return p
	}
	if p.without = r.leftOut(p); Blocked(r.all) || !r.targetKnown(f) || !r.dataKnown(p) || !r.keepsWrites(p) {
		return p
	}
	for _, m := range f.Members {
		if m.HostErr == "" {
			p.programs[m.Name] = r.comeback(p, m)
		}
	}
	return p
}

// needsRebuild reports whether the target is older than the data, or refuses the downgrade that is enabled in it.
func (p repair) needsRebuild() bool {
	refuses := func(m facts.Member) bool { return !opens(p.Target, m) && p.Target.Version.SameMinor(dataVersion(m)) }
	return p.Target.Version.Less(p.data) || slices.ContainsFunc(p.Members, refuses)
}

// goal returns the program on which a member is to end.
func (f Facts) goal(m facts.Member) Target { return f.Target.of(m) }

// comebacks returns the programs on which a member could return to a cluster whose data has a version, best first.
//
// A release of that version comes first, because the cluster version then stays, and the upgrade itself has the
// checks of a serving cluster, a backup, and a way back.
func (f Facts) comebacks(m facts.Member, data version.Version) (all []Target) {
	own, goal := present(m), f.goal(m)
	if goal.Version.SameMinor(data) || (goal.Theseus && own.Theseus) {
		if m.Err == "" && own.release() == goal.release() && !m.Rebuilt {
			return []Target{own}
		}
		return []Target{goal}
	}
	hop, hasHop := f.hop(data)
	ownFits := own.Version.SameMinor(data) || own.Theseus
	// The program of a member that crashes for no known reason is the last to try.
	suspect := crashed(m) && exitOf(m).Cause != facts.LogBadSetting
	if ownFits && !suspect && (!hasHop || own.Theseus || own.Version.AtLeast(hop.Version)) {
		all = append(all, own)
	}
	if hasHop {
		all = append(all, hop.of(m))
	}
	if next := NextMinor(data); goal.Theseus || goal.Version.SameMinor(next) {
		all = append(all, goal)
	} else if hop, ok := f.hop(next); ok && next.Less(goal.Version) {
		all = append(all, hop.of(m))
	}
	if ownFits && suspect {
		all = append(all, own)
	}
	return all
}

// suits reports whether a member can return on a program. The members share one log, so a program that is newer than
// the data must accept what any of them has.
func (p repair) suits(t Target, m facts.Member) bool {
	if t.Version.SameMinor(p.data) {
		return opens(t, m) && t.Version.AtLeast(entriesNeed(p.Members))
	}
	if !t.Theseus && !t.Version.SameMinor(NextMinor(p.c.version)) {
		return false
	}
	return !slices.ContainsFunc(p.Members, func(x facts.Member) bool { return !opens(t, x) })
}

func (p repair) program(m facts.Member) Target { return p.programs[m.Name] }

// changed are the members that get a program.
func (p repair) changed() []facts.Member {
	return lists.Filter(p.Members, func(m facts.Member) bool { return m.HostErr == "" })
}

// newest returns the newest of the programs.
func (p repair) newest() (newest Target) {
	for _, m := range p.changed() {
		if t := p.program(m); newest.Version.Less(t.Version) {
			newest = t
		}
	}
	return newest
}

// rise returns the version to which the cluster is sure to rise once the members serve on the data that they have.
func (p repair) rise() (to version.Version, rises bool) {
	to, _ = version.Lowest(lists.Map(p.changed(), func(m facts.Member) version.Version { return p.program(m).Version }))
	return to, p.c.version.Less(to) && len(p.without) == 0 && !slices.ContainsFunc(p.Members, p.mayStayDown)
}

// mayStayDown reports whether a member shows what can keep the cluster version below that of its program: a
// downgrade, or a Theseus, which may have a pin.
func (p repair) mayStayDown(m facts.Member) bool {
	t, lowering := p.program(m), cmp.Or(m.Lowering, offline(m).Lowering)
	mayBePinned := t.Theseus && present(m).Theseus && p.c.version.Less(t.Version.Trunc())
	lowers := !p.rebuilds && !lowering.IsZero() && !lowering.SameMinor(t.Version)
	return mayBePinned || lowers || (t.Theseus && p.data.V2Only())
}

// arrives reports whether nothing is left to do after the repair.
func (p repair) arrives() bool {
	return len(p.without) == 0 && !slices.ContainsFunc(p.Members, func(m facts.Member) bool {
		return p.program(m).release() != p.goal(m).release() || p.mayStayDown(m)
	})
}

// onPrograms returns the facts from which the settings are translated. What only a later target needs stays as it is.
func (p repair) onPrograms() Facts {
	f := p.Facts
	if f.Target = p.newest(); slices.ContainsFunc(p.changed(), func(m facts.Member) bool { return !p.program(m).Theseus }) {
		f.Target.Theseus = false
	}
	return f
}

// makeRepair is [Make] for a cluster without a leader.
func makeRepair(f Facts) (Plan, []Remark) {
	r := &remarks{fixes: newFixer(f)}
	p := r.repair(f)
	plan := Plan{Format: 1, Cluster: f.Cluster, From: namesOf(lists.Map(f.Members, present)), To: f.Target.String(), Steps: []Step{}}
	if Blocked(r.all) {
		return plan, r.sorted(f)
	}
	m := maker{f: p.Facts, c: p.c, plan: &plan}
	if p.rebuilds {
		m.rebuild(p.program)
	} else {
		m.restart(p)
	}
	if !p.arrives() {
		plan.To, plan.Then = namesOf(lists.Map(p.changed(), p.program)), f.Target.String()
	}
	p.onPrograms().addSettings(plan.Steps)
	r.repairing(p)
	return plan, r.sorted(f)
}

// restart writes a whole plan that starts the members on the data that they have.
func (m *maker) restart(p repair) {
	m.stopAll(p.changed(), p.program)
	m.add(Step{Kind: CopyAside, Why: "copy each member's data and WAL on its host, before another program opens them"})
	m.swapAll(p.changed(), p.program)
	start := Step{Kind: StartAll, Why: "start the members on their existing data, the newest log first"}
	to, rises := p.rise()
	if rises {
		start.Point = m.rise(leg{target: p.newest()}, to)
		start.Why += fmt.Sprintf(", so that the cluster version rises to %s", to.MinorString())
	}
	m.add(start)
	m.add(Step{Kind: VerifyData, Why: "wait until the members serve, and check that none has lost a write"})
	if rises {
		m.add(Step{Kind: AwaitVersion, Version: to.MinorString(), Why: "wait until every member reports the new cluster version"})
	}
	for i, s := range m.plan.Steps {
		if s.Member == "" {
			m.plan.Steps[i].Without = p.without
		}
	}
}

// namesOf names the programs whose versions are known.
func namesOf(programs []Target) string {
	known := lists.Filter(programs, func(t Target) bool { return !t.Version.IsZero() })
	return joinNames(lists.Map(known, Target.String))
}
