// Package outcome defines how an operator command ends. Its text, its JSON and its exit code all come from one
// [Report], and only a complete result exits with 0.
//
// A command records a [Gap] for each part of its job that it did not do, or tried to check and could not. What it
// never set out to check is listed in [Report.NotChecked], and does not change the outcome.
package outcome

import (
	"cmp"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/ops/output/human"
)

// Outcome is the value of the JSON key "outcome".
type Outcome string

// The outcomes.
const (
	Complete   Outcome = "complete"   // the command did all of its job, and verified it
	Incomplete Outcome = "incomplete" // it has a result, but something is missing from it
	Unknown    Outcome = "unknown"    // it could not tell whether the result is right
	Problem    Outcome = "problem"    // it examined something, and found a fault
	Refused    Outcome = "refused"    // going on would be unsafe, or needs a consent
	Failed     Outcome = "failed"     // an error ended it
)

// ExitCode returns the exit code of a command that ends with o.
func (o Outcome) ExitCode() int {
	switch o {
	case Complete:
		return 0
	case Incomplete, Problem, Refused:
		return 3
	case Unknown:
		return 4
	}
	return 1
}

// precedence lists the outcomes from the mildest to the worst. A certain fault outranks a doubt.
var precedence = []Outcome{Complete, Unknown, Incomplete, Problem, Refused, Failed}

// Worst returns the outcome of a command whose parts ended with a and b. The zero value counts as [Complete].
func Worst(a, b Outcome) Outcome {
	return precedence[max(0, slices.Index(precedence, a), slices.Index(precedence, b))]
}

// Gap is one reason why a result is not complete.
type Gap struct {
	Outcome Outcome     `json:"outcome"`
	Why     string      `json:"why"`
	Next    advice.Next `json:"next,omitzero"`
	// OfGoal marks a finding of the check that ends a run. The check of a later run supersedes it.
	OfGoal bool `json:"-"`
}

// Missing returns the gap of a result that certainly lacks something.
func Missing(why string, next advice.Next) Gap { return Gap{Outcome: Incomplete, Why: why, Next: next} }

// Unverified returns the gap of a check that the command tried, and could not finish.
func Unverified(why string, next advice.Next) Gap { return Gap{Outcome: Unknown, Why: why, Next: next} }

// Report is the end of a command. Embed it in the struct of the command's JSON, and make it with [Of].
type Report struct {
	Outcome    Outcome  `json:"outcome"`
	Gaps       []Gap    `json:"gaps,omitempty"`
	NotChecked []string `json:"notChecked,omitempty"`
	// Changed says whether the command has changed the cluster. It is nil for a command that never does.
	Changed *bool `json:"changed,omitempty"`
}

// WithChanged returns r with Changed set.
func (r Report) WithChanged(changed bool) Report {
	r.Changed = &changed
	return r
}

// Of returns the report of a result with these gaps. It is complete if there are none.
func Of(gaps ...Gap) Report {
	r := Report{Outcome: Complete}
	r.Add(gaps...)
	return r
}

// Add records gaps, and worsens the outcome to match.
func (r *Report) Add(gaps ...Gap) {
	for _, g := range gaps {
		r.Gaps = append(r.Gaps, g)
		r.Outcome = Worst(r.Outcome, g.Outcome)
	}
}

// ExitCode returns the exit code of the report. That of the zero value is 0.
func (r Report) ExitCode() int { return cmp.Or(r.Outcome, Complete).ExitCode() }

// Text returns the lines that end a command's text output. It is empty if nothing is missing or unchecked.
func (r Report) Text() string {
	var b strings.Builder
	for _, what := range r.NotChecked {
		b.WriteString("not checked: " + human.Sanitize(what) + "\n")
	}
	for _, g := range r.Gaps {
		b.WriteString(string(g.Outcome) + ": " + human.Sanitize(g.Why) + "\n")
		if !g.Next.IsZero() {
			b.WriteString("next: " + human.Sanitize(g.Next.String()) + "\n")
		}
	}
	return b.String()
}
