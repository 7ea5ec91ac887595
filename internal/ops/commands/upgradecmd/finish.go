package upgradecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"theseus/internal/base/advice"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
)

func finishCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "finish",
		Short: "remove the version pin and complete a migration",
		Long: `After a migration, the cluster version is pinned so that any member can be rolled back.
This command removes the pin and waits for the cluster version to rise; members may then
write new formats. 'rollback' still works afterwards, but must downgrade the cluster
version first. If that will be impossible, finish asks for confirmation. It refuses if a
launcher that it cannot edit would start the old etcd.

An upgrade to etcd needs no finish.`,
		Example: help.Indent("theseus upgrade finish -f prod.yaml"),
		Annotations: map[string]string{
			help.ExitCodes: `0 done, or nothing to do   1 failed, or interrupted   2 usage error
3 refused, or not confirmed; or done, but something was lost or a member does not serve
` + runExitCodes,
		},
	}
	var c runFlags
	c.add(cmd.Flags(), rollout.FlagUnkept, rollout.FlagStaleLauncher)
	addVerbose(cmd, everyStepUsage)
	return running(cmd, func(v *verb) error { return v.finish(c) })
}

func (v *verb) finish(c runFlags) error {
	run, err := rollout.ToFinish(context.Background(), v.inv)
	if err != nil {
		return err
	}
	switch now := run.Progress; {
	case now.Ended == rollout.Ended:
		return v.finishAgain(c)
	case len(run.Records) == 0 || now.Ended != "":
		return v.finishWithoutRun(c)
	case now.Back != nil && now.Back.Cause == "":
		return runcli.Refusal(command.CodeFailure, "a rollback is unfinished",
			advice.Stepsf("%s resumes it", rollout.Command(v.file, rollout.Words("rollback", now.Back.Text)...)))
	}
	if _, ok := rollout.ToRelease(run.Progress, run.Plan.Steps); !ok {
		remaining := ""
		if names := run.Remaining(); len(names) > 0 {
			remaining = " (remaining: " + strings.Join(names, ", ") + ")"
		}
		return runcli.Refusal(command.CodeFailure, "not all members are upgraded yet"+remaining,
			advice.Orf("%s continues, %s shows what remains",
				rollout.Command(v.file, "apply"), rollout.Command(v.file, "status")))
	}
	return v.runFinish(c)
}

// finishWithoutRun succeeds if the cluster is known to have nothing that waits for finish.
func (v *verb) finishWithoutRun(c runFlags) error {
	ctx := context.Background()
	pin, err := rollout.ReadPin(ctx, v.inv)
	if err != nil {
		return err
	}
	none := "no upgrade in " + v.inv.State + " is waiting for 'finish'"
	if pin == fromhosts.PinUnknown {
		return runcli.Refusal(command.CodeFailure, none+", and the members cannot tell whether the version is pinned",
			advice.Stepsf("%s shows their state; %s", rollout.Command(v.file, "status"), verdict.TryAgain))
	}
	if held, ok := v.lockHolder(ctx); ok && !c.takeOver { // that run may leave something to finish
		return v.refused(rollout.Locked(held, v.again))
	}
	if pin == fromhosts.PinSet {
		return runcli.Refusal(command.CodeFailure, none+", but the version is pinned",
			advice.Whenf("to remove a version pin that was set manually, run %s",
				advice.Command("ctl", "hold", "end", "-f", v.file)))
	}
	if _, err := fmt.Fprintf(v.prose(), "%s: no upgrade is waiting for 'finish', and the version is not pinned: nothing to do\n",
		v.inv.Cluster); err != nil {
		return err
	}
	return v.endUnchanged(ctx, plan.Plan{Format: 1, Cluster: v.inv.Cluster}, "")
}

// finishAgain removes the traps that a complete upgrade has left, as one by an earlier release has.
func (v *verb) finishAgain(c runFlags) error {
	s, _ := rollout.Inspect(v.inv, v.file) // status reports why the hosts cannot be read
	if slices.ContainsFunc(s.Traps, oldinstaller.IsAutomatic) && !v.dryRun {
		return v.runFinish(c)
	}
	state := "is already complete and has no version pin"
	if rollout.EndsOnEtcd(v.storedPlan()) {
		state = "is complete, and finish has nothing to change"
	}
	fmt.Fprintf(v.prose(), "%s: the upgrade %s\n%s", v.inv.Cluster, state, oldinstaller.Text(s.Traps))
	return v.endUnchanged(context.Background(), v.storedPlan(), "")
}

func (v *verb) runFinish(c runFlags) error {
	v.brief = true
	return v.withRun(c, func(ctx context.Context, o rollout.RunOptions) error {
		o.Finish = true
		if v.dryRun {
			return v.preview(rollout.Preview(ctx, o))
		}
		s, err := rollout.Run(ctx, o)
		if err := v.result(s, withFixes(ctx, o, err)); err != nil {
			return err
		}
		if !rollout.EndsOnEtcd(v.storedPlan()) { // that leaves no drop-in, or one that explains itself
			fmt.Fprint(v.Stderr, oldinstaller.ReinstallNote(v.inv))
		}
		return nil
	})
}
