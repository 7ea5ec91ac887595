package frame

import (
	"slices"

	"theseus/internal/ops/runner"
	"theseus/internal/ops/safety"
	"theseus/internal/ops/survey"
	"theseus/internal/shared/advice"
)

// RefuseHalfSwap refuses to start a member on the wrong side of a run that has replaced the data of only some, because
// the members would serve two histories. The right side is the one that serves, or else a majority with the new data.
//
// Otherwise the operator must choose. Each side has a whole copy of its history, so neither way needs the journal or
// the backup. A minority cannot have changed the new data, so any of its copies will do; the old logs may differ.
func RefuseHalfSwap(judge safety.Judge, all []survey.Host, name string) error {
	half, found := survey.HalfSwapped(all)
	if !found {
		return nil
	}
	behind := half.Old
	switch v, serves := judge.Serving(); {
	case serves && !slices.Contains(half.New, v.Name):
		behind = half.New
	case !serves && len(half.New) <= len(all)/2:
		rebuild := func(words ...string) advice.Next {
			return safety.CommandLine(judge.File, append([]string{"recover"}, words...)...)
		}
		return runner.Refuse(advice.Or(
			advice.Stepsf("give all members the new data with `%s`", rebuild("--from", half.New[0])),
			advice.Stepsf("compare it with the old data with `%s`", rebuild())), "%s", half)
	}
	if !slices.Contains(behind, name) {
		return nil
	}
	return runner.Refuse(advice.Run(judge.Command("replace", name)), "%s", half)
}
