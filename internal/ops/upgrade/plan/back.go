package plan

// This file finds the route of a rollback. backsteps.go writes its steps.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/finding"
)

// Back makes a plan a rollback. Each member then has its own target, the first program of its history, and the
// other programs of that history are its hops.
type Back struct {
	Members map[string]History // by name; a member without one keeps its program
	// Partial is set if only one member goes back, so that the pin and the v2 keys stay as they are.
	Partial bool
	// BetweenEtcds is set if the upgrade has led every member from etcd to etcd.
	BetweenEtcds bool

	Reached version.Version // the cluster version by the upgrade's records, for when no member tells it
	Rises   bool            // the cluster version rises by itself as soon as the members allow it
	Lowered bool            // the upgrade lowers the cluster version, which has to rise again
	// Leaderless is set if members that run have elected no leader in the time that they had for it.
	Leaderless bool

	Pinned   bool // the upgrade, or a rollback of it, has left a version pin
	Unpinned bool // the upgrade has removed a pin that stood before it

	RemovedV2 bool // the upgrade has removed v2 keys
	V2Off     bool // they cannot be put back through etcd
}

// History is what a member runs, and what it ran before.
type History struct {
	Now Target
	// Programs begins with the member's target, and goes on with those that the upgrade gives it.
	Programs []Earlier

	Home    bool // it needs no restart, unless the route has one for every member
	Unfit   bool // Now cannot run at all
	Broken  bool // it was broken before the upgrade and still is, so it need not become healthy
	WasDown bool // the upgrade found it stopped
	ByHand  bool // only the operator can restart it
}

// Earlier is a program in a member's history.
type Earlier struct {
	Target
	// Opens is the highest cluster version at which it is known to start, or zero.
	Opens version.Version
	// Settings are the changes that were made for the next program.
	Settings *setting.Translation
}

// joins reports whether a program can start at a cluster version.
func (t Target) joins(cluster version.Version) bool {
	return t.Theseus || !t.Version.Trunc().Less(cluster)
}

// latest returns the place of the last program after the first that is as wanted, or 0.
func (h *History) latest(wanted func(Target) bool) (at int) {
	for i, e := range h.Programs {
		if wanted(e.Target) {
			at = i
		}
	}
	return at
}

// returner writes a rollback. Its histories follow the steps.
type returner struct {
	maker
	r *remarks
	Back
	histories map[string]*History
}

// makeBack is [Make] for a rollback. It asks nothing of the members' health: their old programs may be the cure, and
// each step has its own preconditions.
func makeBack(f Facts) (Plan, []Remark) {
	p := Plan{Format: 1, Cluster: f.Cluster, From: f.from(), Steps: []Step{}, Returns: map[string]int{}}
	b := newReturner(f, &p)
	switch down := b.repairs(); {
	case f.ViaSnapshot, down && b.needsRebuild() && b.barsRebuild() == "" && !slices.ContainsFunc(f.Members, b.apart):
		b.rebuildBack()
	case down && !b.needsRebuild():
		b.restartAll()
	default:
		b.roll()
	}
	if Blocked(b.r.all) {
		p.Steps = []Step{}
	} else if !b.Partial {
		b.close()
	}
	return p, b.r.sorted(f)
}

func newReturner(f Facts, p *Plan) *returner {
	b := &returner{r: &remarks{fixes: newFixer(f)}, Back: *f.Back, histories: map[string]*History{}}
	b.maker = maker{f: f, c: see(f), plan: p, way: SwapBack, up: map[string]bool{}}
	b.raised = b.c.version.Trunc()
	for _, x := range f.Members {
		b.up[x.Name] = f.level(x)
		if x.ID != 0 && x.ID == b.c.Leader {
			b.leader = x.Name
		}
		if h, ok := b.Members[x.Name]; ok {
			h.Programs = slices.Clone(h.Programs)
			b.histories[x.Name] = &h
		}
	}
	if NeedsRepair(f.Members) {
		b.raised = newestData(f.Members)
	}
	b.raised = cmp.Or(b.raised, b.Reached.Trunc())
	return b
}

// runs returns what a member runs at this point of the plan.
func (b *returner) runs(x facts.Member) Target {
	if h := b.histories[x.Name]; h != nil {
		return h.Now
	}
	return present(x)
}

// running is [returner.runs] for all members whose program is known.
func (b *returner) running() []Target {
	known := func(x facts.Member) bool { return x.Err == "" || b.histories[x.Name] != nil }
	return lists.Map(lists.Filter(b.f.Members, known), b.runs)
}

// away returns the members that have yet to go back, in the order of their restarts.
func (b *returner) away() []facts.Member {
	return lists.Filter(b.order(), func(x facts.Member) bool { return b.histories[x.Name] != nil && !b.histories[x.Name].Home })
}

// position returns the state at this point of the plan, and the member whose target is the origin.
func (b *returner) position() (at Position, oldest string) {
	at = Position{Cluster: b.raised, Running: b.running(), BetweenEtcds: b.BetweenEtcds && !b.Partial, V2Off: b.V2Off}
	for _, x := range b.away() {
		programs := b.histories[x.Name].Programs
		if v := programs[0].Opens; !v.IsZero() && (at.Origin.IsZero() || v.Less(at.Origin)) {
			at.Origin, oldest = v, x.Name
		}
		for _, e := range programs[1:] {
			at.Hops = append(at.Hops, e.Target)
		}
	}
	return at, oldest
}

// repairs reports whether the cluster is down, and a quorum of its members can be stopped and started together.
func (b *returner) repairs() bool {
	down := KnownDown(b.f.Members) || (b.Leaderless && NeedsRepair(b.f.Members))
	p := storedCluster(b.f.Members)
	return down && !b.Partial && len(b.away()) > 0 && p.voters(b.startsWithAll) >= p.quorum()
}

// apart reports whether a member takes no part in an outage. It goes back by itself once the others serve.
func (b *returner) apart(x facts.Member) bool {
	h := b.Members[x.Name]
	// A learner of etcd before 3.6 counts as broken, because it never passes a health check.
	learner := slices.ContainsFunc(storedMembers(b.f.Members), func(p facts.Peer) bool { return p.Name == x.Name && p.Learner })
	return h.ByHand || (h.Broken && (h.WasDown || !learner)) || x.Offline == nil || x.Offline.DataErr != ""
}

// startsWithAll reports whether an outage starts a member on the data that it has.
func (b *returner) startsWithAll(x facts.Member) bool { return !b.apart(x) && x.Offline.Damage == "" }

// storedCluster returns the members with the member list in their data, to count the voters.
func storedCluster(members []facts.Member) (p repair) {
	p.Members, p.c.List = lists.Map(members, identified), storedMembers(members)
	return p
}

// KnownDown reports whether the hosts show so many voters to be down that the rest are no quorum.
func KnownDown(members []facts.Member) bool {
	p := storedCluster(members)
	return NeedsRepair(members) && p.size()-p.voters(dead) < p.quorum()
}

// needsRebuild reports whether a target cannot start on the data as it is.
func (b *returner) needsRebuild() bool {
	at, _ := b.position()
	at.Hops = nil
	refuses := func(x facts.Member) bool { return !b.target(x).Version.IsZero() && !opens(b.target(x), x) }
	return at.Path() != PathSwap || slices.ContainsFunc(b.away(), refuses)
}

// barsRebuild says why the members cannot return through a snapshot, or returns "".
func (b *returner) barsRebuild() string {
	for _, x := range b.f.Members {
		h := b.histories[x.Name]
		if h == nil {
			return "--via snapshot needs the earlier program of every member, and this upgrade has none for " + x.Name
		}
		if why := BarsRebuild(x.Name, h.Programs[0].Target, h.ByHand); why != "" {
			return why
		}
	}
	return ""
}

// BarsRebuild says why a member cannot return to a program through a snapshot, or returns "".
func BarsRebuild(name string, to Target, byHand bool) string {
	switch {
	case to.Theseus:
		return name + " ran Theseus before, and --via snapshot only goes back to etcd"
	case to.Version.V2Only():
		return "--via snapshot cannot go back to etcd " + to.Version.MinorString()
	case to.Version.Less(version.Min):
		return name + " is not known to have run etcd 3 before, which --via snapshot needs"
	case byHand:
		return "--via snapshot has to stop and start every member, and only you can do that for " + name
	}
	return ""
}

// roll writes a rollback that restarts one member at a time.
func (b *returner) roll() {
	if b.Unpinned {
		b.step(Hold, b.raised, "pin the cluster version again, as it was before the run")
	}
	if next, ok := b.rising(); ok {
		b.step(AwaitVersion, next, "wait for the cluster version, which is about to rise")
		b.raised = next
	}
	// On the way through Theseus, a member that is down comes back with that.
	if at, _ := b.position(); at.Path() != PathSwap && (b.Partial || !b.BetweenEtcds || !b.asked()) {
		b.reopen()
	}
	for _, l := range b.legs() {
		if !l.lower.IsZero() && l.lower.Less(b.raised) {
			b.lower(l.lower)
		}
		for _, x := range b.away() {
			if at, moves := b.histories[x.Name].stopIn(l); moves {
				b.goBack(x, at)
			}
		}
		if !l.last && b.raised.Less(l.await) {
			b.await(l.await)
		}
	}
}

// rising returns the version to which the leader is about to raise the cluster.
func (b *returner) rising() (next version.Version, ok bool) {
	for _, x := range b.f.Members {
		if !facts.Fine(x) || !x.Lowering.IsZero() {
			return next, false
		}
		if v := x.Server.Trunc(); next.IsZero() || v.Less(next) {
			next = v
		}
	}
	return next, b.Rises && b.raised.Less(next)
}

// asked reports whether the operator has chosen Theseus, now or when a member got it.
func (b *returner) asked() bool { return b.f.ViaTheseus || slices.ContainsFunc(b.running(), isTheseus) }

// legs returns the passes over the members. If the route leads through Theseus, it first writes the way there.
func (b *returner) legs() []leg {
	at, _ := b.position()
	last := leg{lower: at.Origin, last: true}
	path := at.Path()
	allKnown := len(b.histories) == len(b.f.Members)
	switch {
	case path == PathSwap:
		return append(b.upward(at), last)
	case b.f.ViaTheseus && path > PathTheseus:
		b.refuse(fmt.Sprintf("--via %s cannot go back to etcd %s", ViaTheseus, at.Origin.MinorString()))
	case b.asked() && path <= PathTheseus && !b.Partial && (allKnown || !slices.ContainsFunc(at.Running, isEtcd)):
		b.viaTheseus(at)
		return []leg{last}
	case path == PathDowngrade && allKnown && !b.Partial:
		f, c := b.f, b.c
		f.Hops = at.Hops
		c.version, c.theseus = at.Cluster, false
		c.above = slices.ContainsFunc(at.Running, func(t Target) bool { return at.Cluster.Less(t.Version.Trunc()) })
		return append(b.r.down(f, c, at.Origin), last)
	case (b.Partial || !allKnown) && at.Origin.Less(at.Cluster) && CanLower(at.Running, at.Cluster, at.Origin):
		return []leg{last}
	case !allKnown && !b.Partial && path <= PathTheseus:
		b.refuse("the cluster version must change, and not every member has an earlier program")
	default:
		b.refuse(b.cannotJoin())
	}
	return nil
}

// upward returns the legs on which the members undo a downgrade of several minor versions.
func (b *returner) upward(at Position) (legs []leg) {
	for v := NextMinor(at.Cluster); b.raised.AtLeast(version.Min) && v.Major == at.Origin.Major && !at.Origin.Less(v); v = NextMinor(v) {
		passes := func(x facts.Member) bool {
			h := b.histories[x.Name]
			return v.Less(h.Programs[0].Opens) && h.latest(func(t Target) bool { return t.isEtcdOf(v) }) > 0
		}
		if !b.Partial && slices.ContainsFunc(b.away(), passes) {
			legs = append(legs, leg{await: v})
		}
	}
	return legs
}

// stopIn returns the place in the history to which a leg takes the member, if it moves it.
func (h *History) stopIn(l leg) (at int, moves bool) {
	target, now := h.Programs[0], h.Now.Version.Trunc()
	beyond := target.Opens.Less(l.await)
	passed := !l.await.Less(now)
	if !l.down {
		beyond, passed = l.await.Less(target.Opens), !now.Less(l.await)
	}
	if l.last || target.Opens.IsZero() || target.Theseus || !beyond {
		return 0, true
	}
	at = h.latest(func(t Target) bool { return t.isEtcdOf(l.await) })
	return at, !passed
}

func (b *returner) cannotJoin() string {
	at, oldest := b.position()
	names := lists.Map(b.f.Members, func(x facts.Member) string { return fmt.Sprintf("%s %s", x.Name, b.runs(x).Version) })
	slices.Sort(names)
	change := "downgrade"
	if at.Cluster.Less(at.Origin) {
		change = "raise"
	}
	return fmt.Sprintf("the cluster version is %s, and %s previously ran %s, which cannot join it; these members cannot %s it online (%s)",
		at.Cluster.MinorString(), oldest, at.Origin.MinorString(), change, strings.Join(names, ", "))
}

// refuse blocks the rollback, and offers the best route that was not asked for and would work.
func (b *returner) refuse(why string) {
	at, _ := b.position()
	works := func(via Via) bool {
		if via == ViaSnapshot {
			return !b.f.ViaSnapshot && b.barsRebuild() == ""
		}
		return !b.f.ViaTheseus && b.c.Leader != 0 && len(b.histories) == len(b.f.Members)
	}
	x := Remark{Code: finding.LowerNever.String(), Severity: finding.Block, Why: why}
	if !b.Partial {
		x.Offer = lists.First(at.Offers(), works)
	}
	b.r.note(x)
}
