package upgradecmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/report"
	"theseus/internal/ops/upgrade/rollout"
)

// rollbackFlags are the flags of rollback alone.
type rollbackFlags struct {
	runFlags
	member string
	toEtcd bool
	via    string
}

func rollbackCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rollback",
		Short: "roll back all members, or one",
		Long: `Reinstalls the previous version on each upgraded member, with the same health checks as
apply, and keeps every write. The cluster version is downgraded first if the previous
version requires it. You can kill rollback and run it again to resume. At a terminal, it
shows its steps and asks first.

A cluster that is down is repaired: its data is copied aside, or rebuilt if the cluster
version has risen. If the members of a serving cluster cannot downgrade that version,
rollback offers the other paths at a terminal, and otherwise names them and changes nothing.
--via theseus works online, back to etcd 3.4 or later: each member runs Theseus on the way.
--via snapshot goes back to any etcd 3, with a short outage.

It needs nothing from the machine that ran the upgrade: without a journal, it asks the
hosts what each member ran before. Given a host, it writes an inventory into the current
directory.`,
		Example: help.Indent(`theseus upgrade rollback -f prod.yaml --member s2
theseus upgrade rollback admin@node1 --via theseus`),
		Annotations: map[string]string{
			help.ExitCodes: `0 done, or nothing to roll back   1 a step failed, or interrupted   2 usage error
3 refused, for example because an old program would not start, or --via is needed;
  or done, but something was lost or a member does not serve
` + runExitCodes,
		},
	}
	var f rollbackFlags
	flags := cmd.Flags()
	flags.StringVar(&f.member, "member", "", "roll back only the member `NAME`; 'apply' upgrades it again")
	flags.BoolVar(&f.toEtcd, "to-etcd", false, "return to etcd, even if Theseus was updated since the migration")
	flags.StringVar(&f.via, "via", "", "take this `PATH` back: theseus (online) or snapshot (with an outage)")
	f.add(flags, rollout.FlagGarbledV2, rollout.FlagWithoutV2Keys)
	addVerbose(cmd, everyStepUsage)
	cmd.PreRunE = func(*cobra.Command, []string) error { return f.check() }
	return running(cmd, func(v *verb) error { return v.rollback(f) })
}

func (f *rollbackFlags) check() error {
	switch via := plan.Via(f.via); {
	case via == "":
	case via != plan.ViaTheseus && via != plan.ViaSnapshot:
		return command.Usagef("--via %q: the paths are %s and %s", f.via, plan.ViaTheseus, plan.ViaSnapshot)
	case f.member != "":
		return command.Usagef("--via rolls back all members: leave out --member")
	}
	return nil
}

func (v *verb) rollback(f rollbackFlags) error {
	v.brief = true
	return v.withRun(f.runFlags, func(ctx context.Context, o rollout.RunOptions) error {
		if err := v.checkNotCleaned(ctx, f.via); err != nil {
			return err
		}
		o.Review = true
		o.ToEtcd = f.toEtcd
		o.Via = plan.Via(f.via)
		o.InstallTheseus = v.installForRollback
		if v.dryRun {
			return v.preview(rollout.PreviewRollback(ctx, o, f.member))
		}
		s, err := rollout.Rollback(ctx, o, f.member)
		err = withFixes(ctx, o, err)
		return v.result(v.reported(report.Rollback, s, err), err)
	})
}

// installForRollback copies the running program to the hosts. It does not become the inventory's target.
func (v *verb) installForRollback(ctx context.Context) (plan.Target, error) {
	file := gather.RunningProgram()
	if file == "" {
		return plan.Target{}, errors.New("this program is not Theseus: run the command with the theseus binary")
	}
	p, err := inventory.Part[programInstaller](v.inv, courier{v, delivery{file: file}}).InstallProgram(ctx, v.inv, file)
	if err != nil {
		return plan.Target{}, fmt.Errorf("copy Theseus to the hosts: %w; no member was changed", err)
	}
	return plan.Target{Version: version.Current, Theseus: true, Binary: p.Binary, Image: p.Image}, nil
}
