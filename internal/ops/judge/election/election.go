// Package election decides in which order members start, so that the election after it loses no write.
//
// Raft elects any member whose log is as new as those of a quorum. That keeps every acknowledged write only if no
// member has lost data. One that was emptied, or has an old copy, votes for a member that is merely behind, and the
// two overwrite the only log that has the last writes. Nothing on disk rules that out: an old copy looks like a member
// that was down, and Raft does not sync the commit index.
//
// The rule is therefore that the members behind the newest log never run as a quorum. If they would be one, the newest
// log starts with a bare quorum, which cannot elect without its vote, and the others follow once those have caught up.
// That holds whichever member is slow, or crashes meanwhile.
//
// A member that is too far behind gets the leader's whole database. If that has a wrong value, the majority then has it.
// Such a member therefore starts after the others, whose data can be compared in between.
package election

import (
	"cmp"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
)

// State is what a member's host says about its process.
type State int

// The states.
const (
	Down    State = iota // or not known
	Looping              // its supervisor may start it at any moment
	Running
)

// Member is a member with its log. One whose log is not known counts as a voter that is behind.
type Member struct {
	Name  string
	State State
	Log   facts.RaftLog
}

// Field is the members that may take part in an election.
type Field struct {
	Members []Member
	// Newest is the member whose log the others must reach. It stays while the members that run append to theirs.
	Newest Member
}

// Of returns the field of some members. The logs of the cluster to which most of them belong count.
func Of(members []Member) Field {
	f := Field{Members: members}
	known := lists.Filter(members, func(m Member) bool { return m.Log.Known() })
	size := func(m Member) int {
		return len(lists.Filter(known, func(x Member) bool { return x.Log.ClusterID == m.Log.ClusterID }))
	}
	if len(known) > 0 {
		f.Newest = slices.MaxFunc(known, func(a, b Member) int {
			return cmp.Or(cmp.Compare(size(a), size(b)), a.Log.Last.Compare(b.Log.Last))
		})
	}
	return f
}

// With returns the field after another look at its members. Only one that does not run can become the newest, because
// one that runs is always ahead of what the others were just seen to have.
func (f Field) With(members []Member) Field {
	f.Members = members
	for _, m := range members {
		if m.State != Running && !f.foreign(m) && f.Newest.Log.Last.Compare(m.Log.Last) < 0 {
			f.Newest = m
		}
	}
	return f
}

// Member returns the member with a name. One that the field lacks is down, and its log is not known.
func (f Field) Member(name string) Member {
	m := lists.First(f.Members, func(m Member) bool { return m.Name == name })
	m.Name = name
	return m
}

// Behind reports whether a member may lack entries of the newest log.
func (f Field) Behind(m Member) bool {
	return !f.foreign(m) && m.Log.Last.Compare(f.Newest.Log.Last) < 0
}

// needsSnapshot reports whether a member's log ends before the newest one begins, so that it will get a leader's database.
func (f Field) needsSnapshot(m Member) bool {
	kept := f.Newest.Log.Terms
	return m.Log.Known() && f.Behind(m) && len(kept) > 0 && m.Log.Last.Index < kept[0].Index
}

func (f Field) isSource(m Member) bool { return m.Log.Known() && !f.foreign(m) && !f.needsSnapshot(m) }

// foreign reports whether a member has the data of another cluster, so that the others do not hear it.
func (f Field) foreign(m Member) bool {
	return m.Log.Known() && m.Log.ClusterID != f.Newest.Log.ClusterID
}

func (f Field) in(state State) []Member {
	return lists.Filter(f.Members, func(m Member) bool { return m.State == state })
}

// votersIn returns those of some members that vote by the member list of a log.
func votersIn(log facts.RaftLog, members []Member) []Member {
	return lists.Filter(members, func(m Member) bool { return !m.Log.Known() || slices.Contains(log.Voters, m.Log.ID) })
}

// outvoters returns members among some that could elect one of their own against the newest log, or nil. Each counts
// the votes by its own member list, which may be an old and shorter one.
func (f Field) outvoters(among []Member) []Member {
	behind := lists.Filter(among, f.Behind)
	for _, m := range behind {
		list := m.Log
		if !list.Known() {
			list = f.Newest.Log
		}
		votes := votersIn(list, behind)
		if slices.Contains(names(votes), m.Name) && len(votes) >= facts.Quorum(len(list.Voters)) {
			return votes
		}
	}
	return nil
}

// overruler returns a member whose newer log lacks an entry that m has committed. The cluster has then gone on without
// that entry, and only m still has it. Every cluster that starts empty commits the same entries in term 1.
func (f Field) overruler(m Member) (Member, bool) {
	return lists.Find(f.Members, func(x Member) bool {
		leads := x.Log.ClusterID == m.Log.ClusterID && slices.Contains(x.Log.Voters, m.Log.ID) && m.Log.Last.Compare(x.Log.Last) < 0
		return leads && m.Log.Committed.Term > 1 && x.Log.Lacks(m.Log.Committed)
	})
}

// NewestFirst sorts names by their members' logs. Those that are not behind keep their order.
func (f Field) NewestFirst(all []string) []string {
	last := func(name string) facts.Position {
		if m := f.Member(name); f.Behind(m) {
			return m.Log.Last
		}
		return f.Newest.Log.Last
	}
	return slices.SortedStableFunc(slices.Values(all), func(a, b string) int { return last(b).Compare(last(a)) })
}

// Admit returns those of the pending members that may start now, together and in any order. Before that, the
// supervisors of the members in hold must be told to stop.
func (f Field) Admit(pending []string) (start, hold []string) {
	first := lists.Filter(pending, func(name string) bool { return !f.needsSnapshot(f.Member(name)) })
	up := lists.Filter(f.Members, func(m Member) bool { return f.isSource(m) && (m.State == Running || slices.Contains(first, m.Name)) })
	if len(first) < len(pending) && Quorate(len(votersIn(f.Newest.Log, up)), len(f.Newest.Log.Voters)) {
		if start, hold = f.admit(first); len(start) > 0 {
			return start, hold
		}
	}
	return f.admit(pending)
}

func (f Field) admit(pending []string) (start, hold []string) {
	up := f.in(Running)
	for _, name := range f.NewestFirst(pending) {
		m := f.Member(name)
		_, overruled := f.overruler(m)
		if m.State == Running {
			start = append(start, name)
		} else if with := append(slices.Clip(up), m); !overruled && f.outvoters(with) == nil {
			up, start = with, append(start, name)
		}
	}
	if len(start) == 0 && f.outvoters(up) != nil { // no stop would help
		return nil, nil
	}
	for _, m := range f.in(Looping) {
		if slices.Contains(start, m.Name) {
			continue
		}
		if with := append(slices.Clip(up), m); !f.Behind(m) || f.outvoters(with) == nil {
			up = with
		} else {
			hold = append(hold, m.Name)
		}
	}
	return start, hold
}

// Awaited returns the members that run and have yet to catch up, if those that run can elect the newest log. Otherwise
// no wait admits any further member.
func (f Field) Awaited() []string {
	up := votersIn(f.Newest.Log, f.in(Running))
	behind := lists.Filter(up, f.Behind)
	if len(behind) == len(up) || !Quorate(len(up), len(f.Newest.Log.Voters)) {
		return nil
	}
	return names(lists.Filter(behind, func(m Member) bool { return m.Log.Known() }))
}

// Sources returns the members that run and could give their database to one of a group that is about to start.
func (f Field) Sources(group []string) []string {
	receives := func(name string) bool { return f.Member(name).State != Running && f.needsSnapshot(f.Member(name)) }
	if !slices.ContainsFunc(group, receives) {
		return nil
	}
	return names(lists.Filter(f.in(Running), f.isSource))
}

// Bare reports whether no quorum of the members that run has the newest log, so that one of those behind can be stopped
// without ending any service.
func (f Field) Bare() bool {
	up := votersIn(f.Newest.Log, f.in(Running))
	return !Quorate(len(up)-len(lists.Filter(up, f.Behind)), len(f.Newest.Log.Voters))
}

// Contested reports whether the members that run could outvote the newest log already.
func (f Field) Contested() bool { return f.outvoters(f.in(Running)) != nil }

// Quorate reports whether it makes sense to wait for a member to serve while only some of the voters may be up. If it
// does not, a command first starts the others that it means to start.
func Quorate(up, voters int) bool { return up >= facts.Quorum(voters) }

// Order returns the groups in which the pending members start if all goes well, and the members that cannot follow.
func (f Field) Order(pending []string) (groups [][]string, risk *Risk) {
	f.Members = lists.Map(lists.AppendNew(names(f.Members), pending...), f.Member)
	change := func(which []string, to func(*Member)) {
		for i, m := range f.Members {
			if slices.Contains(which, m.Name) {
				to(&f.Members[i])
			}
		}
	}
	for len(pending) > 0 {
		start, _ := f.Admit(pending)
		change(start, func(m *Member) { m.State = Running })
		pending = lists.Filter(pending, func(name string) bool { return !slices.Contains(start, name) })
		awaited := f.Awaited()
		if len(start) > 0 {
			groups = append(groups, start)
		} else if len(awaited) == 0 {
			return groups, f.Risk(pending)
		}
		change(awaited, func(m *Member) { m.Log.Last, m.Log.Terms = f.Newest.Log.Last, nil })
	}
	return groups, nil
}

func names(all []Member) []string { return lists.Map(all, func(m Member) string { return m.Name }) }
