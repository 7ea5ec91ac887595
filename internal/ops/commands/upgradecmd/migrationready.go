package upgradecmd

// This file has what migrate and upgrade --to do between the operator's answer and the run.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/rehearsal"
)

// trial is what has come of reading the data.
type trial struct {
	backupErr error
	rehearsed bool
	result    rehearsal.Rehearsal
	err       error // of the rehearsal
}

// getReady copies the programs to the hosts. Meanwhile it takes the backup, and rehearses on it.
func (m *migration) getReady(ctx context.Context, p *proposal) error {
	reading, cancel := context.WithCancel(m.withProgress(ctx))
	defer cancel()
	var t trial
	var beside sync.WaitGroup
	inv := *m.inv // the copy of the programs changes the target
	if !m.noRehearsal.Given() && !stopsAll(p.plan) {
		_, _ = fmt.Fprintf(m.Stderr, "taking a backup, and rehearsing the %s on a copy in %s ...\n", m.terms().noun,
			rehearsal.TempDir(p.facts.Members))
		beside.Go(func() { t = m.try(reading, &inv, p) })
	} else if p.comparesByBackup() {
		_, _ = fmt.Fprintln(m.Stderr, backupLine)
		beside.Go(func() { t.backupErr = p.backUp(reading, &inv) })
	}
	err := m.useTarget(ctx, &m.verb)
	if err != nil {
		cancel()
	}
	beside.Wait()
	if err != nil {
		return err
	}
	if t.backupErr != nil {
		return t.backupErr
	}
	if err := m.confirmImage(ctx, p.plan); err != nil || !t.rehearsed {
		return err
	}
	return m.judgeRehearsal(ctx, t.result, t.err)
}

// try takes the backup, and rehearses on it unless the members differ.
func (m *migration) try(ctx context.Context, inv *inventory.Inventory, p *proposal) (t trial) {
	if t.backupErr = p.backUp(ctx, inv); t.backupErr != nil || p.differs != nil {
		return t
	}
	o := rehearsal.Options{Inventory: inv, Format: "text", To: p.local.localProgram}
	if m.verbose {
		o.Out = m.prose()
	}
	t.rehearsed = true
	t.result, t.err = rehearsal.BeforeRun(ctx, o, p.facts, p.backup, p.local.localHops...)
	return t
}

// judgeRehearsal returns nil if the run may follow. It shows the details only of a rehearsal that has failed.
func (m *migration) judgeRehearsal(ctx context.Context, r rehearsal.Rehearsal, err error) error {
	if err == nil {
		m.emitRehearsal(r)
	}
	switch {
	case errors.Is(err, rehearsal.ErrSkipped):
		return m.noRehearsal.Require(m.consentPrompt(ctx), consent.Loss{
			Why: err.Error() + "; no member was changed", Question: "Go on without a rehearsal?"})
	case err != nil:
		return fmt.Errorf("rehearse: %w; no member was changed. To go on without a rehearsal, add --no-rehearsal", err)
	case r.Passed && r.Load != nil && !m.verbose:
		_, _ = fmt.Fprintf(m.prose(), "the rehearsal passed: %d of %d acknowledged writes lost\n", r.Load.Lost, r.Load.Acked)
		_, _ = fmt.Fprintf(m.prose(), "it did not try: %s\n", strings.Join(r.NotChecked, "; "))
		return nil
	}
	if !m.verbose {
		r.Remarks = summarize(r.Remarks)
	}
	if err := rehearsal.Show(m.prose(), r); err != nil || r.Passed {
		return err
	}
	return command.Exit{Code: command.CodeBlocked, Text: "the rehearsal failed; no member was changed. Fix the cause, " +
		"and run the command again. If it lies in this machine, --no-rehearsal skips the rehearsal"}
}
