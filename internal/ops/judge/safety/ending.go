package safety

// This file has the rules of the check that ends every command which changes a cluster. A fault of a member that the
// plan acts on is an error, and keeps the run from ending. A fault of any other member of the goal is a gap.

import (
	"cmp"
	"errors"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
)

// ActsOn reports whether the plan acts on a member.
func (r Result) ActsOn(name string) bool {
	return slices.ContainsFunc(r.Members, func(e Expected) bool { return e.Name == name })
}

// Including returns r with further members that must serve.
func (r Result) Including(names ...string) Result {
	r.Others = lists.AppendNew(slices.Clone(r.Others), names...)
	return r
}

// bystanders returns the members that must serve, although the plan does not act on them.
func (r Result) bystanders() []string { return slices.DeleteFunc(slices.Clone(r.Others), r.ActsOn) }

// covers reports whether an entry of the inventory must have the cluster's data if it serves.
func (j Judge) covers(r Result, name string) bool {
	if r.ActsOn(name) {
		return r.Member(name).State != Stopped
	}
	return slices.Contains(r.Others, name) && !slices.Contains(j.Outside, name)
}

// Failing returns the members that the plan does not act on, and that do not serve as r promises. One that has left
// the cluster or the inventory does not count.
func (j Judge) Failing(r Result) (names []string) {
	for _, v := range j.Views {
		if j.covers(r, v.Name) && !r.ActsOn(v.Name) && j.memberReached(r, r.Member(v.Name)) != nil {
			names = append(names, v.Name)
		}
	}
	return names
}

// Shortfalls returns a gap for each member that is [Judge.Failing]. What its host shows makes the advice more precise.
func (j Judge) Shortfalls(r Result, hosts []survey.Host) []outcome.Gap {
	j.Unfinished = false // a gap lets the run end
	return lists.Map(j.Failing(r), func(name string) outcome.Gap {
		v := j.View(name)
		switch {
		case survey.Serves(v):
			return GapOf(j.memberReached(r, r.Member(name)))
		case v.Cause.Denied():
			return GapOf(verdict.Unknown(name+" could not be asked: "+v.Err, LoginAdvice))
		case v.Cause.Unknown():
			return GapOf(verdict.Unknown(name+" could not be asked: "+v.Err, ownAdvice(v)))
		}
		var remedy advice.Next
		if h, read := lists.Find(hosts, func(h survey.Host) bool { return h.Name == name }); read {
			remedy = j.Remedy(h, r.Revision)
		}
		diagnose := advice.Stepsf("%s shows the cause", advice.Command("top", "--once", "-f", j.File))
		return GapOf(verdict.No(facts.Trouble(v), cmp.Or(remedy, diagnose)))
	})
}

// ToCompare returns the members of r that serve, and so must have the same data. A learner of etcd before 3.6 is not
// among them, because it gives neither a hash nor a sign that it has caught up.
func (j Judge) ToCompare(r Result) []facts.Member {
	failing := j.Failing(r)
	return lists.Filter(j.Views, func(v facts.Member) bool {
		return j.covers(r, v.Name) && facts.Fine(v) && !slices.Contains(failing, v.Name)
	})
}

// Agree judges a comparison of the members' data.
func (j Judge) Agree(r Result, found samedata.Result) (gaps []outcome.Gap, err error) {
	ended := j
	ended.Unfinished = false
	differs := func(j Judge, f samedata.Finding) error {
		return verdict.Refuse(f.Advice(j.Command("replace", f.Name)), "the data of %s differs: %s", f.Name, f.Why)
	}
	for _, f := range found.Different {
		if r.ActsOn(f.Name) && r.Member(f.Name).State == Serving {
			return nil, differs(j, f)
		} else if j.covers(r, f.Name) {
			gaps = append(gaps, GapOf(differs(ended, f)))
		}
	}
	for _, f := range found.Unknown {
		if j.covers(r, f.Name) {
			gaps = append(gaps, j.Uncompared("the data of "+f.Name+" may differ: "+f.Why, false))
		}
	}
	return gaps, nil
}

// Uncompared returns the gap of data that was found neither equal nor different. denied says that the login was the cause.
func (j Judge) Uncompared(why string, denied bool) outcome.Gap {
	if denied {
		return GapOf(verdict.Unknown(why, LoginAdvice))
	}
	return GapOf(verdict.Unknown(why,
		advice.Stepsf("%s compares the members again", advice.Command("upgrade", "check", "-f", j.File))))
}

// GapOf returns the gap of a part of a goal that is unmet, or could not be checked.
func GapOf(err error) outcome.Gap {
	unmet, _ := errors.AsType[*verdict.Unmet](verdict.Of("the goal was reached", err))
	gap := outcome.Missing(unmet.Why, unmet.Next)
	if unmet.Unknown {
		gap = outcome.Unverified(unmet.Why, unmet.Next)
	}
	gap.OfGoal = true
	return gap
}
