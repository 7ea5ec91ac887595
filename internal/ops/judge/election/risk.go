package election

import (
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/judge/verdict"
)

// Risk is how a start could lose writes that a member still has.
type Risk struct {
	Keeper string // the member that has them
	Why    string

	cause cause
}

type cause int

const (
	keeperDown    cause = iota
	keeperUnheard       // it runs, but the others do not follow it
	contested
	twoHistories
)

// Risk says why [Field.Admit] admits none of the pending members.
func (f Field) Risk(pending []string) *Risk {
	all := lists.Filter(lists.Map(pending, f.Member), func(m Member) bool { return m.State != Running })
	for _, m := range all {
		if x, ok := f.overruler(m); ok {
			return &Risk{Keeper: m.Name, cause: twoHistories, Why: fmt.Sprintf(
				"%s has committed %s, which the newer log of %s lacks, so the cluster has gone on without writes that %[1]s still has",
				m.Name, m.Log.Committed, x.Name)}
		}
	}
	up := f.in(Running)
	r := &Risk{Keeper: f.Newest.Name}
	others := strings.Join(slices.Sorted(slices.Values(names(f.outvoters(slices.Concat(up, all))))), ", ")
	r.Why = fmt.Sprintf("%s has the newest log, up to %s, and ", r.Keeper, f.Newest.Log.Last)
	switch {
	case f.Contested():
		r.cause = contested
		r.Why += strings.Join(names(f.outvoters(up)), ", ") + " already run as a quorum that lacks its last writes"
	case f.Member(r.Keeper).State == Running:
		r.cause = keeperUnheard
		r.Why += others + " have not caught up with it, so they could elect a leader that lacks its last writes"
	default:
		r.Why += "does not run, so " + others + " could elect a leader that lacks its last writes"
	}
	return r
}

// Next returns the ways out. file is the inventory.
func (r *Risk) Next(file string) advice.Next {
	command := func(words ...string) advice.Next { return advice.ClusterCommand(file, words...) }
	var keep advice.Next
	switch r.cause {
	case keeperDown:
		keep = advice.Cases(
			advice.Stepsf("%s, and run %s", advice.Actionf("remove what keeps %s from starting", r.Keeper).As(advice.FixCause, r.Keeper), command("start")),
			advice.Whenf("if it cannot start, run %s", command("recover")))
	case keeperUnheard:
		keep = advice.Cases(advice.Whenf("if a member that runs is stuck, stop it, and run %s", command("start")),
			advice.Whenf("if they cannot form a cluster, run %s", command("recover")))
	case contested:
		keep = advice.Cases(advice.Whenf("if they have no leader, run %s, then %s", command("stop", "--force"), command("start")),
			advice.Whenf("if they have one, decide whose data counts, and run %s", command("recover")))
	case twoHistories:
		keep = advice.Stepsf("decide whose data counts, and run %s", command("recover"))
	}
	return advice.Cases(keep, advice.Whenf("to give up those writes, run %s", command("start", "--force")))
}

// Refusal returns the risk as an error, or nil for nil.
func (r *Risk) Refusal(file string) error {
	if r == nil {
		return nil
	}
	return verdict.No(r.Why, r.Next(file))
}
