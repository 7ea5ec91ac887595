package plan

import (
	"fmt"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/finding"
)

// removesV2 reports whether the plan saves and removes v2 keys that the target cannot keep.
func (f Facts) removesV2() bool {
	_, data := f.v2Use()
	why, _ := f.v2Obstacle()
	return f.RemoveV2 && f.Target.DropsV2() && data && why == ""
}

// v2Obstacle says why the v2 data cannot be removed, even with consent.
func (f Facts) v2Obstacle() (why string, fix advice.Next) {
	use, _ := f.v2Use()
	switch {
	case v2Live(use):
		return "v2 clients are active", advice.Orf("%s, or move the clients to v3 first (%s)",
			advice.Action("make Theseus the target"), migrateV2())
	case use.Auth:
		return "only Theseus can remove v2 users", advice.Stepsf("make Theseus the target; there, %s removes them",
			migrateV2().With("--remove", "--remove-users"))
	case !f.v2Reachable() && !slices.ContainsFunc(f.answering(), f.canOpenV2):
		return "no member serves the v2 API, through which they are removed",
			advice.Action("restart one member with enable-v2, or add --via theseus; then add --remove-v2-keys")
	}
	return "", advice.Next{}
}

// v2Keys reports v2 data on a route that ends without the v2 store.
func (r *remarks) v2Keys(f Facts) {
	use, _ := f.v2Use()
	has := "the v2 store contains " + v2Contents(use)
	fatal := has + `: etcd 3.6 exits with "detected disallowed custom content in v2store", and 3.7 discards them`
	switch why, fix := f.v2Obstacle(); {
	case f.removesV2() && see(f).version.V2Only(): // no rollback leads to etcd 2
		r.addAs(finding.V2Keys, finding.Warn, "", has+", which the upgrade saves and removes",
			"none needed: they stay in the backup and in the state directory")
	case f.removesV2():
		r.addAs(finding.V2Keys, finding.Warn, "", has+", which the upgrade saves and removes",
			"none needed: a rollback puts them back")
	case why != "":
		r.advise(finding.V2Keys, "", "", fatal+"; "+why, fix)
	default:
		r.add(finding.V2Keys, "", fatal, "")
	}
}

// removeV2 writes the step that saves and removes the v2 keys.
func (m *maker) removeV2() {
	if !m.f.removesV2() {
		return
	}
	if m.way == NothingDone {
		m.way = SwapBack
	}
	m.add(Step{Kind: RemoveV2Keys, Why: fmt.Sprintf("save the v2 keys and remove them, because %s cannot keep them", m.f.Target)})
}

// v2Entries reports the v2 entries in a member's Raft log that the etcd of a leg cannot read. The health check
// before the member's restart has it take a snapshot.
func (r *remarks) v2Entries(f Facts, l leg, m facts.Member) {
	to := l.target.Version
	if !l.target.DropsV2() || m.Server.AtLeast(to.Trunc()) {
		return
	}
	if m.V2Disk.Err != "" {
		r.add(finding.V2Unreadable, m.Name, "its Raft log cannot be searched for v2 data: "+m.V2Disk.Err, "correct that error")
		return
	}
	comes := f.removesV2() || facts.ExitsOnAnyV2Entry(to) && m.Server.Less(version.V3_6)
	if !comes && !m.V2Disk.NeedsSnapshot(to) {
		return
	}
	why := "its Raft log has v2 entries on which the next etcd would exit"
	if m.V2Disk.Promoted && to.SameMinor(version.V3_6) {
		why = "its Raft log has the promotion of a learner, which etcd 3.6 may miss"
	}
	before := version.V(to.Major, to.Minor-1, 0)
	if count := SnapshotCount(running(m, "snapshot-count"), before); count > MaxSnapshotCount {
		r.addAs(finding.HopYoung, finding.Block, m.Name, fmt.Sprintf("%s, and it takes a snapshot only every %d entries", why, count),
			fmt.Sprintf("set snapshot-count to %d or less, or add --via theseus", MaxSnapshotCount))
		return
	}
	r.add(finding.HopYoung, m.Name, why, "")
}

// v2Unseen reports members that may have v2 keys which neither a request nor their files have shown.
func (r *remarks) v2Unseen(f Facts) {
	shows := func(m facts.Member) bool { return m.V2.Served || m.V2.Complete || m.V2Disk.Read || m.V2Disk.Err != "" }
	if slices.ContainsFunc(f.Members, shows) || !slices.ContainsFunc(f.answering(), hidesV2) {
		return
	}
	r.addAs(finding.V2Unreadable, finding.Warn, "",
		"the v2 API is off and no data directory is visible, so v2 keys from earlier cannot be seen; "+
			"etcd 3.6 does not start if there are any",
		"if the cluster has ever served v2, run etcdutl check v2store on a copy of a data directory, "+
			"or restart a member with --enable-v2 and check again")
}
