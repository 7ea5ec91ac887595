package frame

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/output/progress"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
)

// The texts of the record that ends a run.
const (
	endDone      = "done"
	endAbandoned = "abandoned"
)

// How much of a member's log is shown after a failed step.
const (
	logLines   = 8
	logTimeout = 5 * time.Second
)

// call is one invocation with its flags and inventory.
type call struct {
	*runcli.Call
	line       *cobra.Command
	founder    Founder // nil unless the job creates the cluster
	supply     Job     // may be nil
	conn       *connflag.Flags
	discovery  discovery
	env        *Env
	change     *command.Change
	part       part
	hooks      Hooks
	stepsShown bool                        // a plan with steps was shown
	session    *runner.Session[Plan, Step] // read-only with --dry-run

	takeOver bool

	superseded bool // another run has taken the lock from this one
	diagnoses  Diagnosis
	firstGaps  []outcome.Gap // of the runs before the last plan
}

// open reads the inventory and, unless this is a dry run, locks its state directory.
func (c *call) open() (err error) {
	if c.env.Inventory, c.env.File, err = c.loadInventory(); err != nil {
		return err
	}
	if c.env.Limits, err = c.env.Inventory.ParseLimits(); err != nil {
		return err
	}
	c.session, err = runner.Open[Plan, Step](c.env.Inventory.FS(), c.env.Inventory.State, journal.ClusterDir, c.change.DryRun)
	if errors.Is(err, journal.ErrBusy) {
		return runcli.Refusal(command.CodeBlocked, "another cluster or upgrade command is using "+c.env.Inventory.State,
			advice.Action("wait for it to end").As(advice.Wait))
	}
	return c.unreadable(err)
}

func (c *call) close() {
	c.session.Unlock()
	inventory.CloseHosts(c.env.hosts)
	c.session.Close()
}

func (c *call) dir() string { return filepath.Join(c.env.Inventory.State, journal.ClusterDir) }

// unreadable adds the way out to an error from reading the journal or its plan.
func (c *call) unreadable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w; if the journal cannot be repaired, move %s away to give up its run", err, c.dir())
}

// unfinished returns the plan of the run in the journal, or nil if that run has ended.
func (c *call) unfinished() (*Plan, error) {
	if !c.session.Unfinished() {
		return nil, nil
	}
	p, err := c.session.Plan()
	if err == nil && p.Format != planFormat {
		err = fmt.Errorf("the unfinished run has a plan of format %d, and this version supports only format %d", p.Format, planFormat)
	}
	return &p, c.unreadable(err)
}

// run resumes the unfinished run, or plans and starts a new one.
func (c *call) run(cmd Command, job Job, request []string) error {
	earlier, err := c.unfinished()
	if err != nil {
		return err
	}
	switch {
	case earlier == nil:
		return c.start(cmd.Name, job, request, "")
	case earlier.Cluster != c.env.Inventory.Cluster:
		return &Refusal{Why: fmt.Sprintf("%s holds an unfinished run for cluster %s", c.dir(), earlier.Cluster),
			Next: advice.Action("give each cluster its own state directory in the inventory")}
	case earlier.Command == cmd.Name && slices.Equal(earlier.Request, request):
		return c.resume(job, *earlier)
	case c.founder != nil && !c.founder.Written():
		return c.start(cmd.Name, job, request, "this abandons the unfinished "+c.env.again(*earlier).String())
	case !cmd.Supersedes || earlier.Command == cmd.Name:
		return c.refuseUnfinished(cmd, *earlier)
	}
	c.env.Earlier = c.newRun(job, *earlier)
	return c.start(cmd.Name, job, request, "this abandons the unfinished "+c.env.again(*earlier).String())
}

// look runs a part of a command that changes nothing, and that Ctrl-C ends.
func (c *call) look(f func(ctx context.Context) error) error {
	ctx, release := c.Interruptible("stopping")
	defer release() // at the prompt, Ctrl-C ends the program at once
	if !c.change.DryRun {
		c.env.Ask = c.Prompt(ctx)
		defer func() { c.env.Ask = nil }()
	}
	err := f(c.withProgress(ctx, func() {}))
	if ctx.Err() != nil { // members that were not asked would look dead
		return errors.New("interrupted; " + c.part.unchanged())
	}
	if err != nil {
		return c.env.Inventory.ExplainLogin(err)
	}
	return nil
}

// withProgress makes long stages report to standard error, unless the format is JSON. makeRoom is
// called before each line.
func (c *call) withProgress(ctx context.Context, makeRoom func()) context.Context {
	if c.Format == "json" {
		return ctx
	}
	return progress.With(ctx, func(line string) {
		makeRoom()
		_, _ = fmt.Fprintln(c.Stderr, "      "+human.Sanitize(line))
	})
}

// start makes a plan and runs it. warning says what becomes of an unfinished run.
func (c *call) start(name string, job Job, request []string, warning string) error {
	var p Plan
	if c.part != secondPlan { // a first plan leaves the data as the run before it did
		c.env.Last = c.lastResult(job)
	}
	err := c.look(func(ctx context.Context) (err error) {
		p, err = job.Plan(ctx, c.env)
		p.Format = planFormat
		p.Cluster = c.env.Inventory.Cluster
		p.Command = name
		p.Request = request
		if err == nil && len(p.Steps) > 0 && c.hooks.Planned != nil {
			c.hooks.Planned(ctx, c.env, &p)
		}
		return c.blameHolder(ctx, err, c.env.again(Plan{Command: name, Request: request}))
	})
	if err != nil {
		return err
	}
	if warning != "" && len(p.Steps) > 0 {
		p.Warnings = append(p.Warnings, warning)
	}
	replanned := c.env.Earlier != nil && c.env.Earlier.Plan.Command == name
	if c.env.Earlier != nil && !replanned && len(p.Steps) == 0 {
		p.Warnings = append(p.Warnings,
			"an earlier run is unfinished: "+c.env.Command("abandon").String()+" gives it up")
	}
	if err := c.show(p, nil); err != nil || c.change.DryRun {
		return err
	}
	if len(p.Steps) == 0 && replanned { // what the earlier run was for has happened in another way
		if err := c.session.End(endAbandoned); err != nil {
			return err
		}
	}
	if len(p.Steps) == 0 {
		return c.nothingToDo(p)
	}
	if err := c.admit(p); err != nil {
		return err
	}
	if err := c.begin(p); err != nil {
		return fmt.Errorf("%s: %w", c.part.unchanged(), err)
	}
	return c.walk(job, c.newRun(job, p))
}

// resume continues the unfinished run, or replaces it if its facts have changed.
func (c *call) resume(job Job, p Plan) error {
	run := c.newRun(job, p)
	var outdated string
	var amendments []string
	err := c.look(func(ctx context.Context) (err error) {
		amendments = run.amend(ctx)
		outdated, err = job.Outdated(ctx, run)
		return err
	})
	if err != nil {
		return err
	}
	if outdated != "" {
		c.env.Earlier = run
		return c.start(p.Command, job, p.Request, "this replaces the plan of the unfinished run: "+outdated)
	}
	shown, done := p, c.session.Progress.Done
	shown.Warnings = slices.Concat(p.Warnings, amendments)
	shown.Summary = append([]string{"Resuming an unfinished run."}, p.summaryAfter(done)...)
	if err := c.show(shown, done); err != nil || c.change.DryRun {
		return err
	}
	if err := c.admit(p); err != nil {
		return err
	}
	for _, id := range p.stale(done) {
		delete(done, id)
	}
	return c.walk(job, run)
}

// admit asks the operator to confirm a plan, and takes the lock.
func (c *call) admit(p Plan) error {
	again := c.env.again(p)
	if err := c.confirm(again); err != nil {
		return err
	}
	return c.look(func(ctx context.Context) error { return c.hold(ctx, again) })
}

// begin archives the previous run and starts the journal of a new one.
func (c *call) begin(p Plan) error {
	c.env.Earlier = nil
	if c.session.Unfinished() {
		return c.session.Replace(p, endAbandoned)
	}
	if len(c.session.Records) > 0 {
		if err := c.session.Archive(); err != nil {
			return err
		}
	}
	return c.session.Begin(p, nil)
}

// confirm asks whether to go ahead. again is the command line without --yes.
func (c *call) confirm(again advice.Next) error {
	if c.change.Yes {
		return nil
	}
	if _, ask := c.Terminal(); ask != nil && ask("\n"+c.part.question()) {
		return nil
	}
	if c.takeOver {
		again = again.With("--take-over")
	}
	return &Refusal{Why: "not confirmed", Next: again.With("--yes")}
}

// newRun returns the run of the journal's plan.
func (c *call) newRun(job Job, p Plan) *Run {
	format, ask := c.Terminal()
	run := &Run{Env: c.env, Plan: p, Dir: c.dir(), Screen: display.New(c.Stdout, format)}
	run.Compared, run.restarted = probe.Compared{}, map[string]time.Time{}
	run.Stamp = c.session.Records[0].Time.UTC().Format(stampLayout)
	run.runner = &runner.Runner[Plan, Step]{
		Journal: c.session.Journal, Display: run.Screen, Ask: ask, Yes: c.change.Yes, Verify: run.verifyPlan,
		Evidence: func(s Step) []string { return c.env.LastLines(s.Member) },
		Describe: func(s Step) runner.Step {
			d := p.describe(s)
			d.Destructive = job.Destructive(s.Kind)
			return d
		},
		Hold:     func(ctx context.Context) error { return c.hold(ctx, c.env.again(p)) },
		Requires: func(s Step) []runner.Precondition { return job.Requires(run, s) },
		Do: func(ctx context.Context, s Step) (string, error) {
			run.step = s.ID
			if preparer, ok := job.(Preparer); !ok || !preparer.Prepares(s.Kind) {
				c.change.Begin()
			}
			result, err := job.Do(ctx, run, s)
			if err != nil {
				err = c.env.Inventory.ExplainLogin(err)
			}
			return human.Sanitize(result), err
		},
	}
	return run
}

// walk runs the steps that are not done yet.
func (c *call) walk(job Job, run *Run) error {
	ctx, release := c.Interruptible("stopping at the next safe point")
	defer release()
	p := run.Plan
	if err := c.session.Append(journal.Record[Step]{Kind: journal.Resume, Text: c.env.again(p).String()}); err != nil {
		return err
	}
	c.print("\n")
	began := time.Now()
	c.env.running = true
	if ask := c.Prompt(ctx); ask != nil {
		c.env.Ask = func(question string) bool { run.Screen.Clear(); return ask(question) }
	}
	if h, ok := job.(Harmless); ok {
		c.session.KeepsLock = !h.Harmless()
	}
	if c.hooks.Starting != nil {
		c.hooks.Starting(run)
	}
	err := run.runner.Complete(c.withProgress(ctx, run.Screen.Clear), p.Steps)
	if concluder, ok := job.(Concluder); ok {
		p.After = slices.Concat(concluder.Conclude(run), p.After)
	}
	if err == nil && c.hooks.Finally != nil {
		c.change.Begin() // a resumed run may have had no step left
		p.After = slices.Concat(p.After, c.hooks.Finally(ctx, run))
	}
	if err == nil {
		p.After = slices.Concat(p.After, c.stillMissing(ctx, p))
	}
	run.Screen.Clear()
	if err == nil {
		err = c.session.End(endDone)
	}
	if err != nil {
		stop := c.retreat(ctx, job, run, err)
		held, _ := errors.AsType[*control.HeldError](err)
		c.addFixes(ctx, stop, cmp.Or(held, &control.HeldError{}).Members, p)
		return c.stop(stop)
	}
	report := c.reportOfRun(slices.Concat(p.Gaps, run.savedGaps(), run.shortfalls, run.gaps))
	c.event(event{Event: "end", Text: endDone, After: lists.Map(p.After, advice.Next.String), Report: c.result(report)})
	if result, _ := run.Result(); result.String() != "" && len(run.amended)+len(run.shortfalls) == 0 {
		c.print("\nverified: " + human.Sanitize(result.String()))
	}
	c.print("\ndone in " + display.Short(time.Since(began)) + "\n")
	for _, next := range p.After {
		c.print("next: " + human.Sanitize(next.String()) + "\n")
	}
	return c.conclude(report)
}

// Concluder is a [Job] with advice that depends on the run, so that [Plan.After] cannot hold it.
type Concluder interface {
	Conclude(*Run) []advice.Next
}

// stampLayout has milliseconds, so that two runs in one second move data to different places.
const stampLayout = "20060102T150405.000Z"

// describe tells the runner how a step may be interrupted.
func (p *Plan) describe(s Step) runner.Step {
	d := runner.Step{ID: s.ID, Title: human.Sanitize(s.title()), Why: s.Why, Member: s.Member, Settles: s.Settles}
	if next := slices.Index(p.Steps, s) + 1; s.Critical {
		d.Risk = runner.Critical
	} else if next < len(p.Steps) && p.Steps[next].Critical {
		d.Risk = runner.Disruptive
	}
	return d
}

// LastLines returns the end of a member's log, if its host is reachable.
func (e *Env) LastLines(name string) []string {
	x, _ := e.Host(name) // without a host, there is no log
	return lists.Map(health.Tail(x, logLines, logTimeout), human.Sanitize)
}

// explain describes why a run stopped, and how to continue.
func (c *call) explain(p Plan, err error) *runner.Stop {
	ways := advice.Orf("%s resumes, %s gives up", c.env.again(p), c.env.Command("abandon"))
	stop := runner.Stop{What: err.Error()}.WithAdvice(ways)
	if failed := (*runner.Failed[Step])(nil); errors.As(err, &failed) {
		err = failed.Err
		stop.Step, stop.What, stop.Seen = failed.Step.ID, err.Error(), failed.Seen
	} else if errors.Is(err, context.Canceled) {
		stop.What = "interrupted"
	}
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		stop.Block = true
		stop.Seen = nil
		stop.SetAdvice(cmp.Or(refusal.Next, ways))
		stop.State = "the run is unfinished: " + ways.String()
	}
	if mismatch, ok := errors.AsType[*runner.Mismatch](err); ok {
		stop.State = "the result is not as planned, and the run is unfinished"
		stop.SetAdvice(advice.Stepsf("%s; then %s", mismatch.Next, ways))
	}
	return stop
}

// refuse reports a refusal that came before any step.
func (c *call) refuse(r *Refusal) error {
	state := c.part.unchanged()
	if c.env.Earlier != nil {
		state += "; an earlier run is unfinished, and " + c.env.Command("abandon").String() + " gives it up"
	}
	stop := runner.Stop{Block: true, What: r.Error(), State: state}.WithAdvice(r.Next)
	c.addRefusalFixes(stop)
	return c.stop(stop)
}

// stop reports why the command ends early, and returns its exit code as an error.
func (c *call) stop(s *runner.Stop) error {
	if c.superseded { // resuming a restore would overwrite the other run's result
		s.State = "another run has taken over, so this plan is out of date"
		s.SetAdvice(
			advice.Stepsf("%s; afterwards, %s", advice.Action("let that run finish").As(advice.Wait),
				advice.Stepsf("%s gives this one up", c.env.Command("abandon"))))
	}
	if c.env.Discovered && s.Advice == safety.LoginAdvice {
		s.SetAdvice(loginFlags)
	}
	s.SetAdvice(s.Advice.MapCommands(c.env.aim))
	for _, text := range []*string{&s.What, &s.State, &s.Next, &s.Fix} {
		*text = c.usable(*text)
	}
	s.What = human.Sanitize(s.What)
	s.Next = human.Sanitize(s.Next)
	c.event(event{Event: "stopped", Stop: s, Report: c.result(outcome.Report{Outcome: s.Outcome()})})
	return c.Stopped(s)
}

// event is a line of -o json that is not about a single step.
type event struct {
	Time  time.Time    `json:"time"`
	Event string       `json:"event"` // plan, stopped or end
	Text  string       `json:"text,omitempty"`
	Plan  *Plan        `json:"plan,omitempty"`
	After []string     `json:"after,omitempty"`
	Stop  *runner.Stop `json:"stop,omitempty"`

	*outcome.Report // in the last event
}

// event writes a line of JSON output. Like print, it ignores a terminal that has gone away.
func (c *call) event(e event) {
	if c.Format == "json" {
		e.Time = time.Now().UTC().Truncate(time.Millisecond)
		e.After = lists.Map(e.After, c.usable)
		_ = json.NewEncoder(c.Stdout).Encode(e)
	}
}

// print writes text output.
func (c *call) print(text string) {
	if c.Format != "json" {
		_, _ = io.WriteString(c.Stdout, c.usable(text))
	}
}

// show prints a plan. With --dry-run and -o json, the plan is the whole output.
func (c *call) show(p Plan, done map[string]bool) error {
	if p.Steps == nil {
		p.Steps = []Step{}
	}
	if c.stepsShown = len(p.Steps) > 0; !c.stepsShown && len(p.Summary) == 0 {
		return nil // a prelude whose work is done
	}
	p.Warnings = lists.Map(p.Warnings, c.usable)
	p.After = lists.Map(p.After, c.discovery.found.Aim)
	if c.change.DryRun {
		return c.showDryRun(p, done)
	}
	c.event(event{Event: "plan", Plan: &p})
	c.print(p.Text(done))
	return nil
}
