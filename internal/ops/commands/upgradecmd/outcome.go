package upgradecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
)

// runExitCodes are the last exit codes in the help of the commands that change the cluster.
const runExitCodes = "4 the result could not be verified, or a command that only reads could not reach a named host"

// silentExitCode is the last exit code in the help of the commands that only read.
const silentExitCode = "4 a named host did not respond"

// printedPlan is a plan as the commands print it, and as apply --plan reads it.
type printedPlan struct {
	plan.Plan
	outcome.Report
}

// MarshalJSON masks the secrets among the changes of settings. apply --plan reads them from the members again.
func (p printedPlan) MarshalJSON() ([]byte, error) {
	type plain printedPlan
	p.Plan = withoutSecrets(p.Plan)
	return json.Marshal(plain(p))
}

func withoutSecrets(p plan.Plan) plan.Plan {
	p.Steps = slices.Clone(p.Steps)
	for i, s := range p.Steps {
		p.Steps[i].Settings = s.Settings.Masked()
	}
	return p
}

// outcomeOfFindings returns the report of check and plan. A warning about the cluster does not change it.
func (v *verb) outcomeOfFindings(remarks []plan.Remark) outcome.Report {
	r := outcome.Of(v.unanswered...)
	for _, x := range remarks {
		why := cmp.Or(x.Member, "cluster") + ": " + x.Why
		switch {
		case x.Severity == finding.Block:
			r.Add(outcome.Gap{Outcome: outcome.Problem, Why: why, Next: advice.Action(x.Mend)})
		case x.Code == finding.HashUnknown.String(), warnings(finding.FactUnknown)(x), warnings(finding.HostSilent)(x),
			warnings(finding.PeersUnknown)(x): // these do not block only if the upgrade does not depend on them
			r.NotChecked = append(r.NotChecked, why)
		}
	}
	return r
}

// tryHosts finds the named hosts that do not respond, if v only reads. The outcome of a change follows from its goal.
func (s *source) tryHosts(v *verb) {
	if reads := v.dryRun || v.change == nil || s.purpose == visits; reads && len(s.logins) > 0 {
		ctx, stop := untilStopped()
		defer stop()
		v.unanswered = s.conn.Unanswered(ctx, s.logins, v.inv)
	}
}

// dryRunReport returns the report of a dry run that nothing has blocked. Only one that makes a plan compares data.
func (v *verb) dryRunReport() outcome.Report {
	if v.findings != nil {
		return *v.findings
	}
	r := outcome.Of(v.unanswered...)
	if len(v.inv.Members) > 1 {
		r.NotChecked = []string{"cluster: a dry run does not compare the members' data"}
	}
	return r
}

// gapOf describes the error that has ended a command.
func gapOf(err error) outcome.Gap {
	if stop, ok := errors.AsType[*runner.Stop](err); ok {
		return outcome.Gap{Outcome: stop.Outcome(), Why: stop.What, Next: advice.Action(stop.Next)}
	}
	gap := command.GapOf(err)
	if gap.Next.IsZero() {
		gap.Why = remote.OneLine(err)
	}
	return gap
}

// conclude ends a command that has printed its result, which in JSON contains r.
func (v *verb) conclude(r outcome.Report) error {
	if v.Format != "json" {
		if _, err := io.WriteString(v.Stdout, r.Text()); err != nil {
			return err
		}
	}
	return command.Conclude(r)
}

// endUnchanged ends a command that has no step to run. Unless it is a dry run, that takes the check that ends a run.
// member is the one that the command names, or "".
func (v *verb) endUnchanged(ctx context.Context, p plan.Plan, member string) error {
	report := v.dryRunReport()
	if !v.dryRun {
		report = outcome.Of(v.shortfalls(ctx, member)...)
	}
	switch {
	case v.Format != "json":
	case v.dryRun && !v.events:
		p.Steps = []plan.Step{}
		return v.reportDryRun(p)
	default:
		v.reportWithoutRun(p, "nothing to do", report)
	}
	return v.conclude(report)
}

// shortfalls says how the cluster differs from one that a run would leave.
func (v *verb) shortfalls(ctx context.Context, member string) []outcome.Gap {
	now, err := survey.Look(ctx, v.inv)
	if err != nil {
		return []outcome.Gap{safety.GapOf(err)}
	}
	limits, err := v.inv.ParseLimits()
	if err != nil {
		return []outcome.Gap{safety.GapOf(err)}
	}
	hosts, _ := v.inv.Hosts() // they only make the advice more precise
	defer inventory.CloseHosts(hosts)
	goal := safety.Keep(now).Including(rollout.MustServe(v.inv, member)...)
	check := health.Verifier{Hosts: survey.Opened(v.inv, hosts), Judge: safety.Judge{File: v.file}, Limits: limits}
	gaps, err := check.Conclude(v.withProgress(ctx), goal)
	if err != nil {
		gaps = append(gaps, safety.GapOf(err))
	}
	if len(gaps) == 0 {
		fmt.Fprintf(v.prose(), "verified: %s\n", human.Sanitize(goal.String()))
	}
	return gaps
}

// reportDryRun ends a dry run that has found the steps of p, in JSON. Without events, that is only the plan.
func (v *verb) reportDryRun(p plan.Plan) (err error) {
	report := v.dryRunReport()
	if v.events {
		v.emitPlan(p)
		v.reportWithoutRun(p, resultDryRun, report)
	} else {
		err = json.NewEncoder(v.Stdout).Encode(printedPlan{p, v.change.Result(report)})
	}
	return cmp.Or(err, v.conclude(report))
}

// resultDryRun is the result in the summary of a dry run.
const resultDryRun = "dry run"

// reportWithoutRun prints the last line of JSON for a command that has had no run.
func (v *verb) reportWithoutRun(p plan.Plan, result string, r outcome.Report) {
	s := rollout.Summary{Cluster: v.inv.Cluster, From: p.From, To: p.To, Result: result}
	display.Summary(v.Stdout, v.change.Result(r), s)
}
