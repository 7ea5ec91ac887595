package frame

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/run/clusterlock"
	"theseus/internal/ops/run/runner"
)

// Abandon returns the command that gives up the unfinished run of one of commands.
func Abandon(commands ...Command) *cobra.Command {
	line := &cobra.Command{
		Use:   "abandon",
		Short: "give up an unfinished command",
		Long: `Shows how far the unfinished command got, and ends it so that other commands can run.
Where that is safe, it first starts the members that the command stopped, puts their
definitions back and removes its uploads. It does not undo a change of membership:
'theseus cluster add' completes a member that was left half added, and 'theseus cluster
remove' removes it.`,
		Example: help.Indent("theseus cluster abandon -f prod.yaml --dry-run"),
	}
	c := withCall(line, false, func(c *call, args []string) error {
		if len(args) > 0 {
			return c.badRequest(errors.New("this command finds the unfinished command by itself"), args)
		}
		return c.abandon(commands)
	})
	c.conn.Access = safety.IfAvailable
	c.addDiscovery(line)
	c.takeLogins(line)
	return line
}

func (c *call) abandon(commands []Command) error {
	if err := c.open(); errors.Is(err, fs.ErrNotExist) && c.env.Inventory == nil {
		return fmt.Errorf("%w; an unfinished create that has not written it has changed nothing: run it again", err)
	} else if err != nil {
		return err
	}
	defer c.close()
	p, err := c.unfinished()
	if err != nil {
		return err
	}
	c.newLock(commandOf(commands, p))
	c.diagnoses = commandOf(commands, p).Diagnoses
	if p == nil {
		c.session.InheritLock() // a command may have been killed before its first record, or after its last
		none := c.nothingToAbandon()
		if err := c.show(none, nil); err != nil {
			return err
		}
		return c.nothingToDo(none)
	}
	job, cannot := c.jobOf(commands, *p)
	defer closeJob(job)
	run := c.newRun(job, *p)
	var steps []Step
	if err := c.look(func(ctx context.Context) error {
		if cannot == nil {
			steps, cannot = undoSteps(ctx, job, run, Abandoned)
		}
		return nil
	}); err != nil {
		return err
	}
	p.Summary = append([]string{"Unfinished: " + c.env.again(*p).String()}, p.summaryAfter(c.session.Progress.Done)...)
	p.Result = safety.Result{}
	p.Warnings = abandonWarnings(steps, cannot)
	if leftover := commandOf(commands, p).Leftover; leftover != nil && leftover(run) != "" {
		p.Warnings = append(p.Warnings, leftover(run))
	}
	if err := c.show(*p, c.session.Progress.Done); err != nil || c.change.DryRun {
		return err
	}
	if refusal, ok := errors.AsType[*Refusal](c.confirm(c.env.Command("abandon"))); ok {
		return c.refuse(refusal)
	}
	return c.giveUp(run, steps)
}

// nothingToAbandon is the plan for a state directory without an unfinished run. It names a run from another one.
func (c *call) nothingToAbandon() Plan {
	p := Plan{Format: planFormat, Cluster: c.env.Inventory.Cluster, Command: "abandon"}
	p.Summary = []string{"No command is unfinished in this state directory."}
	if held, ok := c.session.Rival(context.Background()); ok {
		p.Warnings = []string{held.Error() + "; abandon that run from its own state directory, " +
			"or repeat its command here with --take-over"}
	}
	return p
}

// abandonWarnings says what abandoning a run does. cannot is why its undo could not be planned.
func abandonWarnings(steps []Step, cannot error) (lines []string) {
	if cannot != nil {
		lines = append(lines, "it cannot be undone: "+cannot.Error())
	}
	for _, s := range steps {
		lines = append(lines, fmt.Sprintf("abandoning it will %s: %s", s.title(), s.Why))
	}
	if len(steps) == 0 {
		lines = append(lines, "abandoning it leaves the members as they are now")
	}
	return lines
}

// giveUp ends a run, also if a step of its undo fails: a host that is gone for good must not block
// the commands that would replace it.
func (c *call) giveUp(run *Run, steps []Step) error {
	ctx, release := c.Interruptible("stopping after the undo")
	defer release()
	c.print("\n")
	var failures []string
	if len(steps) > 0 {
		err := c.session.Hold(context.WithoutCancel(ctx))
		// Only a run that was taken over has passed on the members that it has stopped.
		if held, ok := errors.AsType[*clusterlock.Held](err); ok && c.session.KeepsSlot() {
			return c.refuse(&Refusal{Why: held.Error(), Next: held.Next(c.env.Command("abandon"))})
		}
		if err != nil {
			steps, failures = nil, []string{"nothing was undone: " + err.Error()}
		}
	}
	if len(steps) > 0 {
		_, failures = run.undo(ctx, steps)
	}
	unmet, _ := errors.AsType[*Refusal](run.verifyUndo(ctx, steps))
	if unmet != nil {
		failures = append(failures, human.Sanitize(unmet.Error()))
	}
	for _, line := range failures { // first, because nothing can repeat them once the run has ended
		c.print("warning: " + line + "\n")
	}
	if err := c.session.End(endAbandoned); err != nil {
		return err
	}
	if unmet != nil && !unmet.Unknown {
		c.event(event{Event: "end", Text: endAbandoned, After: failures})
		stop := runner.Stop{What: unmet.Why, State: "the run is abandoned, but not wholly undone"}.WithAdvice(unmet.Next)
		c.addFixes(ctx, stop, nil, run.Plan)
		return c.stop(stop)
	}
	report := c.report(undoGaps(failures, unmet, advice.Stepsf("%s shows what needs attention",
		advice.Command("top", "--once", "-f", c.env.File))))
	c.event(event{Event: "end", Text: endAbandoned, After: failures, Report: c.result(report)})
	c.print("abandoned\n")
	return c.conclude(report)
}

// undoGaps says what is missing from an undo. failures includes unverified, if that is not nil.
func undoGaps(failures []string, unverified *Refusal, next advice.Next) []outcome.Gap {
	switch {
	case len(failures) == 0:
		return nil
	case len(failures) == 1 && unverified != nil:
		return []outcome.Gap{outcome.Unverified("the run is abandoned, but its undo could not be verified", next)}
	}
	return []outcome.Gap{outcome.Missing("the run is abandoned, but not wholly undone", next)}
}

// commandOf returns the command that made a plan, or the zero Command.
func commandOf(commands []Command, p *Plan) Command {
	return lists.First(commands, func(cmd Command) bool { return p != nil && cmd.Name == p.Command })
}

// jobOf recreates the job that made a plan.
func (c *call) jobOf(commands []Command, p Plan) (Job, error) {
	if p.Cluster != c.env.Inventory.Cluster {
		return nil, fmt.Errorf("it belongs to cluster %s", p.Cluster)
	}
	cmd := commandOf(commands, &p)
	if cmd.New == nil {
		return nil, fmt.Errorf("this version has no command %q", p.Command)
	}
	flags := pflag.NewFlagSet(p.Command, pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	job, prelude, supply := cmd.jobs(flags)
	err := flags.Parse(p.Request)
	if p.Supplies && supply != nil {
		job = supply
	} else if prelude != nil && prelude.Wanted() {
		job = prelude
	}
	if err == nil {
		_, err = job.Request(flags.Args())
	}
	return job, err
}
