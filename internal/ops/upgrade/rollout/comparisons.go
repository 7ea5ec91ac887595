package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/plan"
)

// recordBackup is a backup that a resumed run has taken. Its text is that of a backup step.
const recordBackup journal.Kind = "backup"

// comparisons decides when a run reads the data of large members, for a comparison or a backup. Small members, and the
// revisions of all, are compared at every health check.
type comparisons struct {
	o      *RunOptions
	show   *display.Screen
	req    *request
	ledger *ledger

	compared  probe.Compared       // a health check reads the members that are missing here
	restarted map[string]time.Time // by this process
	backedUp  bool                 // this process has taken a backup, or found the last one intact
}

func newComparisons(o *RunOptions, show *display.Screen, compared probe.Compared, req *request, l *ledger) *comparisons {
	return &comparisons{o: o, show: show, req: req, ledger: l, compared: compared,
		restarted: map[string]time.Time{}}
}

// beforeGate has every restarted member compared, if the gate precedes a step that cannot be undone.
func (c *comparisons) beforeGate(gate plan.Step) {
	if slices.ContainsFunc(groupIn(c.ledger.walking(), gate.ID), func(s plan.Step) bool { return s.Point }) {
		c.forgetRestarted()
	}
}

// beforeReady has the first member on each release compared, and every restarted member after the last restart.
func (c *comparisons) beforeReady(ready plan.Step) {
	if c.o.Scratch {
		return
	}
	c.restarted[ready.Member] = time.Now()
	steps := c.ledger.walking()
	if len(hopOf(steps, ready.ID).arrived(steps, c.ledger.p)) == 0 {
		delete(c.compared, ready.Member)
	}
	if c.req.partial() || !restartFollows(steps, ready, c.ledger.pending) {
		c.forgetRestarted()
	}
}

func (c *comparisons) forgetRestarted() { c.compared.ForgetRestarted(c.restarted) }

// restartFollows reports whether another member restarts after a step, and before a version pin ends the command.
func restartFollows(steps []plan.Step, after plan.Step, pending func(plan.Step) bool) bool {
	for _, s := range steps[slices.Index(ids(steps), after.ID)+1:] {
		if s.Kind == plan.Release {
			break
		}
		if s.Kind == plan.Ready && pending(s) {
			return true
		}
	}
	return false
}

// backUp is the backup step.
func (c *comparisons) backUp(ctx context.Context, _ plan.Step) (string, error) {
	if c.o.Backup == nil {
		return "", errors.New("cannot take a backup: set backup.archive in the inventory")
	}
	c.show.Waiting("taking a backup and verifying it with a test restore")
	text, err := c.o.Backup(ctx)
	c.backedUp = err == nil
	return text, err
}

// backUpResumed takes a fresh backup if the run's own is from an earlier command. That also compares the members. If it
// fails, the run goes on only if its last backup is recent and intact.
func (c *comparisons) backUpResumed(ctx context.Context) error {
	if c.backedUp || !hasStep(c.ledger.steps, plan.Backup) || c.ledger.p.Back != nil {
		return nil
	}
	text, err := c.backUp(ctx, plan.Step{})
	if err == nil {
		_ = c.ledger.j.Append(record{Kind: recordBackup, Text: text}) // the step's own record reports the error
		c.show.Note("took a fresh backup: %s", text)
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	id, _, _ := strings.Cut(c.ledger.lastBackup(), ":")
	text, unusable := recentBackup(ctx, c.o.Inventory, id)
	if unusable != nil {
		return fmt.Errorf("the run's earlier backup cannot be used (%s), and a new one has failed: %w", remote.OneLine(unusable), err)
	}
	c.backedUp = true
	c.show.Note("warning: no fresh backup was taken (%s); the earlier one is intact: %s", remote.OneLine(err), text)
	return nil
}

// lastBackup returns the description of the run's newest backup, or "".
func (l *ledger) lastBackup() string {
	for _, rec := range slices.Backward(l.j.Records) {
		if rec.Kind == recordBackup || (rec.Kind == journal.Done && l.step(rec.Step).Kind == plan.Backup) {
			return rec.Text
		}
	}
	return ""
}
