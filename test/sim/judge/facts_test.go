package judge

// This file turns the model's cluster into the facts that Theseus would gather.

import (
	"cmp"
	"fmt"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/election"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/upgrade/plan"
	"theseus/test/sim/judge/model"
)

var (
	names    = []string{"m1", "m2", "m3", "m4", "m5"}
	crashing = model.Program{Version: model.New, Crashes: true}
	releases = map[model.Program]plan.Target{
		{Version: model.Old}:   {Version: version.V(3, 5, 37), Binary: "/old"},
		{Version: model.New}:   {Version: version.V(3, 6, 18), Binary: "/new"},
		{Version: model.Newer}: {Version: version.V(3, 7, 5), Binary: "/newer"},
		crashing:               {Version: version.V(3, 6, 17), Binary: "/crashing"},
	}
	minors = []version.Version{model.Undecided: version.Min, version.V3_5, version.V3_6, version.V3_7}
	exits  = []facts.LogCause{
		model.Crashed: facts.LogUnknown, model.WrongVersion: facts.LogWrongVersion,
		model.DataLost: facts.LogDataLost, model.Removed: facts.LogRemoved,
	}
)

func number(name string) int { return slices.Index(names, name) }

func setOf(all []string) (s model.Set) {
	for _, name := range all {
		s |= model.Only(number(name))
	}
	return s
}

func namesOf(s model.Set) []string {
	return lists.Map(s.List(), func(i int) string { return names[i] })
}

func clusterID(e *model.Entry) uint64 { return 0xc0 + uint64(e.Cluster) }

func memberID(e *model.Entry, i int) uint64 { return clusterID(e)<<8 + uint64(i) }

func voters(e *model.Entry) []uint64 {
	return lists.Map(e.Voters.List(), func(i int) uint64 { return memberID(e, i) })
}

func peers(e *model.Entry) []facts.Peer {
	return lists.Map(e.Voters.List(), func(i int) facts.Peer {
		p := facts.Peer{ID: memberID(e, i), Peers: []string{"http://" + names[i] + ":2380"}}
		if e.Announced.Has(i) {
			p.Name, p.Clients = names[i], []string{"http://" + names[i] + ":2379"}
		}
		return p
	})
}

func raftLog(d model.Disk, i int) (l facts.RaftLog) {
	if !d.Gone() {
		l = facts.RaftLog{ID: memberID(d.Applied(), i), ClusterID: clusterID(d.Applied()), Voters: voters(d.Applied())}
	}
	snapshot := slices.IndexFunc(d.Log, func(e *model.Entry) bool { return e.Write }) // see model.Value
	for _, e := range d.Log[max(snapshot, 0):] {
		l.Append(facts.Position{Term: uint64(e.Term), Index: uint64(e.Index + 1)}, e.Index <= d.Commit)
	}
	return l
}

func electionField(c model.Cluster) election.Field {
	var all []election.Member
	for i, m := range c.Members {
		x := election.Member{Name: names[i], Log: raftLog(m.Disk, i)}
		if m.Running {
			x.State = election.Running
		} else if m.Supervised {
			x.State = election.Looping
		}
		all = append(all, x)
	}
	return election.Of(all)
}

// copies returns what a rebuild reads from some members. Like the commands, it doubts a log that has had no leader.
func copies(c model.Cluster, of model.Set) (all []replica.Copy) {
	of &^= c.Where(model.Member.Gone)
	anyLed := of&c.Where(func(m model.Member) bool { return len(m.Log) > 1 }) != 0
	for _, i := range of.List() {
		m := c.Members[i]
		last := m.Log.Last()
		x := replica.Copy{Name: names[i], Voters: voters(last), Live: m.Running}
		x.Log = replica.Log{
			ClusterID: clusterID(last), MemberID: memberID(last, i), Term: uint64(m.Term),
			LastTerm: uint64(last.Term), LastIndex: uint64(len(m.Log)), Commit: uint64(m.Commit + 1),
		}
		x.Revision, x.History = revision(last), replica.History{Commit: x.Commit, Revision: revision(m.Applied())}
		for _, e := range m.Log[:m.Commit+1] {
			x.History.Entries = append(x.History.Entries, replica.EntrySum{Term: uint64(e.Term), Sum: uint32(e.Index + 1)})
		}
		x.Values = replica.Values{Digest: uint64(hash(m.Disk, last.Revision)), Disputes: map[string]replica.Dispute{}}
		for _, j := range of.List() {
			if other := c.Members[j]; m.Value != other.Value && m.Value != 0 && other.Value != 0 {
				x.Values.Disputes[names[j]] = replica.Dispute{Revision: 2, Equal: 10, Differ: 1}
			}
		}
		if anyLed && x.NeverLed() {
			x.Doubt = "it has never had a leader"
		}
		all = append(all, x)
	}
	return all
}

// revision returns etcd's revision, which begins at 1.
func revision(e *model.Entry) int64 { return int64(e.Revision) + 1 }

// hash stands for a member's keys after some writes.
func hash(d model.Disk, writes int) uint32 {
	e := d.Log[slices.IndexFunc(d.Log, func(e *model.Entry) bool { return e.Revision == writes })]
	return 1 + uint32(d.Value) + uint32(e.Cluster)<<4 + uint32(e.Index)<<8 + uint32(e.Term)<<20
}

// gathered returns the facts of a cluster whose hosts can all be read.
func gathered(c model.Cluster, target model.Version) plan.Facts {
	f := plan.Facts{Cluster: "c", Target: releases[model.Program{Version: target}], Backup: plan.Archive{URL: "dir:/backups"}}
	for v := model.Old; v <= model.Newer; v++ {
		if v != target {
			f.Hops = append(f.Hops, releases[model.Program{Version: v}])
		}
	}
	responding := c.Where(func(m model.Member) bool { return m.Responds }).List()
	writes := lists.Map(responding, func(i int) int { return c.Members[i].Applied().Revision })
	for i, m := range c.Members {
		v := facts.Member{Name: names[i], Endpoint: "http://" + names[i] + ":2379", Running: m.Running, Binary: releases[m.Program].Binary}
		switch {
		case m.Responds:
			respond(&v, c, i)
			v.Hash = &facts.Hash{Revision: int64(slices.Min(writes)) + 1, Hash: hash(m.Disk, slices.Min(writes))}
		case m.Running:
			v.Err = "no answer within 5s"
		default:
			v.Err, v.Cause = "connection refused", facts.Unreachable
		}
		if !c.Serves(i) {
			v.Offline = offline(m, i)
		}
		v.V2Disk = facts.V2Disk{Read: !m.Gone()}
		f.Members = append(f.Members, v)
	}
	return f
}

func respond(v *facts.Member, c model.Cluster, i int) {
	m := c.Members[i]
	e := m.Applied()
	v.ID, v.ClusterID, v.Sees, v.Healthy = memberID(e, i), clusterID(e), peers(e), c.Serves(i)
	if leader, found := c.Leader(e.Cluster); found {
		v.Leader = memberID(e, leader)
	}
	v.Server, v.Cluster = releases[m.Program].Version, minors[e.Version]
	if e.Lowered {
		v.Lowering = v.Cluster
	}
	v.Term, v.Index, v.Applied, v.Revision = uint64(m.Term), uint64(m.Commit+1), uint64(m.Commit+1), revision(e)
	v.DBSize, v.Quota, v.Snapshot = 1<<20, 2<<30, 1
}

func offline(m model.Member, i int) *facts.Offline {
	o := &facts.Offline{Program: facts.Release{Version: releases[m.Program].Version}, Log: raftLog(m.Disk, i)}
	if m.Exit != model.NoExit {
		o.Exit = &facts.LogFinding{Cause: exits[m.Exit], Line: fmt.Sprint(exits[m.Exit])}
	}
	if m.Gone() {
		o.Damage = "its data directory has no WAL"
		return o
	}
	e := m.Applied()
	o.ID, o.ClusterID, o.Peers, o.Revision, o.Bytes = memberID(e, i), clusterID(e), peers(e), revision(e), 1<<20
	if len(m.Log) > 1 {
		o.Cluster = minors[cmp.Or(m.Log.Last().Version, e.Version)]
	}
	if e.Lowered {
		o.Lowering = o.Cluster
	}
	return o
}
