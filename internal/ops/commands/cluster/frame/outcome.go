package frame

import (
	"cmp"
	"encoding/json"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/output/human"
)

// endUnchanged is the text of the last event of a command that had nothing to do.
const endUnchanged = "unchanged"

// Preparer is a [Job] with steps that leave the members, their definitions and the cluster as they are: checks, backups,
// and uploads that are not in use yet. A run that ends among those has changed nothing.
type Preparer interface {
	Prepares(Kind) bool
}

// report returns the report of a run with these gaps, whose advice names the cluster as the operator did.
func (c *call) report(gaps []outcome.Gap) outcome.Report {
	return outcome.Of(lists.Map(gaps, func(g outcome.Gap) outcome.Gap {
		g.Why = c.usable(g.Why)
		g.Next = c.discovery.found.Aim(g.Next)
		return g
	})...)
}

// reportOfRun is report, except that the gaps of a first plan must not keep the second from running. That run
// finds those that are left.
func (c *call) reportOfRun(gaps []outcome.Gap) outcome.Report {
	if c.part.precedes() {
		c.firstGaps = append(c.firstGaps, gaps...)
		return outcome.Of()
	}
	return c.report(gaps)
}

// result returns r for the event that ends a run. That is the command's last, unless another plan follows.
func (c *call) result(r outcome.Report) *outcome.Report {
	if c.part.precedes() && r.Outcome == outcome.Complete {
		return new(r.WithChanged(c.change.Began()))
	}
	return new(c.change.Result(r))
}

// conclude prints what is missing from the result, and returns the exit code as an error.
func (c *call) conclude(r outcome.Report) error {
	c.print(r.Text())
	return command.Conclude(r)
}

// showDryRun prints the plan of a dry run, which ends with the first plan that has steps.
func (c *call) showDryRun(p Plan, done map[string]bool) error {
	report := outcome.Of().WithChanged(false)
	if c.stepsShown || !c.part.precedes() {
		ctx, release := c.Interruptible("stopping")
		defer release()
		report = c.change.Result(outcome.Of(c.conn.Unanswered(ctx, c.discovery.logins, c.env.Inventory)...))
	}
	if c.Format != "json" {
		c.print(p.Text(done))
		return c.conclude(report)
	}
	p.Gaps = slices.Concat(p.Gaps, report.Gaps)
	out := json.NewEncoder(c.Stdout)
	out.SetIndent("", "  ")
	return cmp.Or(out.Encode(struct {
		Plan
		Outcome outcome.Outcome `json:"outcome"`
		Changed *bool           `json:"changed"`
	}{p, report.Outcome, report.Changed}), c.conclude(report))
}

// nothingToDo ends a command whose plan has no steps with the check of its goal, unless another plan follows.
func (c *call) nothingToDo(p Plan) error {
	if c.change.DryRun || c.part.precedes() {
		return nil
	}
	ctx, release := c.Interruptible("stopping")
	defer release()
	shortfalls, err := c.env.verifier(ctx, p).Conclude(c.withProgress(ctx, func() {}), p.Result)
	if err != nil {
		shortfalls = append(shortfalls, safety.GapOf(err))
	}
	if goal := p.Result.String(); goal != "" && len(shortfalls) == 0 {
		c.print("\nverified: " + human.Sanitize(goal) + "\n")
	}
	report := c.report(slices.Concat(c.firstGaps, p.Gaps, shortfalls))
	c.event(event{Event: "end", Text: endUnchanged, Report: c.result(report)})
	return c.conclude(report)
}
