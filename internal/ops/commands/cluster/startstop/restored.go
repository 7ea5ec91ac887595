package startstop

import (
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
)

// sinceStop tells what was done to the members' data since `cluster stop`.
type sinceStop struct {
	stop safety.Result
	all  []survey.Host
}

func (s sinceStop) untouched(h survey.Host) bool {
	return !h.Usage.Written.IsZero() && h.Usage.Written.Equal(s.stop.Member(h.Name).Written)
}

// restored holds for a member that has not run since its restore, and for one whose record is of a later restore.
func (s sinceStop) restored(h survey.Host) bool {
	stopped := s.stop.Member(h.Name)
	later := !stopped.Written.IsZero() && h.Usage.RestoreTerm > stopped.RestoreTerm
	return later || (h.Usage.Restored && !s.untouched(h))
}

// intact reports whether the cluster served until the stop, and no member's data has changed since.
func (s sinceStop) intact() bool {
	return s.stop.Cluster != 0 && !slices.ContainsFunc(s.all, func(h survey.Host) bool { return h.Active() || !s.untouched(h) })
}

// most reports whether something holds for a quorum of the members.
func (s sinceStop) most(holds func(survey.Host) bool) bool {
	return len(lists.Filter(s.all, holds)) >= facts.Quorum(len(s.all))
}

// sameHistory refuses the minority if only some members were restored. etcd would mix the two histories.
func (s sinceStop) sameHistory(judge safety.Judge, h survey.Host) error {
	switch {
	case s.restored(h) && s.most(s.untouched):
		return verdict.Refuse(
			advice.Orf("%s, or %s", advice.Run(judge.Command("replace", h.Name)),
				advice.Action("stop the cluster and restore every member")),
			"%s was restored from a snapshot, but most members were not", h.Name)
	case s.untouched(h) && s.most(s.restored):
		return verdict.Refuse(
			advice.Orf("%s, or %s", advice.Action("restore it from the same snapshot"),
				advice.Run(judge.Command("replace", h.Name))),
			"most members were restored from a snapshot, but %s was not", h.Name)
	}
	return nil
}
