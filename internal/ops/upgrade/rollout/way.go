package rollout

import (
	"cmp"
	"fmt"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/plan"
)

// way is the content of a back record: steps, and which steps of the plan each of them undoes.
type way struct {
	steps  []plan.Step
	undoes map[string][]string
	refuse string // why there is none
}

// member adds the steps that undo one group of the plan, and leave its member with a program.
func (w *way) member(id string, group []plan.Step, to *plan.Target, gate, broken bool) {
	swap := stepOf(group, plan.Swap)
	if swap.Before == nil {
		w.refuse = noEarlierProgram(group[0].Member)
		return
	}
	swap.Before, swap.Target = swap.Target, to
	swap.Settings, swap.Unfit = swap.Settings.Reverse(), false
	if gate {
		w.move(id, swap, plan.Gate)
	}
	w.move(id, swap, plan.RestartKinds(broken, !hasStep(group, plan.Stop))...)
	w.undo(ids(group)...)
}

func noEarlierProgram(member string) string {
	return "the plan does not record what " + member + " ran before"
}

// move adds steps of the given kinds for the member and the programs of a swap.
func (w *way) move(id string, swap plan.Step, kinds ...plan.Kind) {
	for _, s := range plan.Restart(swap, kinds...) {
		w.add(id, s)
	}
}

// add adds a step. Its ID is made of the way's, its number, its member and its kind.
func (w *way) add(id string, s plan.Step) {
	s.ID = fmt.Sprintf("%s-%d-", id, len(w.steps)+1)
	if s.Member != "" {
		s.ID += s.Member + "-"
	}
	s.ID += string(s.Kind)
	w.steps = append(w.steps, s)
}

// undo notes what the last step undoes.
func (w *way) undo(ids ...string) {
	if last := w.steps[len(w.steps)-1].ID; len(ids) > 0 {
		w.undoes[last] = append(w.undoes[last], ids...)
	}
}

// wayOf numbers the steps of a planned rollback, and finds the steps of the upgrade that each undoes. legs has, by
// member, the upgrade's swaps that lead through the member's history.
func wayOf(id string, back plan.Plan, upgrade []plan.Step, legs map[string][]plan.Step) way {
	w := way{undoes: map[string][]string{}}
	outage := hasStep(back.Steps, plan.VerifyData)
	var left []string // by members that are not known to be back yet
	for i, s := range back.Steps {
		w.add(id, s)
		if at, returns := back.Returns[s.ID]; returns {
			left = append(left, undoneWith(upgrade, legs[s.Member][at:])...)
		}
		outage = outage && s.Kind != plan.VerifyData
		if _, end := group(back.Steps, i); !outage && end == i+1 {
			w.undo(left...)
			left = nil
		}
		w.undo(undoneBy(s, upgrade, hasStep(back.Steps, plan.Rebuild))...)
	}
	return w
}

// undoneWith returns the steps of the upgrade that hold no longer once some swaps are reversed.
func undoneWith(upgrade, swaps []plan.Step) (undone []string) {
	for _, swap := range swaps {
		from, to := group(upgrade, slices.Index(ids(upgrade), swap.ID))
		undone = lists.AppendNew(undone, slices.Concat(ids(upgrade[from:to]), ids(conclusions(upgrade[to:])))...)
	}
	return undone
}

// undoneBy returns the steps of the upgrade that a rollback's step for the whole cluster undoes.
func undoneBy(back plan.Step, upgrade []plan.Step, rebuilt bool) []string {
	undoes := func(s plan.Step) bool {
		switch back.Kind {
		case plan.Lower: // a wait for an earlier hop's version would never end
			return concludes(s) && (s.Kind != plan.AwaitVersion || !minorOf(s).Less(minorOf(back)))
		case plan.AwaitVersion:
			return s.Kind == plan.Lower && minorOf(s).Less(minorOf(back))
		case plan.Release:
			return s.Kind == plan.Hold
		case plan.RestoreV2Keys:
			return s.Kind == plan.RemoveV2Keys
		case plan.VerifyData:
			return rebuilt && (s.Kind == plan.RemoveV2Keys || s.Kind == plan.Lower)
		case plan.Finish: // also for the members that were back already
			return concludes(s) || movesMember(s)
		}
		return false
	}
	return ids(lists.Filter(upgrade, undoes))
}

// minorOf returns the cluster version of a step, or zero.
func minorOf(s plan.Step) version.Version {
	v, _ := version.Parse(s.Version + ".0") // the step itself reports an invalid one
	return v
}

// concludes reports whether a step holds for the whole cluster, and is not true any more once a member goes back.
func concludes(s plan.Step) bool {
	return s.Kind == plan.AwaitVersion || s.Kind == plan.Finish || s.Kind == plan.Release
}

func conclusions(steps []plan.Step) []plan.Step { return lists.Filter(steps, concludes) }

// highestBefore returns the highest cluster version at which the program that a swap replaces is
// known to start, or zero.
func highestBefore(swap plan.Step) version.Version {
	return cmp.Or(swap.Before.Version, swap.ClusterVersion).Trunc()
}

// backSteps returns the steps of all undos and rollbacks.
func backSteps(records []record) (steps []plan.Step) {
	for _, rec := range records {
		if rec.Kind == journal.Back {
			steps = append(steps, rec.Steps...)
		}
	}
	return steps
}

func tookDown(p *progress, s plan.Step) bool {
	return TakesDown(s.Kind) && (p.Done[s.ID] || p.Intent[s.ID])
}
