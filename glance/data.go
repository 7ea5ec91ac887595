package glance

import (
	"context"
	"slices"

	"theseus/internal/ops/lists"
	"theseus/internal/shared/advice"
	"theseus/internal/shared/facts"
	"theseus/internal/shared/samedata"
)

const uncomparedMetric = "theseus_server_data_uncompared"

// compareHashes is the advice when statuses do not settle whether the data differs.
var compareHashes = advice.Stepsf("%s compares the members' hashes",
	advice.Command("upgrade", "check", "-f", advice.Inventory))

// processes returns the members, and the other endpoints that respond under one of their IDs. Such an
// endpoint may reach a copy of the member.
func (s *scene) processes() []facts.Member {
	all := slices.Clone(s.members)
	for _, v := range s.views {
		if Fine(v) && !slices.ContainsFunc(all, viewAt(v.Endpoint)) {
			v.Name = v.Endpoint
			all = append(all, v)
		}
	}
	return all
}

// compare finds the members whose statuses show that their data differs.
func (e *Eye) compare(ctx context.Context, members []facts.Member) samedata.Result {
	return samedata.Observe(members, func(members []facts.Member) []facts.Member {
		views, _ := e.all(ctx, lists.Map(members, func(m facts.Member) string { return m.Endpoint }), nil)
		for i := range views {
			views[i].Name = members[i].Name
		}
		return views
	})
}

// differences marks the members whose data differs, and warns of those for which that cannot be told.
func (s *scene) differences(c *Cluster) {
	warn := func(who, text, why string) {
		p := Problem{Kind: DataProblem, Who: who, Text: text, Why: why, Advice: compareHashes, Warning: true}
		c.Problems = append(c.Problems, p)
	}
	for i := range c.Members {
		m := &c.Members[i]
		if f, differs := s.data.Differs(m.Name); differs {
			m.Well = false
			m.State = "data differs"
			m.Why = f.Why
			m.Advice = f.Advice(clusterCommand("replace", m.Name))
		} else if cause := s.reports[s.members[i].ID].uncompared; cause != "" {
			warn(m.Name, "cannot compare its data with a quorum's", cause)
		}
	}
	for _, f := range s.data.Different {
		if !slices.ContainsFunc(c.Members, func(m Member) bool { return m.Name == f.Name }) {
			c.Problems = append(c.Problems, Problem{
				Kind: DataProblem, Who: theCluster, Text: "a second copy of a member runs at " + f.Name, Why: f.Why,
				Next: "find out which of the two is the copy, and stop it or keep clients away from it",
			})
		}
	}
	for _, f := range s.data.Unknown {
		warn(f.Name, "its data may differ", f.Why+", but the cluster changes too fast to be sure")
	}
}
