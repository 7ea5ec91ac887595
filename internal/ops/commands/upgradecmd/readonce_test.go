package upgradecmd

import (
	"slices"
	"testing"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/upgrade/plan"
)

// largeProposal has three etcd members of 1 GiB that were compared at the given time.
func largeProposal(at time.Time) *proposal {
	p := &proposal{compared: probe.Compared{}}
	for i, name := range []string{"m1", "m2", "m3"} {
		m := facts.Member{Name: name, ID: uint64(i + 1), ClusterID: 7, Revision: 50, Index: 60, DBSize: 1 << 30}
		p.facts.Members = append(p.facts.Members, m)
		p.compared[name] = at
	}
	return p
}

func TestComparisonIsKeptOnlyForTheSameMembers(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		change func(m *facts.Member)
		age    time.Duration
		kept   bool
	}{
		"more writes":     {change: func(m *facts.Member) { m.Revision++ }, age: 5 * time.Minute, kept: true},
		"too old":         {change: func(*facts.Member) {}, age: time.Hour},
		"replaced":        {change: func(m *facts.Member) { m.ID = 9 }},
		"another cluster": {change: func(m *facts.Member) { m.ClusterID = 9 }},
		"restored":        {change: func(m *facts.Member) { m.Index = 4 }},
		"older data":      {change: func(m *facts.Member) { m.Revision-- }},
		"down":            {change: func(m *facts.Member) { m.Err = "refused" }},
	} {
		p := largeProposal(now.Add(-c.age))
		members := slices.Clone(p.facts.Members)
		c.change(&members[1])
		if got := p.stillCompared(members, now); got != c.kept {
			t.Errorf("%s: kept is %t", name, got)
		}
	}
}

func TestWhichChecksReadTheData(t *testing.T) {
	compared := largeProposal(time.Now())
	large := compared.facts.Members
	small := slices.Clone(large)
	for i := range small {
		small[i].DBSize = 1 << 20
	}
	unconfirmed := largeProposal(time.Now())
	delete(unconfirmed.compared, "m2")
	oneDown := largeProposal(time.Now())
	oneDown.facts.Members[1] = facts.Member{Name: "m2", Err: "refused"}
	delete(oneDown.compared, "m2")
	for name, c := range map[string]struct {
		agreed  *proposal
		members []facts.Member
		reads   bool
	}{
		"before the plan":                       {members: large},
		"before the plan of a small cluster":    {members: small, reads: true},
		"after the backup":                      {agreed: compared, members: large},
		"after the backup of a small cluster":   {agreed: compared, members: small, reads: true},
		"a member has not confirmed the backup": {agreed: unconfirmed, members: large, reads: true},
		"a member is still down":                {agreed: oneDown, members: oneDown.facts.Members},
		"a member is back":                      {agreed: oneDown, members: large, reads: true},
	} {
		if reads := !c.agreed.omitsHashes(c.members); reads != c.reads {
			t.Errorf("%s: reads is %t", name, reads)
		}
	}
}

func TestCostGrowsWithTheData(t *testing.T) {
	members := largeProposal(time.Now()).facts.Members
	var steps []plan.Step
	for _, m := range members {
		steps = append(steps, plan.Step{Kind: plan.Swap, Member: m.Name, Target: &plan.Target{Theseus: true}})
	}
	with := costOf(members, steps, true)
	without := costOf(members, steps, false)
	if with.backup < 2<<30 || with.copiesInTemp < 1<<30 || without.copiesInTemp != 0 {
		t.Errorf("the space is %+v with a rehearsal, and %+v without", with, without)
	}
	if without.time < time.Minute || with.time <= without.time {
		t.Errorf("the time is %s with a rehearsal, and %s without", with.time, without.time)
	}
}
