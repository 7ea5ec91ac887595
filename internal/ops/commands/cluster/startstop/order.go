package startstop

// This file starts members in the order in which no election can lose a write.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/judge/election"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
)

func newGate(env *frame.Env, names []string, lenient bool) *control.Gate {
	gate := env.Control().Gate(names)
	gate.Lenient = lenient
	return gate
}

// startData is what the plan of a start stores.
type startData struct {
	Logs []string `json:"logs"` // the members whose logs count
}

// started returns the members that steps start.
func started(steps []frame.Step) []string {
	starts := lists.Filter(steps, func(s frame.Step) bool { return s.Kind == kindStart })
	return lists.Map(starts, func(s frame.Step) string { return s.Member })
}

// logsThatCount returns the members whose writes a start must keep, and those that vote. It leaves out the members of
// a cluster that the operator has replaced. With force, it leaves out all that stay down.
func logsThatCount(judge safety.Judge, since sinceStop, starts []string, force bool) (names []string) {
	outside := outsiders(judge, since.all)
	for _, h := range since.all {
		replaced := slices.Contains(outside, h.Name) || isFormer(judge, h) || since.sameHistory(judge, h) != nil
		if h.StateErr == nil && (slices.Contains(starts, h.Name) || h.Active() || !(replaced || force)) {
			names = append(names, h.Name)
		}
	}
	return names
}

// order reads the members' logs, and sorts the starts of a plan by them.
func (j *startJob) order(ctx context.Context, env *frame.Env, judge safety.Judge, all []survey.Host, p *frame.Plan) error {
	starts, since := started(p.Steps), sinceStop{env.Last, all}
	data := startData{Logs: logsThatCount(judge, since, starts, j.force)}
	if err := p.SetData(data); err != nil {
		return err
	}
	if since.intact() {
		j.gate = newGate(env, nil, false)
		return nil
	}
	j.gate = newGate(env, data.Logs, j.force)
	groups, err := j.gate.Order(ctx, starts)
	if err != nil {
		return err
	}
	unread, reasons := j.gate.Unread()
	if _, serves := judge.Serving(); !serves && !j.force && election.Quorate(len(unread), len(all)) {
		return verdict.Unknown("cannot tell which member has the last writes: "+strings.Join(reasons, "; "), advice.Cases(verdict.TryAgain,
			advice.Whenf("if the logs are damaged, run %s", env.Command("recover")),
			advice.Whenf("to start the members anyway, run %s", env.Command("start", "--force"))))
	}
	p.Warnings = append(p.Warnings, reasons...)
	if len(groups) > 1 {
		p.Summary = append(p.Summary, fmt.Sprintf("The members' logs differ, so the start of %s waits until a quorum has the newest.",
			strings.Join(slices.Concat(groups[1:]...), ", ")))
	}
	var names []string
	for _, group := range groups { // within one, any order is safe
		names = append(names, lists.Filter(starts, func(name string) bool { return slices.Contains(group, name) })...)
	}
	reorder(p, names)
	return nil
}

// reorder numbers the steps of a plan afresh, with the leading starts in the order of names.
func reorder(p *frame.Plan, names []string) {
	steps := p.Steps
	slices.SortFunc(steps[:len(names)], func(a, b frame.Step) int {
		return cmp.Compare(slices.Index(names, a.Member), slices.Index(names, b.Member))
	})
	p.Steps = nil
	p.Add(steps...)
}

// resumedGate returns the gate of a stored plan. Up to 0.9.0, plans name no logs.
func (j *startJob) resumedGate(run *frame.Run) (*control.Gate, error) {
	data := startData{Logs: slices.Concat(started(run.Plan.Steps), run.Plan.Result.Others)}
	if len(run.Plan.Data) > 0 {
		if err := run.Plan.ReadData(&data); err != nil {
			return nil, err
		}
	}
	return newGate(run.Env, data.Logs, j.force), nil
}

// startThrough starts a member once a gate lets it.
func startThrough(ctx context.Context, run *frame.Run, gate *control.Gate, name string) (text string, err error) {
	gate.Members = run.Control()
	err = gate.Start(ctx, []string{name}, func(group []string) error {
		var errs []error
		for _, member := range group {
			result, err := gate.Members.Start(ctx, member)
			text, errs = cmp.Or(text, result), append(errs, err)
		}
		return errors.Join(errs...)
	})
	return text, err
}
