package upgradecmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/spf13/cobra"

	"theseus/internal/base/advice"
	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/commands/cluster/leftover"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/clusterlock"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/rollout"
)

func cleanCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "clean",
		Short: "remove the programs that upgrades have kept on the hosts",
		Long: `Lists the programs that upgrades have copied to the hosts or kept there for a rollback, says
which rollback is lost without them, and removes them after asking. No member is restarted.

It keeps every program that a process runs or a launcher names, even one that is stopped or
belongs to another cluster, and every program for which it cannot check that. It never
removes data, backups, saved keys, records or images. It refuses while a run is unfinished,
the version is pinned or the cluster has no leader.`,
		Example: help.Indent("theseus upgrade clean -f prod.yaml --dry-run\ntheseus upgrade clean admin@node1"),
		Annotations: map[string]string{
			help.ExitCodes: `0 done, or nothing to remove   1 a removal failed   2 usage error
3 refused, or not confirmed   4 something could not be checked, and was kept`,
		},
	}
	takeOver := cmd.Flags().Bool("take-over", false, clusterlock.TakeOverUsage)
	change := addChange(cmd, "remove the programs without asking", "list the programs, without removing any")
	return changing(cmd, visits, change, func(v *verb) error { return v.clean(*takeOver) })
}

func (v *verb) clean(takeOver bool) error {
	ctx, stop := untilStopped()
	defer stop()
	if err := v.checkNoRival(ctx, takeOver); err != nil {
		return err
	}
	run, down, err := v.cleanable(ctx)
	if err != nil {
		return err
	}
	programs := leftover.ReadPrograms(ctx, leftover.ProgramQuery{Inventory: v.inv, File: v.file, Builds: buildsOf(run), Down: down})
	unused := programs.With(leftover.Unused)
	c := cleaning{programs: programs, cluster: v.inv.Cluster, reach: v.reach(), images: usesImages(run)}
	if len(unused) > 0 {
		c.lost = rollout.MissingPrograms(ctx, v.inv, run, func(m inventory.Member, file string) bool {
			return slices.ContainsFunc(unused, func(p leftover.Program) bool { return p.Holds(m, file) })
		})
	}
	fmt.Fprint(v.prose(), c.proposal())
	if len(unused) > 0 && !v.dryRun {
		if err := v.confirmClean(ctx); err != nil {
			return err
		}
		if err := v.removePrograms(ctx, takeOver, programs, run, down); err != nil {
			return err
		}
		c.lost = rollout.MissingPrograms(ctx, v.inv, run, nil)
	}
	report := c.report()
	if v.dryRun {
		report.Add(v.unanswered...)
	}
	if v.Format == "json" {
		err = encode(v.Stdout, c.document(v.change.Result(report)))
	} else {
		_, err = fmt.Fprint(v.Stdout, c.result(unused, v.dryRun))
	}
	if err != nil {
		return err
	}
	return v.conclude(report)
}

// reach returns the flags that name the cluster in another command.
func (v *verb) reach() []string {
	if v.sshFlags != nil {
		return v.sshFlags
	}
	return []string{"-f", v.file}
}

func (v *verb) upgradeCommand(name string) advice.Next {
	return advice.Command("upgrade", name).With(v.reach()...)
}

func refuseClean(why string, next advice.Next) error {
	return runcli.Refusal(command.CodeBlocked, why+"; nothing was removed", next)
}

// lockState takes the lock of the state directory, unless no run has created that.
func (v *verb) lockState() (unlock func(), err error) {
	file, err := journal.Lock(v.inv.FS(), v.inv.State)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return func() {}, nil
	case errors.Is(err, journal.ErrBusy):
		return nil, refuseClean("another command is changing the cluster",
			advice.Steps(advice.Action("wait for it to end").As(advice.Wait), advice.Retry))
	}
	return func() { _ = file.Close() }, err // nothing was written
}

func (v *verb) checkNoRival(ctx context.Context, takeOver bool) error {
	unlock, err := v.lockState()
	if err != nil {
		return err
	}
	unlock()
	if held, ok := v.lockHolder(ctx); ok && !takeOver {
		return refuseClean(held.Error(), held.Next(v.upgradeCommand("clean")))
	}
	return nil
}

// cleanable returns the last run and the members that do not respond, unless the cluster may need its earlier programs.
func (v *verb) cleanable(ctx context.Context) (run rollout.Stored, down []string, err error) {
	if err := rollout.ClusterIdle(v.inv.FS(), v.inv.State); err != nil {
		return run, nil, err
	}
	if run, err = rollout.ToFinish(ctx, v.inv); err != nil {
		return run, nil, err
	}
	c, err := rollout.ReadCluster(ctx, v.inv)
	if err != nil {
		return run, nil, err
	}
	status := advice.Stepsf("%s shows what to do", v.upgradeCommand("status"))
	_, led := facts.Leader(c.Views)
	switch {
	case !led:
		err = refuseClean("the cluster has no leader, and its repair may need the programs", status)
	case c.Pin == fromhosts.PinSet:
		err = refuseClean("the cluster version is pinned for a rollback", advice.Stepsf("%s removes the pin", v.upgradeCommand("finish")))
	case len(run.Records) > 0 && run.Progress.Ended == "":
		err = refuseClean("an upgrade or a rollback is unfinished", status)
	case c.Pin == fromhosts.PinUnknown:
		err = refuseClean("the members cannot tell whether the version is pinned", status)
	}
	silent := lists.Filter(c.Views, func(m facts.Member) bool { return m.Err != "" })
	return run, lists.Map(silent, func(m facts.Member) string { return m.Name }), err
}

func (v *verb) confirmClean(ctx context.Context) error {
	switch ask := v.Prompt(ctx); {
	case v.yes:
	case ask == nil:
		return refuseClean("not confirmed", advice.Again("without a terminal, or with -o json, add --yes", "--yes"))
	case !ask("Remove them now?"):
		return command.Exit{Code: command.CodeBlocked, Text: `the answer was not "yes"; nothing was removed`}
	}
	return nil
}

// removePrograms takes the locks, and goes on only if the cluster is as it was when the programs were listed.
func (v *verb) removePrograms(
	ctx context.Context, takeOver bool, programs *leftover.Programs, listed rollout.Stored, down []string,
) error {
	unlock, err := v.lockState()
	if err != nil {
		return err
	}
	defer unlock()
	lock := clusterlock.New(v.inv, clusterlock.Options{Command: rollout.Command("", "clean").String(), TakeOver: takeOver})
	defer lock.Close()
	if err := lock.Hold(ctx); err != nil {
		if held, ok := errors.AsType[*clusterlock.Held](err); ok {
			return refuseClean(held.Error(), held.Next(v.upgradeCommand("clean")))
		}
		return fmt.Errorf("lock the cluster: %w; nothing was removed", err)
	}
	defer lock.Release(context.WithoutCancel(ctx))
	run, downNow, err := v.cleanable(ctx)
	if err != nil {
		return err
	}
	if !slices.Equal(down, downNow) || run.Plan.To != listed.Plan.To || len(run.Records) != len(listed.Records) {
		return refuseClean("the cluster has changed since the programs were listed", advice.Retry)
	}
	programs.Remove(ctx)
	if len(programs.With(leftover.Removed))+len(programs.With(leftover.Failed)) > 0 {
		v.change.Begin()
	}
	return nil
}

var buildPath = lazy.Regexp(`(^/opt/theseus/|/\.local/opt/theseus/|/programs-)[^/]+/build-[0-9a-f]+/[^/]+$`)

// buildsOf returns where a run has put its programs. That depends on the cluster's name and the login at the time.
func buildsOf(run rollout.Stored) (dirs []string) {
	for _, s := range run.Plan.Steps {
		if s.Target != nil && buildPath().MatchString(s.Target.Binary) {
			dirs = lists.AppendNew(dirs, path.Dir(path.Dir(s.Target.Binary)))
		}
	}
	return dirs
}

func usesImages(run rollout.Stored) bool {
	for _, s := range run.Plan.Steps {
		if s.Target != nil && s.Target.Image != "" {
			return true
		}
	}
	return false
}

// missingPrograms returns what the hosts lack for a rollback of the last run, as they do after clean.
func (v *verb) missingPrograms(ctx context.Context) rollout.Missing {
	run, err := rollout.ToFinish(ctx, v.inv)
	if err != nil { // the caller reads the run too, and reports that
		return rollout.Missing{}
	}
	return rollout.MissingPrograms(ctx, v.inv, run, nil)
}

func whyNoRollback(m rollout.Missing) string { return "the hosts no longer have " + m.What() }

// checkNotCleaned refuses a rollback whose programs are gone. A named path needs only the first of them.
func (v *verb) checkNotCleaned(ctx context.Context, via string) error {
	m := v.missingPrograms(ctx)
	if m.What() == "" || (via != "" && !m.LacksOrigin()) {
		return nil
	}
	return runcli.Refusal(command.CodeBlocked, whyNoRollback(m)+"; nothing was rolled back", m.Instead(v.reach()...))
}

// noteCleaned corrects the way back in the status of a complete upgrade.
func (v *verb) noteCleaned(s *rollout.Status) {
	if s.State != rollout.Ended {
		return
	}
	if m := v.missingPrograms(context.Background()); m.What() != "" {
		s.Back = whyNoRollback(m) + "; " + m.Instead(v.reach()...).String()
	}
}

// mentionClean ends the output of a complete upgrade that has left programs on the hosts.
func (v *verb) mentionClean(s rollout.Summary) {
	if s.Result == rollout.Ended && len(buildsOf(rollout.Stored{Plan: v.storedPlan()})) > 0 {
		fmt.Fprintf(v.Stdout, "The hosts keep the earlier programs for a rollback; %s removes them.\n", v.upgradeCommand("clean"))
	}
}
