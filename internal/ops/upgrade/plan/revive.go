package plan

// This file adapts a rolling plan to what an upgrade by hand leaves behind: members that are down, and members that
// have skipped a minor version.

import (
	"fmt"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/finding"
)

// examined reports whether a member does not respond, and its host has shown its program and its data.
func examined(m facts.Member) bool {
	return m.Err != "" && m.Offline != nil && m.Offline.DataErr == "" && m.Offline.Damage == ""
}

// joinVersion returns the oldest etcd that can follow the log of a serving cluster. etcd 3.6 and
// later announce themselves with an entry on which 3.4 and older exit.
func joinVersion(members []facts.Member) version.Version {
	v := clusterVersion(members)
	announced := func(m facts.Member) bool { return m.RunsEtcd() && m.Server.AtLeast(version.V3_6) }
	switch {
	case !version.Min.Less(v) || v.AtLeast(version.V3_5):
	case slices.ContainsFunc(members, announced):
		return version.V3_5
	case v.Less(entriesNeed(members)):
		return entriesNeed(members)
	}
	return v
}

// firstStep returns the first minor version on the way up.
func firstStep(members []facts.Member) version.Version {
	return slices.MaxFunc([]version.Version{NextMinor(clusterVersion(members)), joinVersion(members)}, version.Version.Compare).Trunc()
}

// returnVersion returns the minor version on which a member that is down can join without moving the cluster.
func returnVersion(members []facts.Member, m facts.Member) version.Version {
	return slices.MaxFunc([]version.Version{joinVersion(members), dataVersion(m)}, version.Version.Compare).Trunc()
}

// revivals returns a leg for each member that is down, and that the route's first leg cannot bring back. They come
// before that leg.
func (r *remarks) revivals(f Facts, c cluster, route []leg) (legs []leg) {
	for _, m := range f.Members {
		if damage := offline(m).Damage; damage != "" && m.Err != "" {
			r.advise(finding.DataDamaged, "", m.Name, damage, advice.Run(clusterCommand("replace", m.Name)))
		}
		if !examined(m) || len(route) == 0 {
			continue
		}
		why := f.barsReturn(c, route[0], m)
		if why == "" {
			continue
		}
		v := returnVersion(f.Members, m)
		fits := func(t Target) bool {
			return (t.Version.SameMinor(v) || (t.Theseus && present(m).Theseus)) && opens(t, m) && !skipsFloor(t, route[0].target)
		}
		t, ok := lists.Find(append(f.comebacks(m, v), present(m)), fits)
		if !ok {
			r.comebackMissing(v, why)
			continue
		}
		legs = append(legs, leg{target: t, down: true, also: []string{m.Name}, only: true})
	}
	return legs
}

// barsReturn says why a leg cannot be the one that starts a member that is down, or returns "".
func (f Facts) barsReturn(c cluster, l leg, m facts.Member) string {
	_, hasV2 := f.v2Use()
	switch {
	case !l.lower.IsZero() && l.lower.Less(c.version.Trunc()):
		return "a downgrade of the cluster version needs every member"
	case l.inPlace:
		return "no other member can be restarted before " + m.Name
	case hasV2 && l.target.DropsV2():
		return fmt.Sprintf("%s must learn that the v2 keys are gone before it runs %s", m.Name, l.target)
	case !opens(l.target, m):
		return m.Name + ": " + refusal(l.target, m)
	}
	return ""
}

// revive writes the steps of the revivals. They leave the cluster version as it is.
func (m *maker) revive() {
	for _, l := range m.revivals {
		for _, x := range m.goes(l) {
			m.member(l, x)
		}
	}
}

// clashes reports whether a member that runs one release of etcd exits when the other, older one starts beside it.
func clashes(running, starting version.Version) bool {
	return facts.ExitsOnAnyV2Entry(running) && starting.Less(version.V3_6)
}

// tooFarAhead returns the members that would exit if another started on a release of the cluster's version.
func tooFarAhead(members []facts.Member) []facts.Member {
	cluster := clusterVersion(members)
	return lists.Filter(members, func(m facts.Member) bool { return m.RunsEtcd() && clashes(m.Server, cluster) })
}

// closeGap returns the route, unless it would start an etcd on which running members exit. It then returns one leg
// that takes those, and the members that are down, to etcd 3.6, which runs beside either. A second plan goes on.
func (r *remarks) closeGap(f Facts, c cluster, route []leg) []leg {
	ahead := tooFarAhead(f.Members)
	endsOne := func(l leg) bool {
		return !l.target.Theseus && slices.ContainsFunc(l.moves(f.Members), func(m facts.Member) bool {
			return slices.ContainsFunc(ahead, func(x facts.Member) bool { return x.Name != m.Name && clashes(x.Server, l.target.Version) })
		})
	}
	if len(ahead) == 0 || route[0].target.Theseus {
		return route
	}
	down := lists.Filter(f.Members, func(m facts.Member) bool { return m.Err != "" })
	revived := slices.ContainsFunc(down, func(m facts.Member) bool { return f.barsReturn(c, route[0], m) != "" })
	if !revived && !slices.ContainsFunc(route, endsOne) {
		return route
	}
	why := fmt.Sprintf("%s runs %s, which exits when an etcd before 3.6 starts in its cluster", ahead[0].Name, ahead[0].Runs())
	between, ok := f.hop(version.V3_6)
	if !f.Target.Theseus && f.Target.Version.SameMinor(version.V3_6) {
		between, ok = f.Target, true
	}
	switch {
	case !c.version.SameMinor(version.V3_5) || slices.ContainsFunc(down, func(m facts.Member) bool { return !opens(Target{Version: version.V3_6}, m) }):
		r.advise(finding.RestartUnsafe, finding.Block, "", why+", and the members that are behind need one",
			advice.Stepsf("accept an outage: stop every member with %s, and run this command again", clusterCommand("stop", "--force")))
	case !ok:
		r.add(finding.HopMissing, "", why+", so it must first go back to 3.6, and hops has no such release",
			"add the binary or image of etcd 3.6 to hops, or let 'theseus upgrade --to' fetch it")
	}
	l := leg{target: between, await: version.V3_6, only: true}
	l.also = lists.Map(slices.Concat(down, ahead), func(m facts.Member) string { return m.Name })
	for _, m := range f.answering() {
		if l.there(m) && m.Server.Less(version.V3_6) {
			l.await = c.version.Trunc()
		}
	}
	return []leg{l}
}

// refusesLog reports whether the target is an etcd that accepts the cluster version, but not the entries of a newer
// release in the log.
func (f Facts) refusesLog() bool {
	t := f.Target
	return !t.Theseus && t.Version.AtLeast(clusterVersion(f.Members)) && t.Version.Less(joinVersion(f.Members))
}

// skippedMinor blocks a target for which [Facts.refusesLog] holds.
func (r *remarks) skippedMinor(f Facts) {
	to := func(v string, flags ...string) advice.Next {
		return advice.Command(slices.Concat([]string{"upgrade", "--to", v}, flags, []string{"-f", advice.Inventory})...)
	}
	r.advise(finding.LowerNever, "", "",
		fmt.Sprintf("a newer member has written log entries on which %s exits", f.Target),
		advice.Orf("%s goes back with an outage, or %s goes on without one",
			to(f.Target.Version.String(), "--via", string(ViaSnapshot)), to(version.V3_5.MinorString())))
	r.all[len(r.all)-1].Offer = ViaSnapshot
}

// wantedFirst returns the minor versions that a serving cluster may need before its route begins.
func wantedFirst(members []facts.Member, target version.Version) (minors []version.Version) {
	cluster := clusterVersion(members)
	for _, m := range lists.Filter(members, examined) {
		first := Target{Version: firstStep(members)}
		if target.Less(first.Version) {
			first.Version = target
		}
		hasV2 := slices.ContainsFunc(members, func(x facts.Member) bool { return x.V2Keys || x.V2.Served || x.V2Disk.Keys > 0 })
		if target.Less(cluster) || !opens(first, m) || (hasV2 && target.AtLeast(version.V3_6)) {
			minors = append(minors, returnVersion(members, m))
		}
	}
	if len(tooFarAhead(members)) > 0 {
		minors = append(minors, version.V3_6)
	}
	return minors
}

// revived reports a member that its own program cannot bring back, if the plan starts it on another.
func (r *remarks) revived(p Plan, m facts.Member) (explained bool) {
	swap, ok := lists.Find(p.Steps, func(s Step) bool { return s.Kind == Swap && s.Member == m.Name })
	if !ok || !swap.Unfit || !examined(m) || hostFault(m) {
		return false
	}
	r.addAs(finding.NoResponse, finding.Warn, m.Name, whyDown(m), "none needed: the plan starts it on "+swap.Target.String())
	return true
}
