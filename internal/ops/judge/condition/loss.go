package condition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/removal"
)

// This file has the conditions in which a member cannot come back as it was.

func (s subject) damaged() bool {
	cause := s.log().Cause
	return !s.host.NoData && (cause == facts.LogDatabaseDamaged || cause == facts.LogWALDamaged)
}

// empty reports whether the member lacks the cluster's data. Both sides log a mismatch of cluster IDs, so that
// counts only against a quorum.
func (s subject) empty() bool {
	cause := s.log().Cause
	if s.host.StrayWAL != "" || (s.down() && s.host.Flags == nil && len(s.host.Tried.Launcher) > 0) {
		return false
	}
	if cause != facts.LogOtherCluster {
		return (s.down() && s.host.NoData && s.Cause != facts.NotStarted) || cause == facts.LogDataLost
	}
	listed := slices.ContainsFunc(s.all.memberList(), func(p facts.Peer) bool { return p.ID == s.host.Stored.Owner })
	misled := listed && slices.ContainsFunc(s.all.brokenLinks(), func(l link) bool { return l.involves(s) })
	return (s.down() && s.host.NoData) || (s.all.hasQuorum() && !misled)
}

func (s subject) lost() bool {
	return s.damaged() || s.empty() || s.hostLost() || s.log().Cause == facts.LogAddressGone
}

func dataDamaged(s subject) Found {
	if !s.damaged() {
		return Found{}
	}
	found := Found{Text: "database damaged", Why: s.life(), Quote: s.log().Line, Fix: s.renew()}
	if s.log().Cause == facts.LogWALDamaged {
		found.Text = "WAL damaged"
	}
	if intact := s.all.where(func(s subject) bool { return !s.lost() }); len(intact) == 0 {
		dir := s.host.DataDir
		found.Why += "; no member has an intact copy, so a recovery salvages what is readable"
		found.Fix = advice.Or(found.Fix, advice.Stepsf("%s, run %s", s.place(),
			advice.Command("offline", "salvage", "--data-dir", dir, "--output-dir", dir+".salvaged")))
	}
	return found
}

func dataLost(s subject) Found {
	if !s.empty() {
		return Found{}
	}
	mount := advice.Actionf("if the data is on a volume that is not mounted, or --data-dir is wrong%s, correct that and run %s",
		in(s.fileOf("data-dir")), clusterCommand("start"))
	found := Found{Text: "data lost", Why: cmp.Or(s.host.DataDir, "it") + " lacks the data that the cluster knows it with"}
	if s.host.NoVolume {
		found.Why += "; its container keeps its data on no volume of the host"
	}
	found.Quote = s.log().Line
	found.Fix = advice.Cases(s.renew(), mount)
	if s.host.NoData {
		found.Why = s.host.DataDir + " has no data"
	}
	if s.host.OnlyDatabase {
		found.Why = s.host.DataDir + " has a database, but no WAL"
		found.Fix = advice.Cases(found.Fix, advice.Action("if the WAL is in another directory, set --wal-dir to that"+in(s.fileOf("wal-dir"))))
	}
	if spare, doubtful := lists.Find(s.earlierStores(), s.fitsOthers); doubtful {
		found.Why += "; " + describeSpare(spare) + ", but nothing shows that it is this member's"
		found.Fix = advice.Steps(advice.Action("find out whose data "+spare.Dir+" is").As(advice.FindOut, s.Name), found.Fix)
	}
	return found
}

// committed returns an index that the member had committed by the time at which the leader was asked, or 0.
//
// The host may have been read after that. So the file of a running member counts only if it has not changed since:
// otherwise the member may simply follow a leader that has moved on.
func (s subject) committed() uint64 {
	stored := s.host.Stored
	switch {
	case Responds(s.Member), !slices.Contains(stored.MemberIDs, s.ID):
		return 0
	case s.down(), stored.Since.Before(s.all.Asked):
		return stored.Index
	}
	return 0
}

// onlyCopy finds a member that has committed more than the leader, which cannot happen in one history. Members that
// lose their data and start empty get their old IDs again, and a majority of them forms a quorum.
func onlyCopy(s subject) Found {
	leader, led := lists.Find(s.all.Members, func(m facts.Member) bool { return facts.Fine(m) && m.Leader == m.ID })
	if !led || leader.Index == 0 || s.committed() <= leader.Index {
		return Found{}
	}
	return Found{
		Text: "has data that the others lack",
		Why: fmt.Sprintf("it has committed %d entries and the leader only %d, so the others were probably started empty. "+
			"Use the fix only if that is so, because it gives up what they have accepted since", s.committed(), leader.Index),
		Fix: advice.Run(advice.Steps(clusterCommand("stop", "--force"), clusterCommand("recover", "--from", s.entry(), "--exact"))),
	}
}

func removed(s subject) Found {
	line := s.quote(facts.LogRemoved)
	if line == "" || s.stillListed() {
		return Found{}
	}
	fix := advice.Whenf("if the others have the data to keep, run %s", clusterCommand("add", s.entry()))
	return Found{Text: "removed from the cluster", Why: removal.Risk, Quote: line, Fix: fix}
}

// stillListed reports whether the others contradict a removal. etcd takes any response with the status 403 for one, also
// that of a proxy. A store that is behind its own may have missed the removal.
func (s subject) stillListed() bool {
	id := s.host.Stored.Owner
	others := s.all.where(func(o subject) bool {
		theirs := o.host.Stored
		return o.Member != s.Member && len(theirs.MemberIDs) > 0 && (o.serves() || !slices.Contains(theirs.MemberIDs, id) || theirs.Index >= s.host.Stored.Index)
	})
	lacksIt := func(o subject) bool { return !slices.Contains(o.host.Stored.MemberIDs, id) }
	misled := slices.ContainsFunc(s.host.Tried.Peers, func(t facts.PeerTrial) bool { return t.Failed == facts.StepRequest })
	return id != 0 && (len(others) > 0 || misled) && !slices.ContainsFunc(others, lacksIt)
}

// NewHostNeeds qualifies the advice to use --host.
const NewHostNeeds = "a new host must already define the member, unless the others run Theseus under systemd or Docker"

func hostUnreachable(s subject) Found {
	if !s.hostLost() {
		return Found{}
	}
	found := Found{Text: "host unreachable", Why: s.host.Err}
	back := advice.Action("bring the host back, which loses nothing")
	const onlyIfLost = "; use the fix only if the host is lost for good"
	switch {
	case s.all.hasQuorum():
		found.Why += onlyIfLost
		found.Fix = advice.Or(advice.Run(clusterCommand("remove", s.entry())),
			clusterCommand("replace", s.entry(), "--host", "ADDRESS"), back)
		found.Why += "; " + NewHostNeeds
	case s.all.noQuorumWithout(subject.lost):
		found.Why += onlyIfLost + ", because it can lose recent writes"
		found.Fix = advice.Or(s.all.rebuild(), back)
	default:
		found.Why += "; the other members are enough for a quorum"
		found.Fix = advice.Or(start(), back)
	}
	return found
}

// renew gives a member new data. It rebuilds the cluster only if the others cannot form a quorum.
func (s subject) renew() advice.Next {
	replace := clusterCommand("replace", s.entry())
	switch lost := s.all.where(func(o subject) bool { return o.lost() && !o.Learner }); {
	case s.all.hasQuorum() && s.lost() && !s.hostLost() && !s.Learner && len(lost) > 1:
		return renewSeveral(lost)
	case s.all.hasQuorum():
		return advice.Run(replace)
	case s.all.noQuorumWithout(subject.lost):
		return s.all.rebuild()
	}
	if apart := partition(s.all); apart != nil {
		return advice.Steps(apart[0].Fix, replace)
	}
	return advice.Steps(start(), replace)
}

// renewSeveral is one fix for all lost voters, of which at least one has a host. A member cannot join while another
// is disconnected, so the others leave first.
func renewSeveral(lost []subject) advice.Next {
	kept := lists.First(lost, func(s subject) bool { return !s.hostLost() })
	others := lists.Filter(lost, func(s subject) bool { return s.Member != kept.Member })
	steps := lists.Map(others, func(s subject) advice.Next {
		remove := clusterCommand("remove", s.entry())
		if s.hostLost() {
			return advice.Orf("%s; or, if its host is lost for good, run %s", bringBack([]subject{s}), remove)
		}
		return remove
	})
	again := advice.Action("add "+Names(namesOf(others))+" again").As(advice.AddLater, namesOf(others)...)
	return advice.Steps(append(steps, clusterCommand("replace", kept.entry()), again)...)
}

// rebuild is the advice once a majority is lost.
func (f *Facts) rebuild() advice.Next {
	words := []string{"recover"}
	if withData := f.where(func(s subject) bool { return !s.host.NoData && !s.hostLost() }); len(withData) == 0 {
		words = []string{"restore", "--snapshot", "FILE"}
	}
	gone := namesOf(f.where(subject.hostLost))
	for _, p := range f.memberList() {
		if neverRan(p) && !p.Learner {
			gone = append(gone, hexid.Text(p.ID))
		}
	}
	if len(gone) > 0 {
		words = append(words, "--gone", strings.Join(gone, ","))
	}
	return advice.Run(clusterCommand(words...))
}
