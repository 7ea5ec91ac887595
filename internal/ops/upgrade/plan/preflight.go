package plan

import (
	"cmp"
	"fmt"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/judge/safety"
)

// Remark is one finding about the cluster, or about the way to the target.
type Remark struct {
	Code     string           `json:"code"`
	Severity finding.Severity `json:"severity"`
	Member   string           `json:"member,omitempty"` // empty: the whole cluster
	Why      string           `json:"why"`
	Mend     string           `json:"mend"`
	// Advice is Mend as a value. It is not stored.
	Advice advice.Next `json:"-"`
	// Offer is the route that would remove this obstacle, if the operator chose it.
	Offer Via `json:"offer,omitempty"`
}

// Blocked says whether any remark stands in the way of the upgrade.
func Blocked(rs []Remark) bool {
	return slices.ContainsFunc(rs, func(r Remark) bool { return r.Severity == finding.Block })
}

// remarks gathers what is found.
type remarks struct {
	all   []Remark
	fixes fixer
}

// add notes a remark with the table's severity; mend "" takes the usual fix.
func (r *remarks) add(code finding.Code, member, why, mend string) {
	r.addAs(code, "", member, why, mend)
}

// addAs is add with another severity than the table's.
func (r *remarks) addAs(code finding.Code, sev finding.Severity, member, why, mend string) {
	r.advise(code, sev, member, why, advice.Action(mend))
}

// advise is addAs for a fix that has a command or a task.
func (r *remarks) advise(code finding.Code, sev finding.Severity, member, why string, fix advice.Next) {
	h := code.Hazard()
	fix = cmp.Or(fix, r.fixes.usual(code, member), advice.Action(h.Mend))
	r.note(Remark{
		Code: h.Code, Severity: cmp.Or(sev, h.Severity), Member: member, Why: cmp.Or(why, h.Title),
		Mend: fix.String(), Advice: fix,
	})
}

// report notes the findings of package safety.
func (r *remarks) report(all []safety.Finding) {
	for _, f := range all {
		r.addAs(f.Code, f.Severity, f.Member, f.Why, f.Next)
	}
}

// note adds a remark unless it is there already.
func (r *remarks) note(x Remark) { r.all = lists.AppendNew(r.all, x) }

// sorted puts what blocks first, then by member as the inventory has them.
func (r *remarks) sorted(f Facts) []Remark {
	rank := map[finding.Severity]int{finding.Block: 0, finding.Warn: 1, finding.Info: 2}
	place := map[string]int{}
	for i, m := range f.Members {
		place[m.Name] = i + 1
	}
	slices.SortStableFunc(r.all, func(a, b Remark) int {
		return cmp.Or(cmp.Compare(rank[a.Severity], rank[b.Severity]), cmp.Compare(place[a.Member], place[b.Member]))
	})
	return r.all
}

// Check asks all the questions of the preflight, of the facts and of the way to the
// target. Without a target it looks at the cluster only.
func Check(f Facts) []Remark {
	if f.Target != (Target{}) && NeedsRepair(f.Members) {
		return checkRepair(f)
	}
	r := &remarks{fixes: newFixer(f)}
	if r.staleMembers(f) {
		return r.all
	}
	c := see(f)
	var route []leg
	var p Plan
	if f.Target == (Target{}) {
		r.knowable(f, c)
		r.margin(f, c, nil)
		r.membership(f, c)
	} else {
		p, r.all = Make(f)
		route = new(remarks).route(f, c) // its remarks are Make's
		r.wayBack(p)
	}
	if f.LoginErr != "" {
		r.add(finding.AuthFailed, "", f.LoginErr, "")
	}
	r.hashes(f)
	var explained []string
	for _, m := range f.Members {
		if r.member(f, c, m) || r.revived(p, m) {
			explained = append(explained, m.Name)
		}
	}
	if slices.ContainsFunc(f.Members, func(m facts.Member) bool { return m.Cause.Denied() }) { // its fix is for members that are down
		r.all = lists.Filter(r.all, func(x Remark) bool { return x.Code != finding.VersionUnknown.String() })
	}
	r.health(f, explained)
	revivals := new(remarks).revivals(f, c, route)
	for _, m := range f.Members {
		r.restartable(f, m, slices.Concat(revivals, route))
	}
	r.peers(f)
	r.whole(f)
	r.clients(f, c, route)
	r.logins(f, route)
	r.v2(f, route)
	r.stored(f, c, route)
	r.store(f, route)
	r.guides(f, c, route)
	r.catalogue(f, route)
	r.versions(f, c)
	r.applyRules(f, route)
	r.kubernetes(f, route)
	r.apiServers(f, route)
	return r.sorted(f)
}

// restartable asks whether a member's host, launcher and settings allow the programs of a route. It needs no leader.
func (r *remarks) restartable(f Facts, m facts.Member, route []leg) {
	r.unknowns(m, route)
	r.staged(m, route)
	r.staleDowngrade(m, route)
	r.unsafe(f, m, route)
	r.rebuilt(m, f.Target)
	r.commandLine(f, m, route)
	r.settings(f, m, route)
}

// wayBack tells where the way back ends, if it does.
func (r *remarks) wayBack(p Plan) {
	if s, ok := p.PointOfNoReturn(); ok {
		r.add(finding.WayBackEnds, s.Member, fmt.Sprintf("after step %s the cluster version rises and cannot be downgraded for %s: a plain rollback no longer works", s.ID, p.From), "")
	}
}

func (r *remarks) there(p Plan, f Facts) {
	if len(p.Steps) == 0 {
		r.add(finding.There, "", fmt.Sprintf("every member runs %s, and the cluster version is current", f.Target), "")
	}
}
