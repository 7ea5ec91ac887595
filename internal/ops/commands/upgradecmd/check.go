package upgradecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
)

func checkCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check",
		Short: "check whether the cluster is ready for an upgrade",
		Long: `Queries every member, prints the results side by side, and lists each finding with its
fix. If the inventory has no target, only the cluster is checked. If it has a target and
hosts, the target is staged on each host and its version is verified. The only write to
the cluster is one test key with a lease, which is removed again. If the v2 API is in use,
check also reports its keys and traffic, tests it with a hidden key, and compares the
members' v2 keys.`,
		Example: help.Indent("theseus upgrade check -f prod.yaml"),
		Annotations: map[string]string{
			help.ExitCodes: "0 no blocking finding   1 error   2 usage error   3 a finding blocks the upgrade\n" + silentExitCode,
		},
	}
	addVerbose(cmd, routineUsage)
	binary := addBinaryFlag(cmd.Flags())
	garbled := addConsent(cmd.Flags(), rollout.FlagGarbledV2)
	return reading(cmd, visits, func(v *verb) error { return v.check(*binary, garbled) })
}

func (v *verb) check(binary string, garbled *consent.Consent) error {
	ctx, stop := v.Interruptible("stopping")
	defer stop()
	if binary != "" { // check has no default target
		if err := v.useBinary(ctx, binary); err != nil {
			return err
		}
	}
	f, err := v.facts(ctx, nil)
	if err != nil {
		return err
	}
	f.GarbleV2 = garbled.Given()
	_, findings := new(holdFlags).evaluate(f)
	remarks := append(append([]plan.Remark{}, v.canary(ctx, f)...), v.aim(findings)...)
	if v.Format == "json" {
		err = encode(v.Stdout, struct {
			outcome.Report
			Blocks  bool          `json:"blocks"`
			Facts   plan.Facts    `json:"facts"`
			Remarks []plan.Remark `json:"findings"`
		}{v.outcomeOfFindings(remarks), plan.Blocked(remarks), f, remarks})
	} else if err = showMembers(v.Stdout, f); err == nil {
		err = v.showRemarks(v.Stdout, remarks)
	}
	switch {
	case err != nil:
		return err
	case plan.Blocked(remarks):
		return blockedBy(remarks, "")
	}
	return v.conclude(outcome.Of(v.unanswered...)) // the findings say what was not checked
}

// canary writes one key with a lease, reads it, watches it and removes it, through the
// voters that answer. A cluster that cannot do it anyway is not asked.
func (v *verb) canary(ctx context.Context, f plan.Facts) []plan.Remark {
	var eps []string
	for _, m := range f.Members {
		if m.Err == "" && m.Leader != 0 && !m.Learner {
			eps = append(eps, m.Endpoint)
		}
		if m.Auth && !f.Login || f.LoginErr != "" {
			return nil
		}
	}
	if len(eps) == 0 {
		return nil
	}
	var err error
	if !health.ClusterVersion(f.Members).V2Only() {
		err = probe.TouchAt(ctx, v.inv, probe.AskTimeout, "check", eps)
	}
	if err == nil {
		err = rollout.TouchServingV2(ctx, v.inv, f)
	}
	if err == nil {
		return nil
	}
	h := finding.Canary.Hazard()
	return []plan.Remark{{
		Code: h.Code, Severity: h.Severity, Why: "the canary request failed: " + remote.OneLine(err),
		Mend: h.Mend, Advice: advice.Action(h.Mend),
	}}
}

// showMembers prints the members side by side: a row for each thing asked, a column for
// each member.
func showMembers(w io.Writer, f plan.Facts) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range columns {
		cells := []string{row.name}
		seen := false
		for _, m := range f.Members {
			cell := "?"
			if m.Err == "" || row.dead {
				cell = row.cell(f, m)
				seen = seen || cell != ""
			}
			cells = append(cells, cmp.Or(cell, "-"))
		}
		if seen {
			_, _ = fmt.Fprintln(t, strings.Join(cells, "\t"))
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w)
	return err
}

// columns are the rows of the table: what is told of a member, empty if not known.
// Rows with dead are told of members that do not answer, too.
var columns = []struct {
	name string
	dead bool
	cell func(f plan.Facts, m facts.Member) string
}{
	{"member", true, func(_ plan.Facts, m facts.Member) string { return m.Name }},
	{"reachable", true, func(_ plan.Facts, m facts.Member) string { return yes(m.Err == "") }},
	{"version", false, func(_ plan.Facts, m facts.Member) string { return m.Runs() }},
	{"cluster version", false, func(_ plan.Facts, m facts.Member) string { return known(m.Cluster, version.Version.MinorString) }},
	{"storage version", false, func(_ plan.Facts, m facts.Member) string { return known(m.Storage, version.Version.MinorString) }},
	{"role", false, func(_ plan.Facts, m facts.Member) string { return display.Rows([]facts.Member{m})[0].RoleText() }},
	{"healthy", false, func(_ plan.Facts, m facts.Member) string { return yes(m.Healthy) }},
	{"term", false, func(_ plan.Facts, m facts.Member) string { return fmt.Sprint(m.Term) }},
	{"committed", false, func(_ plan.Facts, m facts.Member) string { return fmt.Sprint(m.Index) }},
	{"lag", false, func(f plan.Facts, m facts.Member) string { return fmt.Sprint(f.Lag(m)) }},
	{"revision", false, func(_ plan.Facts, m facts.Member) string { return fmt.Sprint(m.Revision) }},
	{"hash", false, func(_ plan.Facts, m facts.Member) string {
		if m.Hash == nil {
			return ""
		}
		return fmt.Sprintf("%08x", m.Hash.Hash)
	}},
	{"member list size", false, func(_ plan.Facts, m facts.Member) string { return fmt.Sprint(len(m.Sees)) }},
	{"alarms", false, func(_ plan.Facts, m facts.Member) string {
		names := lists.Map(m.Alarms, func(a facts.Alarm) string { return a.Name })
		return strings.Join(names, ",")
	}},
	{"database", false, func(_ plan.Facts, m facts.Member) string { return human.Bytes(m.DBSize) }},
	{"quota", false, func(_ plan.Facts, m facts.Member) string { return known(m.Quota, human.Bytes) }},
	{"disk free", true, func(_ plan.Facts, m facts.Member) string { return known(m.Free, human.Bytes) }},
	{"leases", false, func(_ plan.Facts, m facts.Member) string {
		if m.Leases < 0 {
			return "?"
		}
		return fmt.Sprint(m.Leases)
	}},
	{"writes/s", false, func(_ plan.Facts, m facts.Member) string { return fmt.Sprint(math.Round(m.WriteRate)) }},
	{"v2 API", false, v2Cell},
	{"auth", false, func(_ plan.Facts, m facts.Member) string { return yes(m.AuthOn()) }},
	{"clock offset", false, func(_ plan.Facts, m facts.Member) string { return m.ClockOffset.String() }},
	{"client cert expires", true, func(_ plan.Facts, m facts.Member) string { return dateOf(m.ClientCert) }},
	{"peer cert expires", true, func(_ plan.Facts, m facts.Member) string { return dateOf(m.PeerCert) }},
	{"binary or image", true, func(_ plan.Facts, m facts.Member) string { return cmp.Or(m.Image, m.Binary, m.Package) }},
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// known returns the text of a value, or "" if that is zero.
func known[T comparable](value T, text func(T) string) string {
	if value == *new(T) {
		return ""
	}
	return text(value)
}

func dateOf(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Format(time.DateOnly)
}

// v2Cell is the row "v2 API" of check's table.
func v2Cell(_ plan.Facts, m facts.Member) string {
	switch u := m.V2; {
	case u.Denied:
		return "access denied"
	case u.Served:
		return fmt.Sprintf("%d keys, %.1f req/s, %d watchers", u.Keys, u.Rate, u.Watchers)
	case u.Keys > 0:
		return fmt.Sprintf("off, %d keys", u.Keys)
	}
	return ""
}
