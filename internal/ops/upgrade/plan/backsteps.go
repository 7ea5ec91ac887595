package plan

import (
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/finding"
)

// RestoreV2Keys is the step of a rollback that undoes [RemoveV2Keys].
const RestoreV2Keys Kind = "restore-v2-keys"

// ReleaseWhy is the reason for removing the pin of a cluster that has returned to etcd.
const ReleaseWhy = "remove the version pin: no Theseus member remains"

// whyBack are the reasons for the steps that take a member back.
var whyBack = map[Kind]string{
	Gate:  "health check of the other members before this one is stopped",
	Stop:  "stop the member to reinstall its previous version",
	Swap:  "reinstall the previous version",
	Start: "start the member on its existing data",
	Ready: "wait until the member is healthy and has caught up",
}

// Restart returns steps of the given kinds, without IDs, that make a swap on a way back.
func Restart(swap Step, kinds ...Kind) []Step {
	return lists.Map(kinds, func(k Kind) Step {
		s := Step{Kind: k, Member: swap.Member, Why: whyBack[k], WayBack: SwapBack}
		switch k {
		case Swap:
			s.Before, s.Target, s.Settings, s.Unfit = swap.Before, swap.Target, swap.Settings, swap.Unfit
		case Ready:
			s.Target = swap.Target
		}
		return s
	})
}

// RestartKinds returns the steps that follow the health check of a member that goes back. One that was broken before
// the upgrade need not become healthy, and is left down if it was down.
func RestartKinds(broken, wasDown bool) []Kind {
	switch {
	case !broken:
		return []Kind{Stop, Swap, Start, Ready}
	case !wasDown:
		return []Kind{Stop, Swap, Start}
	}
	return []Kind{Stop, Swap}
}

func (b *returner) step(kind Kind, v version.Version, why string) {
	s := Step{Kind: kind, Why: why}
	if !v.IsZero() {
		s.Version = v.MinorString()
	}
	b.add(s)
}

func (b *returner) lower(to version.Version) {
	b.step(Lower, to, "the previous version cannot start at a newer cluster version")
	b.raised = to
}

func (b *returner) await(v version.Version) {
	b.step(AwaitVersion, v, "wait until the cluster version has risen")
	b.raised = v
}

// changes returns what the upgrade has changed in the settings when it left these programs.
func changes(left []Earlier) *setting.Translation {
	return setting.Join(lists.Map(left, func(e Earlier) *setting.Translation { return e.Settings })...)
}

// leave returns the swap that takes a member to a place in its history, and follows it.
func (h *History) leave(name string, at int) Step {
	from, to := h.Now, h.Programs[at].Target
	swap := Step{Member: name, Before: &from, Target: &to, Settings: changes(h.Programs[at:]).Reverse()}
	for i := at; i < len(h.Programs); i++ {
		h.Programs[i].Settings = nil
	}
	h.Now, h.Home = to, at == 0
	return swap
}

// goBack writes the restart that takes a member to a place in its history.
func (b *returner) goBack(x facts.Member, at int) {
	h := b.histories[x.Name]
	for _, s := range Restart(h.leave(x.Name, at), append([]Kind{Gate}, RestartKinds(h.Broken, h.WasDown)...)...) {
		b.write(s, at)
	}
}

// write adds a step. If it is a swap, it takes its member to a place in its history.
func (b *returner) write(s Step, at int) {
	if b.add(s); s.Kind == Swap {
		b.plan.Returns[b.plan.Steps[len(b.plan.Steps)-1].ID] = at
	}
}

// detour writes a restart that undoes nothing of the upgrade.
func (b *returner) detour(x facts.Member, swap Step, why string) {
	h := b.histories[x.Name]
	from := h.Now
	swap.Member, swap.Before = x.Name, &from
	for _, s := range Restart(swap, Gate, Stop, Swap, Start, Ready) {
		if s.Kind == Stop || s.Kind == Swap {
			s.Why = why
		}
		b.add(s)
	}
	h.Now, h.Home, h.Unfit = *swap.Target, false, false
	b.up[x.Name] = true
}

// reopen starts the members that are down, because the cluster version cannot change without them. One whose program
// cannot open its data, as after a run of the site's installer, gets the upgrade's program again.
func (b *returner) reopen() {
	for _, x := range b.order() {
		h := b.histories[x.Name]
		if h == nil || x.Err == "" || x.HostErr != "" || h.ByHand || (b.Partial && h.Home) {
			continue
		}
		at := h.latest(func(t Target) bool { return t.Theseus || t.isEtcdOf(b.raised) })
		swap := Step{Target: &h.Programs[at].Target, Unfit: true}
		switch refused := h.Unfit || (!h.Now.Version.IsZero() && !h.Now.joins(b.raised)); {
		case refused && at > 0 && *swap.Target != h.Now:
			swap.Settings = changes(h.Programs[:at])
			b.detour(x, swap, "install a version that opens its data: a downgrade needs every member")
		case !refused && !x.Running && b.c.Leader != 0:
			own := h.Now
			swap.Target = &own
			b.detour(x, swap, "keep its program, and start it: a downgrade needs every member")
		}
	}
}

// viaTheseus puts Theseus on every member, and brings the cluster version to the origin.
func (b *returner) viaTheseus(at Position) {
	lowers := at.Origin.Less(at.Cluster)
	pending := lists.Filter(b.order(), func(x facts.Member) bool {
		stranded := b.BetweenEtcds && x.Err != "" && !b.up[x.Name] // by another operator's rollback
		return b.histories[x.Name] != nil && (!b.runs(x).Theseus || stranded)
	})
	theseus, given := lists.Find(b.f.Hops, isTheseus)
	if len(pending) > 0 && !given {
		b.r.add(finding.HopMissing, "", "no Theseus program is given for the hosts", "")
		return
	}
	if len(pending) > 0 && lowers {
		b.Pinned = true
		b.step(Hold, at.Cluster, "pin the cluster version, so that it does not rise while the members run Theseus")
	}
	for _, x := range pending {
		to := theseus.For(b.runs(x).Image != "", false)
		b.detour(x, Step{Target: &to}, "install Theseus, which can lower the cluster version")
	}
	if !lowers {
		b.await(version.Current.Trunc())
	}
	if at.Origin.Less(b.raised) {
		b.lower(at.Origin)
	}
	if at.Origin.Less(version.V3_6) {
		b.restoreV2()
	}
}

// rebuildBack writes a rollback that rebuilds the members' data while all are stopped.
func (b *returner) rebuildBack() {
	if why := b.barsRebuild(); why != "" {
		b.refuse(why)
		return
	}
	b.rebuild(b.target)
	b.reverseSwaps()
	b.RemovedV2, b.Lowered = false, false // the rebuilt data has the keys, and the version of the programs
}

// restartAll writes the rollback of a cluster that is down, and whose data the earlier programs can open. A member
// without usable data gets its program back, and stays down.
func (b *returner) restartAll() {
	p := repair{Facts: b.f, programs: map[string]Target{}}
	p.c.version = version.Current // a rollback awaits no rise here
	p.Members = slices.DeleteFunc(b.away(), b.apart)
	p.without = lists.Map(slices.DeleteFunc(slices.Clone(b.f.Members), b.startsWithAll), func(x facts.Member) string { return x.Name })
	if risk := startRisk(b.f.Members, p.without); risk != nil {
		b.r.advise(finding.RestartUnsafe, finding.Block, "", risk.Why, risk.Next(advice.Inventory))
		return
	}
	for _, x := range p.Members {
		p.programs[x.Name] = b.target(x)
	}
	b.restart(p)
	b.reverseSwaps()
	if b.Unpinned {
		b.step(Hold, b.raised, "pin the cluster version again, as it was before the run")
	}
	for _, x := range b.away() {
		b.goBack(x, 0)
	}
}

func (b *returner) target(x facts.Member) Target { return b.histories[x.Name].Programs[0].Target }

// reverseSwaps completes the swaps of an outage from the histories. The programs need no staging: they have run there.
func (b *returner) reverseSwaps() {
	b.plan.Steps = slices.DeleteFunc(b.plan.Steps, func(s Step) bool { return s.Kind == Stage })
	for i, s := range b.plan.Steps {
		if s.Kind == Swap {
			b.plan.Steps[i] = Restart(b.histories[s.Member].leave(s.Member, 0), Swap)[0]
		}
	}
	steps := b.plan.Steps
	b.plan.Steps = nil
	for _, s := range steps {
		b.write(s, 0)
	}
}

func (b *returner) restoreV2() {
	if b.RemovedV2 {
		b.step(RestoreV2Keys, version.Version{}, "put the saved v2 keys back")
	}
	b.RemovedV2 = false
}

// close writes the steps that follow once every member is back.
func (b *returner) close() {
	b.restoreV2()
	b.way = NothingDone
	running := b.running()
	if b.Pinned && !slices.ContainsFunc(running, isTheseus) { // else the version would rise
		b.step(Release, version.Version{}, ReleaseWhy)
	}
	if len(running) == 0 || !b.Lowered || b.Unpinned {
		return
	}
	lowest := slices.MinFunc(running, func(x, y Target) int { return x.Version.Compare(y.Version) }).Version.Trunc()
	if b.raised.Less(lowest) {
		b.step(AwaitVersion, lowest, "wait until the cluster version is back at its original value")
	}
}
