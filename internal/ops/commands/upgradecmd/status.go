package upgradecmd

import (
	"context"

	"github.com/spf13/cobra"

	"theseus/internal/base/advice"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/upgrade/rollout"
)

func statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "show upgrade progress and member health",
		Long: `Reads the journal and queries the members. If there is no journal, or someone else has
changed the cluster since, it asks the hosts. For a member that does not respond, it shows
the program and the version of the data. It names the commands that go forward and back,
changes nothing, and is safe to run while an upgrade is in progress.`,
		Example: help.Indent("theseus upgrade status -f prod.yaml\ntheseus upgrade status admin@node1"),
		Annotations: map[string]string{
			help.ExitCodes: "0 success   1 error   2 usage error\n" + silentExitCode + ", or the hosts could not tell how far the upgrade is",
		},
	}
	return reading(cmd, visits, (*verb).status)
}

func (v *verb) status() error {
	s, err := rollout.Inspect(v.inv, v.file)
	if err != nil {
		return err
	}
	if s.FromHosts { // that run may be the reason
		if held, ok := v.lockHolder(context.Background()); ok {
			s.Lock = held.Error()
		}
	}
	wanted, err := v.etcdWanted()
	if err != nil {
		return err
	}
	if s.State == "none" && !wanted.IsZero() {
		s.Next = wanted.String()
	}
	if last := lastTarget(s.Plan()); !last.Theseus && !last.Version.IsZero() {
		v.foundTarget = last.Version.String()
	}
	v.noteCleaned(&s.Status)
	s.Next = v.usable(s.Next)
	report := outcome.Of(v.unanswered...)
	for _, what := range s.Unknown {
		if s.FromHosts || s.State == "none" {
			report.Add(outcome.Unverified(what, advice.Next{}))
		} else { // the journal has the answer
			report.NotChecked = append(report.NotChecked, what)
		}
	}
	if v.Format == "json" {
		err = encode(v.Stdout, struct {
			outcome.Report
			rollout.Status
		}{report, s.Status})
	} else {
		err = s.Show(v.Stdout)
	}
	if err != nil {
		return err
	}
	return v.conclude(report)
}
