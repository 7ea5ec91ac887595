package plan

// This file has the findings for a cluster that has no leader.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/election"
	"theseus/internal/ops/judge/finding"
)

// walSegmentBytes is what a member needs beside its data, to prepare the next file of its WAL.
const walSegmentBytes = 64_000_000

// checkRepair is [Check] for a cluster without a leader. It leaves out what only a serving cluster can show.
func checkRepair(f Facts) []Remark {
	plan, found := makeRepair(f)
	r := &remarks{all: found, fixes: newFixer(f)}
	if Blocked(found) {
		return found
	}
	p := new(remarks).repair(f) // its remarks are the plan's
	if s, ok := plan.PointOfNoReturn(); ok {
		was := p.c.version.MinorString()
		r.add(finding.WayBackEnds, "", fmt.Sprintf("after step %s the cluster version rises from %s: a plain rollback no longer works", s.ID, was),
			fmt.Sprintf("none needed, unless you want etcd %s back: then make that the target now", was))
	}
	for _, m := range p.changed() {
		t := p.program(m)
		if !slices.Contains(p.without, m.Name) {
			r.restartable(p.onPrograms(), m, []leg{{target: t, last: true, also: []string{m.Name}}})
			r.roomToCopy(m)
		}
	}
	r.stored(f, p.c, []leg{{target: p.newest()}})
	return r.sorted(f)
}

// voters counts the voters for which a test holds. Without a member list, every member counts as one.
func (p repair) voters(test func(facts.Member) bool) int {
	return len(lists.Filter(p.Members, func(m facts.Member) bool {
		_, listed := p.c.Entry(m)
		return (listed || len(p.c.List) == 0) && p.c.voter(m) && test(m)
	}))
}

func (p repair) size() int { return cmp.Or(len(p.c.voters()), len(p.Members)) }

func (p repair) quorum() int { return facts.Quorum(p.size()) }

// knownDown reports whether so many voters are down that the others cannot serve anybody. If they could, the fault
// may be in the network or in the inventory, and only the operator can ask for an outage.
func (r *remarks) knownDown(p repair) bool {
	left := p.size() - p.voters(dead)
	barred := lists.Filter(p.Members, func(m facts.Member) bool { return m.Cause.Barred() && !dead(m) })
	if left < p.quorum() || (p.rebuilds && p.ViaSnapshot && len(barred) == 0) {
		return true
	}
	if p.LoginErr != "" {
		r.add(finding.AuthFailed, "", p.LoginErr, "")
	}
	for _, m := range p.Members {
		if m.Err != "" && !dead(m) && !r.unasked(p.Facts, m) && m.HostErr != "" {
			r.add(finding.HostLost, m.Name, "does not respond, and its host cannot be read: "+m.HostErr, "")
		}
	}
	for _, m := range barred {
		if !r.unasked(p.Facts, m) {
			r.addAs(finding.NoResponse, finding.Block, m.Name, "is running, but cannot be asked: "+strings.TrimSuffix(m.Err, "; "+m.Advice),
				cmp.Or(m.Advice, "correct --cacert, --cert and --key, or tls in the inventory"))
		}
	}
	if len(barred) > 0 { // they may well have a leader
		return false
	}
	why := fmt.Sprintf("no member reports a leader, but %d of %d voters may be running, which is a quorum: "+
		"the cluster is not known to be down for its programs", left, p.size())
	fix := r.fixes.regainQuorum()
	if !p.rebuilds {
		r.advise(finding.NoQuorum, "", "", why, fix)
		return false
	}
	via := advice.Command("upgrade", "--to", p.Target.Version.String(), "--via", string(ViaSnapshot), "-f", advice.Inventory)
	r.advise(finding.NoQuorum, "", "", why,
		advice.Cases(fix, advice.Whenf("if the release is at fault, %s stops all members and rebuilds their data", via)))
	r.all[len(r.all)-1].Offer = ViaSnapshot
	return false
}

// oneCluster reports whether the data on the hosts is that of one cluster, and the inventory has its members.
func (r *remarks) oneCluster(p repair) bool {
	known := lists.Filter(p.Members, func(m facts.Member) bool { return m.ID != 0 && m.ClusterID != 0 })
	for i, m := range known {
		twin, isTwin := lists.Find(known[:i], func(x facts.Member) bool { return x.ID == m.ID })
		switch first := known[0]; {
		case m.ClusterID != first.ClusterID:
			r.add(finding.ClusterDiffers, m.Name,
				fmt.Sprintf("its data belongs to cluster %x, and that of %s to cluster %x", m.ClusterID, first.Name, first.ClusterID),
				"correct the host or the data directory in the inventory, or in that member's settings")
		case isTwin:
			r.add(finding.SameMember, m.Name, fmt.Sprintf("has the data of the same member as %s, %x", twin.Name, m.ID),
				"give each member its own host entry and data directory")
		}
	}
	if why, next := Split(p.Members); why != "" && !Blocked(r.all) {
		r.advise(finding.ClusterDiffers, "", "", why, next)
	}
	if Blocked(r.all) {
		return false
	}
	for _, m := range p.Members {
		if _, listed := p.c.Entry(m); !listed && len(p.c.List) > 0 {
			r.advise(finding.NotAMember, "", m.Name, "is not in the member list that the data has",
				advice.Action("delete its entry from the inventory").As(advice.EditInventory, m.Name))
		}
	}
	for _, peer := range p.c.List {
		has := func(m facts.Member) bool { entry, _ := p.c.Entry(m); return entry.ID == peer.ID }
		if peer.Name != "" && peer.Name != Learner && !slices.ContainsFunc(p.Members, has) {
			r.add(finding.NotListed, "", fmt.Sprintf("member %s (%x) is in the cluster but not in the inventory", peer.Name, peer.ID),
				"add it to members in the inventory, even if its host is gone")
		}
	}
	return !Blocked(r.all)
}

// leftOut returns the members that a repair cannot bring back, and blocks if it cannot do without them.
func (r *remarks) leftOut(p repair) (names []string) {
	intact := func(m facts.Member) bool { return m.HostErr == "" && m.Offline != nil && m.Offline.Damage == "" }
	usable := func(m facts.Member) bool { return intact(m) && !hostFault(m) }
	severity := finding.Warn
	if p.voters(usable) < p.quorum() {
		severity = finding.Block
	}
	for _, m := range p.Members {
		switch o := offline(m); {
		case m.HostErr != "" && p.rebuilds:
			r.add(finding.HostLost, m.Name, "needs the rebuilt data, but its host cannot be read: "+m.HostErr,
				fmt.Sprintf("make its host reachable, or first bring the others back on etcd %s and remove it", p.data.MinorString()))
		case m.HostErr != "":
			r.addAs(finding.HostLost, severity, m.Name, "cannot be repaired, because its host cannot be read: "+m.HostErr, "")
		case m.Offline == nil:
			r.addAs(finding.HostSilent, finding.Block, m.Name, "its host was not inspected, so its data is not known", "add its host to the inventory")
		case o.DataErr != "":
			r.add(finding.FactUnknown, m.Name, "its data could not be read: "+o.DataErr, "correct that error")
		case o.Damage != "" && p.voters(intact) < p.quorum():
			r.advise(finding.DataDamaged, "", m.Name, o.Damage+"; too few voters are left with their data", recoverAdvice())
		case o.Damage != "" && p.rebuilds:
			r.addAs(finding.DataDamaged, finding.Warn, m.Name, o.Damage, "none needed: it gets the data that is rebuilt from the others")
			continue
		case o.Damage != "":
			r.advise(finding.DataDamaged, finding.Warn, m.Name, o.Damage+"; it stays down",
				advice.Stepsf("once the others serve, run %s", clusterCommand("replace", m.Name)))
		case hostFault(m) && p.rebuilds:
			r.faultOnHost(m, finding.Block)
		case hostFault(m):
			r.faultOnHost(m, severity)
		default:
			continue
		}
		names = append(names, m.Name)
	}
	if severity == finding.Block && !Blocked(r.all) {
		r.add(finding.NoQuorum, "", fmt.Sprintf("%d of %d voters can be started; quorum needs %d", p.voters(usable), p.size(), p.quorum()), "")
	}
	return names
}

// keepsWrites reports whether the members can start in an order that loses no write. A rebuild chooses its own source.
func (r *remarks) keepsWrites(p repair) bool {
	risk := startRisk(p.Members, p.without)
	if risk == nil || p.rebuilds {
		return true
	}
	r.advise(finding.RestartUnsafe, finding.Block, "", risk.Why, risk.Next(advice.Inventory))
	return false
}

// startRisk says how writes could be lost if all members stop, and all but some start again. It may be nil.
func startRisk(members []facts.Member, without []string) *election.Risk {
	var field []election.Member
	var starts []string
	for _, m := range members {
		field = append(field, election.Member{Name: m.Name, Log: offline(m).Log})
		if !slices.Contains(without, m.Name) {
			starts = append(starts, m.Name)
		}
	}
	_, risk := election.Of(field).Order(starts)
	return risk
}

func recoverAdvice() advice.Next {
	return advice.Cases(advice.Whenf("if a member still has its data, run %s", clusterCommand("recover")),
		advice.Action("otherwise restore a backup (docs/operate/recovery.md)"))
}

// faultOnHost reports a member that no other program would start.
func (r *remarks) faultOnHost(m facts.Member, severity finding.Severity) {
	start := advice.Stepsf("%s, and run %s", advice.Action("remove that cause").As(advice.FixCause, m.Name), clusterCommand("start", m.Name))
	r.advise(finding.RestartUnsafe, severity, m.Name, "is down for a cause that no other program removes: "+exitOf(m).Line, start)
}

// dataKnown reports whether the version of the data is known, and some program can go on from it to the target.
func (r *remarks) dataKnown(p repair) bool {
	switch {
	case p.data.IsZero():
		r.advise(finding.VersionUnknown, "", "", "no member's data has a cluster version, so the cluster has never served",
			advice.Run(clusterCommand("start")))
	case p.rebuilds && p.Target.Version.Less(version.Min):
		r.add(finding.LowerNever, "", "the data can be rebuilt only for etcd 3", "name a later release as the target")
	case p.Target.Theseus && p.Target.Version.Less(p.data):
		r.add(finding.LowerNever, "", fmt.Sprintf("%s does not start on data of version %s", p.Target, p.data.MinorString()), "use a newer Theseus")
	default:
		return true
	}
	return false
}

// comeback chooses the program on which a member returns, or says which one is missing.
func (r *remarks) comeback(p repair, m facts.Member) Target {
	if p.rebuilds {
		return p.goal(m)
	}
	all := p.comebacks(m, p.data)
	if t, ok := lists.Find(all, func(t Target) bool { return p.suits(t, m) }); ok {
		return t
	}
	why := fmt.Sprintf("etcd upgrades one minor version at a time, and the cluster version is %s", p.c.version.MinorString())
	for _, t := range all {
		for _, x := range p.Members {
			if refused := refusal(t, x); refused != "" {
				why = x.Name + ": " + refused
			}
		}
	}
	if _, has := p.hop(p.data); has { // only data that is rebuilt for it will do
		r.advise(finding.Lowering, "", "", why, advice.Stepsf("%s rebuilds the data without the downgrade",
			advice.Command("upgrade", "--to", p.data.MinorString(), "-f", advice.Inventory)))
		return Target{}
	}
	r.comebackMissing(p.data, why)
	return Target{}
}

func (r *remarks) comebackMissing(data version.Version, why string) {
	r.add(finding.HopMissing, "", fmt.Sprintf("the members that are down must first return on etcd %s, and no such release is at hand: %s", data.MinorString(), why),
		fmt.Sprintf("add the binary or image of etcd %s to hops, or let 'theseus upgrade --to' fetch it", data.MinorString()))
}

// roomToCopy reports a disk that cannot take a second copy of the data.
func (r *remarks) roomToCopy(m facts.Member) {
	if need := offline(m).Bytes + walSegmentBytes; m.Free > 0 && m.Free < need {
		r.advise(finding.DiskLow, finding.Block, m.Name,
			fmt.Sprintf("has %s free, and the repair needs %s to keep a copy of its data", Size(m.Free), Size(need)),
			advice.Action("free some space on the file system of its data directory").As(advice.FreeDisk, m.Name))
	}
}

// repairing says that the cluster is down, why each member is, and what the plan does about it.
func (r *remarks) repairing(p repair) {
	does := "starts the members on programs that accept it"
	if p.rebuilds {
		does = "rebuilds it for " + p.Target.String()
	}
	r.addAs(finding.NoQuorum, finding.Warn, "", "the cluster is down, and its data needs etcd "+p.data.MinorString()+" or later",
		"none needed: the plan keeps a copy of the data, and "+does)
	if to, rises := p.rise(); rises && p.Hold && !p.rebuilds {
		r.add(finding.HoldNone, "", "a cluster that is down cannot be pinned, so its version rises to "+to.MinorString(), "")
	}
	for _, m := range p.Members {
		if dead(m) && offline(m).Damage == "" && !slices.Contains(p.without, m.Name) {
			r.addAs(finding.NoResponse, finding.Warn, m.Name, whyDown(m), "none needed: the plan starts it on "+p.program(m).String())
		}
	}
}

// whyDown explains a dead member.
func whyDown(m facts.Member) string {
	why := refusal(present(m), m)
	if why == "" && crashed(m) {
		why = exitOf(m).Line
	}
	return strings.TrimSuffix("is down: "+why, ": ")
}
