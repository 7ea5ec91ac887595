package upgradecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"theseus/internal/base/textfile"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/observe/hostscan"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/clusterlock"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/report"
	"theseus/internal/ops/upgrade/rollout"
)

// applyFlags are the flags of apply alone.
type applyFlags struct {
	runFlags
	hold         holdFlags
	planFile     string
	binary       *string
	pauseClients bool
	observe      observeFlag
	member       string // the only one to upgrade; empty means all

	agreed *proposal // if set, the operator has seen it, and a new plan must have the same effects
	// reviewed says that the operator has been asked already, also if an earlier run is resumed.
	reviewed bool
	next     func(rollout.Summary) // if set, it says what can follow a successful run

	ask     consent.Prompt // for a new plan and its consents; nil: no question
	request *etcdRequest   // nil unless the command is upgrade --to
}

// subject returns the name of what the command upgrades.
func (a applyFlags) subject(cluster string) string { return cmp.Or(a.member, cluster) }

// mayGoOn reports whether the command may go on to a further plan, because it names no plan and no member.
func (a applyFlags) mayGoOn() bool { return a.planFile == "" && a.member == "" }

func applyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply",
		Short: "run the plan, or resume an interrupted upgrade",
		Long: `Checks the cluster, creates a plan, takes a verified backup, and replaces the members one
at a time. Every step is recorded in a journal, so you can kill apply at any point and
run it again to resume. A member that fails to start is rolled back. If one crashes later,
before the cluster version has risen, all members on that release are. Ctrl-C stops once
the current member is back up; a second Ctrl-C exits immediately.

At a terminal, apply shows the plan and asks. Without one it starts at once, but if no
flag, inventory or saved plan names a target, it needs --yes to replace etcd by Theseus.

When the target is Theseus, the cluster version stays pinned at its old value, so any
member can be rolled back without a downgrade. 'finish' removes the pin. If you change
the target to a newer Theseus before then, apply installs it under the same pin. etcd
does not support the pin: its cluster version rises when the last member is upgraded.`,
		Example: help.Indent("theseus upgrade apply -f prod.yaml\ntheseus upgrade apply admin@node1 --binary ./theseus"),
		Annotations: map[string]string{
			help.ExitCodes: `0 done, or nothing to do   1 a step failed, or interrupted   2 usage error
3 blocked by a finding, a missing consent or another run;
  or done, but something was lost or a member does not serve
` + runExitCodes,
		},
	}
	var a applyFlags
	flags := cmd.Flags()
	a.hold.add(flags)
	a.observe.add(flags)
	a.binary = addBinaryFlag(flags)
	flags.BoolVar(&a.pauseClients, "pause-clients", false, "delay the clients of an etcd leader by about 200 ms during "+
		"its leadership transfer, so that it drops no requests (needs root and nftables on its host)")
	flags.StringVar(&a.planFile, "plan", "", "run the plan that 'plan -o json' saved in `FILE` instead of creating one")
	flags.StringVar(&a.member, "member", "", "upgrade only the member `NAME`; a later 'apply' upgrades the others")
	a.add(flags, rollout.FlagUnkept, rollout.FlagStaleLauncher, rollout.FlagGarbledV2, plan.FlagUnsafeRelease)
	addVerbose(cmd, "also show routine findings, and explain what the members log")
	return running(cmd, func(v *verb) error {
		if err := cmp.Or(a.hold.check(), v.useObserve(a.observe)); err != nil {
			return err
		}
		return v.inRounds(func() error {
			return v.withRun(a.runFlags, func(ctx context.Context, o rollout.RunOptions) error {
				a.ask = v.consentPrompt(ctx)
				return v.apply(ctx, o, a)
			})
		})
	})
}

// withRun calls do with the context and the options of a command that stops and starts members.
func (v *verb) withRun(c runFlags, do func(context.Context, rollout.RunOptions) error) error {
	ctx, done := v.Interruptible("stopping once the current member is back up")
	defer done()
	o, err := v.runOptions(c)
	if err != nil {
		return err
	}
	defer inventory.CloseHosts(o.Hosts)
	o.Ask = v.Prompt(ctx)
	v.recordRestarted(ctx, o)
	if v.dryRun {
		if err := v.checkCanBegin(ctx, c); err != nil {
			return err
		}
	}
	return explainInterruption(do(ctx, o))
}

// recordRestarted finds the plain processes that the site has restarted since the last command.
func (v *verb) recordRestarted(ctx context.Context, o rollout.RunOptions) {
	for _, m := range v.inv.Members {
		if !v.inv.HasShell(m.Host) {
			continue
		}
		// After an error, the run's own checks say why the member cannot be managed.
		if pid, _ := hostscan.RecordRestarted(ctx, m.Host, o.Hosts[m.Name]); pid != 0 {
			fmt.Fprintf(v.prose(), "%s has been restarted as pid %d, which is now recorded in %s\n", m.Name, pid, m.Host.PIDFile)
		}
	}
}

// explainInterruption replaces the bare error of a Ctrl-C during the checks. Any other error says more.
func explainInterruption(err error) error {
	if err == context.Canceled { //nolint:errorlint // a wrapped one has its own explanation
		return errors.New("interrupted; run the command again to continue")
	}
	return err
}

// runOptions opens the members' hosts, which the caller closes.
func (v *verb) runOptions(c runFlags) (rollout.RunOptions, error) {
	if err := rollout.ClusterIdle(v.inv.FS(), v.inv.State); err != nil {
		return rollout.RunOptions{}, err
	}
	hosts, err := v.inv.Hosts()
	if err != nil {
		return rollout.RunOptions{}, err
	}
	o := rollout.RunOptions{Inventory: v.inv, Hosts: hosts, Dir: v.inv.State, File: v.file, Out: v.Stdout,
		Yes: v.yes, TakeOver: c.takeOver, Consents: c.consents, Backup: rollout.BackupOf(v.inv, nil)}
	o.Changing = v.change.Begin
	o.Verbose = v.verbose
	o.Brief = v.brief && !v.verbose
	o.Format, _ = v.Terminal()
	if v.dryRun {
		o.Out = v.prose()
		o.Format = "text"
	}
	return o, nil
}

// result shows how a run ended.
func (v *verb) result(s rollout.Summary, err error) error {
	stop, _ := errors.AsType[*runner.Stop](err)
	if stop != nil {
		stop.Next = v.usable(stop.Next)
	}
	ending := s.Report
	if err != nil {
		ending.Add(gapOf(err))
	}
	switch {
	case v.Format == "json":
		display.Summary(v.Stdout, v.change.Result(ending), s)
	case err != nil && stop == nil:
	case s.Result == "": // it was refused before it began
	case stop != nil && s.Stop == nil: // the summary is that of an earlier command
	case v.brief && !v.verbose:
		if err := rollout.ShowOutcome(v.Stdout, s); err != nil {
			return err
		}
	default:
		if err := rollout.ShowSummary(v.Stdout, s); err != nil {
			return err
		}
	}
	switch {
	case stop != nil:
		return v.Stopped(stop)
	case err != nil:
		return err
	}
	return v.conclude(ending)
}

// preview shows the steps of a dry run.
func (v *verb) preview(p plan.Plan, err error) error {
	if err != nil {
		return v.refused(err)
	}
	if v.Format == "json" {
		return v.reportDryRun(p)
	}
	if len(p.Steps) == 0 {
		_, err = fmt.Fprintf(v.Stdout, "%s: nothing to do\n", p.Cluster)
	} else {
		v.showSteps(v.Stdout, p)
		_, err = fmt.Fprintln(v.Stdout, "dry run: no step was run")
	}
	return cmp.Or(err, v.conclude(v.dryRunReport()))
}

// refused shows why a run does not begin.
func (v *verb) refused(err error) error {
	stop, _ := errors.AsType[*runner.Stop](err)
	return v.result(rollout.Summary{Stop: stop}, err)
}

// planFlags returns the given flags that select the plan.
func (a *applyFlags) planFlags() (words []string) {
	for _, name := range []string{"hold", "no-hold", "plan", "binary"} {
		if flags := a.hold.flags; flags != nil && flags.Changed(name) {
			words = append(words, "--"+name+"="+flags.Lookup(name).Value.String())
		}
	}
	return words
}

func (v *verb) checkMember(name string) error {
	if _, ok := v.inv.Member(name); !ok && name != "" {
		return command.Usagef("--member %q: the members are %s", name, strings.Join(inventory.Names(v.inv), ", "))
	}
	return nil
}

func (v *verb) apply(ctx context.Context, o rollout.RunOptions, a applyFlags) error {
	o.PauseClients, o.Compared = a.pauseClients, probe.Compared{}
	o.Backup = rollout.BackupOf(v.inv, o.Compared)
	o.Flags = a.planFlags()
	o.Member, o.Observe = a.member, v.observe
	if err := v.checkMember(a.member); err != nil {
		return err
	}
	if err := v.noteOutdated(ctx, o); err != nil {
		return err
	}
	o.Anew = v.outdated
	going, err := v.unfinished()
	if err != nil {
		return err
	}
	if err := v.guardTarget(ctx, a, going); err != nil {
		return err
	}
	if err := v.useBinary(ctx, *a.binary); err != nil && !v.midway() {
		return err
	} else if err != nil { // a member may be down, and the stored plan names the copies that it needs
		_, _ = fmt.Fprintf(v.Stderr, "warning: %v\n", err)
	}
	if going && a.planFile == "" {
		if o.Anew, err = rollout.Overtaken(ctx, o); err != nil {
			return err
		}
		going = !o.Anew
	}
	if a.hold.given() && (a.planFile != "" || going && !a.hold.agree(v.storedPlan())) {
		return command.Exit{Code: command.CodeUsage,
			Text: "--hold and --no-hold apply only to a new plan, and a plan already exists; " +
				rollout.Command(v.file, "finish").String() + " removes its version pin"}
	}
	if a.planFile != "" {
		if o.Plan, err = loadPlan(a.planFile); err != nil {
			return err
		}
		if o.Plan.Cluster != v.inv.Cluster {
			return fmt.Errorf("plan %s is for cluster %q, but the inventory is for %q", a.planFile, o.Plan.Cluster, v.inv.Cluster)
		}
	}
	if going && v.dryRun {
		return v.preview(rollout.Preview(ctx, o))
	}
	if !going {
		if o.Plan, err = v.decide(ctx, &o, a); err != nil || len(o.Plan.Steps) == 0 {
			return err
		}
	}
	o.Review = going && !a.reviewed
	if !going {
		o.Anew = o.Anew || a.planFile == "" // a run that has ended may have had the same steps
		if err := v.settleTarget(o.Plan, *a.binary); err != nil {
			return err
		}
	}
	return v.runPlan(ctx, o, a)
}

// runPlan runs or resumes a plan, and shows its result.
func (v *verb) runPlan(ctx context.Context, o rollout.RunOptions, a applyFlags) error {
	v.savePassword()
	if len(o.Plan.Steps) > 0 {
		o.Plan.Original = v.originals()
	}
	s, err := rollout.Run(ctx, o)
	v.left = outcome.Of(s.Report.Gaps...)
	v.goesOn = err == nil && a.mayGoOn() && (v.detour || v.storedPlan().Then != "")
	err = withFixes(ctx, o, err)
	err = v.result(v.reported(report.Upgrade, s, err), err)
	if v.goesOn {
		return nil
	}
	if err != nil || v.Format == "json" {
		return err
	}
	defer v.mentionClean(s) // the last line
	return v.showNext(s, a)
}

// showNext says what can follow an apply that has succeeded.
func (v *verb) showNext(s rollout.Summary, a applyFlags) (err error) {
	if text := rollout.IgnoredTarget(v.inv, v.storedPlan()); text != "" {
		fmt.Fprintf(v.Stdout, "\nwarning: %s; once it is finished, apply installs the new target\n", text)
	}
	if a.next != nil {
		a.next(s)
		return nil
	}
	if s.Result == rollout.OneUpgraded {
		_, err = fmt.Fprintf(v.Stdout, "\nnext:    monitor the cluster; %s upgrades the other members, %s rolls back\n",
			rollout.Command(v.file, "apply"), rollout.Command(v.file, "rollback"))
	} else if s.Held != nil {
		_, err = fmt.Fprintf(v.Stdout, "\nnext:    monitor the cluster; %s\n", rollout.AfterHold(v.file))
	}
	return err
}

// midway reports whether a run has begun that has neither ended nor come to wait for finish.
func (v *verb) midway() bool {
	run, _ := rollout.Load(v.inv.FS(), v.inv.State) // the run reports the error
	_, waits := rollout.ToRelease(run.Progress, run.Plan.Steps)
	return len(run.Records) > 0 && run.Progress.Ended == "" && !waits && !v.outdated
}

// storedPlan returns the plan of the run in the state directory. It has no steps if it cannot be read.
func (v *verb) storedPlan() plan.Plan {
	run, _ := rollout.Load(v.inv.FS(), v.inv.State) // the run reports the error
	return run.Plan
}

// lockHolder returns the run from another state directory that has the cluster's lock.
func (v *verb) lockHolder(ctx context.Context) (*clusterlock.Held, bool) {
	ctx, cancel := context.WithTimeout(ctx, probe.AskTimeout)
	defer cancel()
	lock := clusterlock.New(v.inv, clusterlock.Options{})
	defer lock.Close()
	return errors.AsType[*clusterlock.Held](lock.Peek(ctx))
}

func loadPlan(path string) (p plan.Plan, err error) {
	text, err := textfile.Read(path, textfile.Document)
	if err != nil {
		return p, fmt.Errorf("read the plan: %w", err)
	}
	var printed printedPlan
	if err := textfile.JSON(text, &printed, true); err != nil {
		return p, fmt.Errorf("plan %s: %w: write it again with 'theseus upgrade plan'", path, err)
	}
	if p = printed.Plan; p.Format != 1 {
		return p, fmt.Errorf("plan %s has format %d; this version supports only format 1", path, p.Format)
	}
	return p, nil
}
