package rehearsal

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
)

// cannotShow is what no copy made from a backup can tell.
const cannotShow = `  A backup has no Raft log, so the copy cannot reveal log entries that a newer etcd rejects (v2 health probes for 3.6,
  member attributes for 3.7). Production disks, networks, private keys and client load are not reproduced either.
  Findings for the real cluster, including its Raft log:`

// cannotShowLog is the same of copies that began with the cluster's log.
const cannotShowLog = `  The copy had the Raft log that a new member receives: %s. Older entries in the
  members' own logs, production disks, networks, private keys and client load are not reproduced.
  Findings for the real cluster, including its Raft log:`

// concluded adds the verdict to a rehearsal that has ended.
func concluded(r Rehearsal) Rehearsal {
	r.Report = outcome.Of()
	for _, m := range r.Remarks {
		if m.Severity == finding.Block {
			r.Add(outcome.Gap{Outcome: outcome.Refused, Why: m.Code + ": " + m.Why})
		}
	}
	for _, p := range r.Predictions {
		gap := outcome.Gap{Outcome: outcome.Problem, Why: p.Step + ": " + p.Seen}
		if p.unknown {
			gap.Outcome = outcome.Unknown
		}
		r.Add(gap)
	}
	r.NotChecked = append(slices.Clone(r.Untried), "the disks, networks, private keys and client load of production")
	if r.Log == nil {
		r.NotChecked = append(r.NotChecked, "how the target applies the members' Raft log")
	}
	r.Passed = r.Outcome == outcome.Complete
	return r
}

// Show writes the end of a rehearsal for people.
func Show(w io.Writer, r Rehearsal) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\nrehearsal of %s: %s → %s\n", r.Cluster, r.From, r.To)
	switch {
	case r.Steps == 0 && plan.Blocked(r.Remarks):
		b.WriteString("  no plan to rehearse: a finding blocks the upgrade\n")
	case r.Steps == 0:
		fmt.Fprintf(&b, "  %s already runs %s: nothing to rehearse\n", r.Cluster, r.To)
	}
	if l := r.Load; l != nil {
		fmt.Fprintf(&b, "  load         %d requests, %d failed, longest gap in writes %s, %d of %d acknowledged writes lost, watcher missed %d\n",
			l.Requests, l.Failed, rollout.Seconds(l.LongestGap), l.Lost, l.Acked, l.Missed)
		for _, f := range r.Felt {
			fmt.Fprintf(&b, "  expected     %s\n", f)
		}
	}
	if r.V2 != "" {
		fmt.Fprintf(&b, "  v2           %s\n", r.V2)
	}
	if r.Back != "" {
		fmt.Fprintf(&b, "  rollback     %s\n", r.Back+map[bool]string{true: "", false: " was rolled back and upgraded again"}[strings.Contains(r.Back, " ")])
	}
	for _, u := range r.Unlike {
		fmt.Fprintf(&b, "  differs      %s\n", u)
	}
	cannot := cannotShow
	if r.Log != nil {
		cannot = fmt.Sprintf(cannotShowLog, describe(*r.Log))
	}
	if len(r.Untried) > 0 {
		cannot = "  Not tried: " + strings.Join(r.Untried, "; ") + ".\n" + cannot
	}
	fmt.Fprintf(&b, "\nnot covered by this rehearsal\n%s\n\n", cannot)
	told := slices.DeleteFunc(slices.Clone(r.Remarks), func(m plan.Remark) bool { return m.Severity == finding.Info })
	if err := rollout.ShowRemarks(&b, told); err != nil {
		return err
	}
	for i, p := range r.Predictions {
		fmt.Fprintf(&b, "\npredicted failure %d: %s\n  error:  %s\n", i+1, p.Step, p.Seen)
		for _, l := range p.Log {
			fmt.Fprintf(&b, "  log:    %s\n", l)
		}
		fmt.Fprintf(&b, "  impact: %s\n", p.Means)
	}
	switch {
	case r.Passed && r.Steps > 0:
		fmt.Fprintf(&b, "\nThe rehearsal passed in %s: %d steps on a copy of %s from backup %s.\n",
			rollout.Seconds(r.Wall), r.Steps, human.Count(len(r.Members), "member"), r.Backup)
	case r.Outcome == outcome.Unknown:
		b.WriteString("\nThe outcome of the rehearsal is unknown. Production was not changed.\n")
	case len(r.Predictions) > 0:
		fmt.Fprintf(&b, "\nThe rehearsal failed with %s. Production was not changed.\n",
			human.Count(len(r.Predictions), "predicted failure"))
	case !r.Passed:
		b.WriteString("\nA finding blocks the upgrade of the real cluster. Production was not changed.\n")
	}
	if r.Kept != "" {
		fmt.Fprintf(&b, "kept: %s\n", r.Kept)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
