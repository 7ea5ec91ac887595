package safety

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/quorum"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
)

// oneCluster refuses endpoints that reach different clusters, or one member twice.
func (j Judge) oneCluster(Subject) error {
	views := Answering(j.Views)
	if found, ok := condition.Separate(views); ok {
		return verdict.No(found.Text+": "+found.Why, advice.Action(separateAdvice))
	}
	for i, v := range views {
		if f, wrong := wrongEndpoint(v, views[:i]); wrong {
			return verdict.No(f.Why, advice.Action(f.Next))
		}
	}
	return nil
}

// Leaderless reports whether the lack of a visible leader is all that is wrong with the members' responses.
func (j Judge) Leaderless() bool {
	denied := slices.ContainsFunc(j.Views, func(v facts.Member) bool { return v.Cause.Denied() })
	return j.Leader.ID == 0 && !denied && j.oneCluster(Subject{}) == nil
}

func (j Judge) hasLeader(Subject) error {
	if j.Leader.ID != 0 {
		return nil
	}
	if v, ok := lists.Find(j.Views, func(v facts.Member) bool { return v.Cause.Denied() }); ok {
		return verdict.Refuse(LoginAdvice, "%s rejects the login: %s", v.Name, v.Err)
	}
	why := cmp.Or(survey.Troubles(j.Views), "the leader does not respond at its client URL")
	if follower, ok := j.Serving(); ok {
		return verdict.Refuse(reachLeader(j, follower), "the cluster serves, but its leader cannot be asked: %s", why)
	}
	return verdict.Refuse(j.RegainQuorum(), "no quorum is visible: %s", why)
}

func (j Judge) notSplit(Subject) error {
	for _, v := range j.All() {
		other, apart := j.SplitFrom(v)
		if !apart || !facts.Fine(v) {
			continue
		}
		next := advice.Action("stop the member that was started with --force-new-cluster, and replace it; after a " +
			"recovery or a restore, stop the members that it has left out")
		if back := lists.Filter(j.Lost, func(name string) bool { return facts.Fine(j.View(name)) }); len(back) > 0 {
			next = advice.Actionf("stop %s; the old cluster is back, and writes to it will be lost",
				strings.Join(back, ", "))
		}
		return verdict.Refuse(next, "%s and %s have the same cluster ID, but different leaders and members",
			v.Name, other.Name)
	}
	return nil
}

// noneAlone refuses a voter that lists only itself. Unlike notSplit, it does not need the others to have a leader.
func (j Judge) noneAlone(Subject) error {
	for _, v := range Answering(j.Views) {
		if len(j.Views) > 1 && len(v.Sees) == 1 {
			return verdict.Refuse(
				advice.Action("abandon this run, stop that member, and replace it or recover from the others"),
				"%s runs as a cluster of its own, as after a start with force-new-cluster", v.Name)
		}
	}
	return nil
}

// SplitFrom finds a healthy member that is in another cluster than v, or in another history of the same one.
func (j Judge) SplitFrom(v facts.Member) (facts.Member, bool) {
	return lists.Find(j.All(), func(other facts.Member) bool { return facts.Fine(other) && quorum.Split(other, v) })
}

func (j Judge) namesMatch(Subject) error {
	for _, m := range j.Members {
		if m.Listed && m.Name != "" && m.Name != m.View.Name {
			return verdict.Refuse(advice.Action("use the member's own name and client URL in the inventory"),
				"the endpoint of %s reaches the member named %s", m.View.Name, m.Name)
		}
	}
	return nil
}

func (j Judge) inventoryComplete(Subject) error {
	if all := j.Unlisted(); len(all) > 0 {
		return verdict.Refuse(
			advice.Or(FetchInventory, advice.Action("add an entry for it"),
				advice.Run(j.Command("remove", hexid.Text(all[0].ID)))),
			"the member %s (%x) is not in the inventory, and would be left out", all[0].Name, all[0].ID)
	}
	return nil
}

// noneElsewhere refuses an inventory whose hosts can all be stopped while a member keeps running.
func (j Judge) noneElsewhere(s Subject) error {
	for _, v := range j.Views {
		h, read := lists.Find(s.Hosts, func(h survey.Host) bool { return h.Name == v.Name })
		if !read {
			h = survey.Host{Name: v.Name, StateErr: survey.ErrNotRead}
		}
		if why := j.Elsewhere(h); why != "" {
			return verdict.No(why,
				advice.Or(FetchInventory, advice.Action("correct its entry").As(advice.EditInventory, h.Name)))
		}
	}
	return nil
}

// Elsewhere says why the member of an entry is not on that entry's host, or returns "". A name is no proof, because
// a member keeps it on a new host.
func (j Judge) Elsewhere(h survey.Host) string {
	v := j.View(h.Name)
	if facts.Fine(v) && h.StateErr == nil && !h.Active() {
		return fmt.Sprintf("%s serves at %s, but its host reports that it is not running", h.Name, v.Endpoint)
	}
	for _, p := range survey.MemberList(j.All()) {
		reaches := func(w facts.Member) bool { return w.ID == p.ID || memberurl.Contains(p.Clients, w.Endpoint) }
		placed := slices.ContainsFunc(j.Views, reaches) || memberurl.Overlap(h.Settings.ClientURLs, p.Clients)
		if p.Name == h.Name && len(p.Clients) > 0 && !placed {
			return fmt.Sprintf("the member %s is at %s, which the inventory does not list", p.Name, p.Clients[0])
		}
	}
	return ""
}

// sameMember is namesMatch for a command that knows members by their IDs.
func (j Judge) sameMember(s Subject) error {
	v := j.View(s.Name)
	reached := lists.First(survey.MemberList(j.All()), func(p facts.Peer) bool { return p.ID == v.ID }).Name
	hosted := s.State.Settings().Value("name")
	if reached == "" || hosted == "" || hosted == reached {
		return nil
	}
	return verdict.Refuse(advice.Action("correct its host or its endpoint in the inventory"),
		"the host entry of %s has the member named %s, but its endpoint reaches %s", s.Name, hosted, reached)
}

// allStarted refuses a member that has never run, and so reports no version.
func (j Judge) allStarted(Subject) error {
	for _, p := range survey.MemberList(j.All()) {
		if p.Name != "" || j.HasEntry(p) {
			continue
		}
		role := "member"
		if p.Learner {
			role = "learner"
		}
		return verdict.Refuse(
			advice.Orf("%s, or %s", advice.Action("start it"),
				advice.Stepsf("remove it with %s", j.Command("remove", hexid.Text(p.ID)))),
			"the cluster version cannot change, because the %s %x at %s was added but never started",
			role, p.ID, strings.Join(p.Peers, ","))
	}
	return nil
}

// allUp refuses unless the entries of the inventory are exactly the members, and each follows a leader.
func (j Judge) allUp(s Subject) error {
	for _, v := range j.Views {
		if v.Cause.Denied() {
			return verdict.Refuse(LoginAdvice, "%s rejects the login: %s", v.Name, v.Err)
		}
		if v.Err != "" || v.Leader == 0 || slices.Contains(j.Outside, v.Name) {
			return verdict.Refuse(
				advice.Action("start it or correct its endpoint; if it is no longer a member, delete its entry").
					As(advice.StartMember, v.Name),
				"all members must be up, but %s", cmp.Or(facts.Trouble(v), v.Name+" was removed"))
		}
	}
	if m, ok := j.Find(func(m survey.Member) bool { return !m.Listed || m.View.Err != "" }); ok {
		return verdict.Refuse(advice.Action("start it and list it in the inventory, or remove it from the cluster"),
			"no endpoint of the inventory reaches the member %s", m.Label())
	}
	return j.hasLeader(s)
}

// Unlisted returns the members that have run and that no entry of the inventory stands for. Without a leader,
// it goes by the list of any member.
func (j Judge) Unlisted() []facts.Peer {
	list := survey.MemberList(j.All())
	return slices.DeleteFunc(slices.Clone(list), func(p facts.Peer) bool { return p.Name == "" || j.HasEntry(p) })
}

// HasEntry reports whether an entry of the inventory stands for a member.
func (j Judge) HasEntry(p facts.Peer) bool {
	return slices.ContainsFunc(j.Views, func(v facts.Member) bool { return survey.StandsFor(v, p) })
}

// lacks reports whether v serves a cluster that certainly does not include the member on h.
func (j Judge) lacks(v facts.Member, h survey.Host) bool {
	own := j.View(h.Name)
	mayBe := func(p facts.Peer) bool {
		switch {
		case survey.StandsFor(own, p):
			return true
		case own.ID != 0:
			return false
		case h.Settings.Name == "": // the inventory's name for a member need not be the cluster's
			return !j.HasEntry(p)
		}
		return p.Name == h.Settings.Name || p.Name == "" // a member has no name until its first start
	}
	return facts.Fine(v) && v.Name != h.Name && len(v.Sees) > 0 && !slices.ContainsFunc(v.Sees, mayBe)
}

// listed refuses if a cluster serves, and no member that serves lists the subject.
func (j Judge) listed(s Subject) error {
	v, serves := j.Serving()
	lists := func(w facts.Member) bool { return facts.Fine(w) && !j.lacks(w, s.Host) }
	if !serves || slices.ContainsFunc(j.Views, lists) {
		return nil
	}
	refusal := refuseOutsiders(j, v, s.Name)
	refusal.Next = advice.Cases(refusal.Next, withoutHost(j, s))
	return refusal
}

// noRival refuses if a member serves without half of the inventory or more, and some of those run or could start.
// Once all are stopped nothing shows that, and a start could bring up two clusters.
func (j Judge) noRival(s Subject) error {
	for _, v := range j.Views {
		var names []string
		viable := false
		for _, h := range s.Hosts {
			if j.lacks(v, h) {
				names = append(names, h.Name)
				canStart := h.Usage.HasWAL && h.StartErr == nil
				viable = viable || h.Running || canStart
			}
		}
		if viable && 2*len(names) >= len(s.Hosts) {
			return refuseOutsiders(j, v, names...)
		}
	}
	return nil
}

func refuseOutsiders(j Judge, v facts.Member, names ...string) *verdict.Unmet {
	next := advice.Orf("%s; otherwise %s",
		advice.Actionf("if %s was started with --force-new-cluster by mistake, stop it and replace it "+
			"(docs/operate/recovery.md)", v.Name),
		advice.Orf("%s, or %s", advice.Run(j.Command("add", names[0])),
			advice.Action("delete that entry from the inventory")))
	return verdict.Refuse(next, "%s serves a cluster that does not include %s", v.Name, strings.Join(names, ", "))
}

// Removed reports whether the leader certainly does not list a member that does not respond. A leader that has
// left others behind, as with --force-new-cluster, proves nothing.
func (j Judge) Removed(name string) bool {
	leftBehind := func(v facts.Member) bool { return v.Err == "" && j.lacks(j.Leader.View, survey.Host{Name: v.Name}) }
	return j.lacks(j.Leader.View, survey.Host{Name: name}) && !slices.ContainsFunc(j.Views, leftBehind)
}
