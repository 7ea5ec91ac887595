package upgradecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/output/progress"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
)

func planCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "show the upgrade steps and the rollback path at each",
		Long: `Inspects every member and its host, stages the target, and prints the plan. Nothing else
is changed. The same cluster state always gives the same plan, so you can review it,
commit it, and run it with 'theseus upgrade apply --plan'. The findings of 'theseus
upgrade check' follow the plan (on stderr with -o json). The data of members above 8 MiB
is compared only by check, and when the upgrade begins.

Without --binary or a target in the inventory, the target is this program, which is copied
to the hosts.

'theseus upgrade apply --help' explains the version pin.`,
		Example: help.Indent("theseus upgrade plan -f prod.yaml -o json > prod-plan.json"),
		Annotations: map[string]string{
			help.ExitCodes: "0 plan printed, or nothing to do   1 error   2 usage error   3 a finding blocks the upgrade\n" + silentExitCode,
		},
	}
	var hold holdFlags
	hold.add(cmd.Flags())
	binary := addBinaryFlag(cmd.Flags())
	addVerbose(cmd, routineUsage)
	garbled := addConsent(cmd.Flags(), rollout.FlagGarbledV2)
	return reading(cmd, prepares, func(v *verb) error { return v.plan(&hold, *binary, garbled) })
}

// facts asks the cluster and, if its members have them, the hosts.
func (v *verb) facts(ctx context.Context, omit omitsHashes) (plan.Facts, error) {
	if !slices.ContainsFunc(v.inv.Members, func(m inventory.Member) bool { return m.Host.Kind != "" }) {
		return v.gather(ctx, nil, omit)
	}
	hosts, err := v.inv.Hosts()
	if err != nil {
		return plan.Facts{}, err
	}
	defer inventory.CloseHosts(hosts)
	return v.gather(ctx, hosts, omit)
}

// progressPause is the time between two lines about a long stage.
const progressPause = 10 * time.Second

// withProgress makes long stages report to standard error.
func (v *verb) withProgress(ctx context.Context) context.Context {
	return progress.WithPause(ctx, progressPause, func(line string) {
		_, _ = fmt.Fprintln(v.Stderr, "  "+human.Sanitize(line))
	})
}

// gather is gather.Gather with progress during a long comparison. omit may be nil.
func (v *verb) gather(ctx context.Context, hosts map[string]executor.Executor, omit omitsHashes) (plan.Facts, error) {
	f, err := gather.WithoutHashes(ctx, v.inv, v.withoutTrials(hosts))
	if err == nil {
		err = v.checkDefault(f)
	}
	if err != nil {
		return f, err
	}
	if f.HashesOmitted = omit != nil && omit(f.Members); f.HashesOmitted {
		return f, gather.AddDifferences(ctx, v.inv, f.Members)
	}
	return f, gather.AddHashes(v.withProgress(ctx), v.inv, f.Members)
}

// aimed says when an inventory names nothing to move the members to: there is no plan then.
func (v *verb) aimed() error {
	if v.inv.Target == (inventory.Program{}) {
		return fmt.Errorf("%s has no target: add one, such as target: {binary: /opt/theseus/theseus}, or give --binary FILE; only 'theseus upgrade check' works without it", v.file)
	}
	return nil
}

func (v *verb) plan(hold *holdFlags, binary string, garbled *consent.Consent) error {
	if err := cmp.Or(hold.check(), v.useObserve("")); err != nil {
		return err
	}
	ctx, stop := untilStopped()
	defer stop()
	if err := v.previewBinary(ctx, binary); err != nil {
		return err
	}
	if err := v.aimed(); err != nil {
		return err
	}
	f, err := v.facts(ctx, slowToCompare)
	if err != nil {
		return err
	}
	f.GarbleV2 = garbled.Given()
	p, remarks := hold.evaluate(f)
	remarks = v.aim(remarks)
	p, v.manual = rollout.WithProtection(ctx, v.inv, p)
	if v.Format == "json" {
		err = encode(v.Stdout, printedPlan{p, v.outcomeOfFindings(remarks)})
		if err == nil && len(remarks) > 0 {
			err = rollout.ShowRemarks(v.Stderr, remarks)
		}
	} else {
		err = v.showPlan(v.Stdout, p, remarks)
	}
	switch {
	case err != nil:
		return err
	case plan.Blocked(remarks):
		return blockedBy(remarks, "")
	}
	return v.conclude(v.outcomeOfFindings(remarks))
}
