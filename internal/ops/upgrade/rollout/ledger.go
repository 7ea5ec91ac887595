package rollout

import (
	"slices"
	"strings"

	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/quorum"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/plan"
)

// ledger is the journal with its plan. It answers questions about their progress, and never looks at the cluster.
type ledger struct {
	j       *session
	p       *progress // of j
	plan    plan.Plan
	steps   []plan.Step     // of the plan, not of a way back
	removed map[string]bool // members of the plan that have left the cluster
}

// walking returns the steps of the rollback or undo in progress, or else those of the plan.
func (l *ledger) walking() []plan.Step {
	if l.p.Back != nil {
		return l.p.Back.Steps
	}
	return l.steps
}

// undoing reports whether a failed step is being undone.
func (l *ledger) undoing() bool { return l.p.Back != nil && l.p.Back.Cause != "" }

// step returns the step of the plan, or of a way back, with that ID.
func (l *ledger) step(id string) plan.Step {
	s := ByID(l.steps, l.j.Records)[id]
	s.ID = id
	return s
}

// endsOnEtcd reports whether the pin is removed because the members return to etcd, and not to raise the version.
func (l *ledger) endsOnEtcd() bool {
	release := slices.IndexFunc(l.steps, func(s plan.Step) bool { return s.Kind == plan.Release })
	return l.p.Back != nil || toEtcd(l.steps[:release+1])
}

// firstSwap returns the plan's first swap of a member, or the zero step.
func (l *ledger) firstSwap(name string) plan.Step {
	return stepOf(slices.DeleteFunc(slices.Clone(l.steps), func(s plan.Step) bool { return s.Member != name }), plan.Swap)
}

// kept returns the copy of the program that a swap replaces, or the zero value.
func (l *ledger) kept(swap plan.Step) executor.Program {
	return fromhosts.KeptCopy(l.j.Records, swap)
}

// replaces reports whether p is the program that a swap replaces, under its own name or that of its copy.
func (l *ledger) replaces(swap plan.Step, p executor.Program) bool {
	return p == program(swap.Before) || (p == l.kept(swap) && p != executor.Program{})
}

// pending reports whether a step has yet to be done.
func (l *ledger) pending(s plan.Step) bool { return !l.p.Done[s.ID] && !l.removed[s.Member] }

// dropGivenUp archives a plan that was given up and has left no program behind. A rollback then finds on the hosts the
// upgrade before it.
func (l *ledger) dropGivenUp() {
	if l.p.Ended == givenUp && !l.moved(l.steps) {
		_ = l.j.Archive() // the next plan does it too
	}
}

// canReplan reports whether apply would take another target, and not keep the plan of this run.
func (l *ledger) canReplan() bool {
	_, pinned := ToRelease(l.p, l.steps)
	return pinned || l.p.Ended != ""
}

// redo records that steps which are done must be done again.
func (l *ledger) redo(ids []string) {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !l.p.Done[id] })
	if len(ids) > 0 {
		_ = l.note(record{Kind: journal.Redo, Redo: ids}) // the next step's record reports the error
	}
}

// note appends a record, which takes effect in this process even if the journal cannot be written.
func (l *ledger) note(rec record) error {
	err := l.j.Append(rec)
	if err != nil {
		l.p.Take(&rec)
	}
	return err
}

// lastSwap returns the plan's latest swap of a member that this run has begun to move.
func (l *ledger) lastSwap(name string) (plan.Step, bool) {
	for _, s := range slices.Backward(l.steps) {
		if s.Kind == plan.Swap && s.Member == name && l.moved(groupIn(l.steps, s.ID)) {
			return s, true
		}
	}
	return plan.Step{}, false
}

// unannounced reports whether a stop causes an outage that the plan did not show. A plan shows one only
// for a cluster with a single voter. An undo repairs a stop that was allowed, and does not ask.
func (l *ledger) unannounced(verdict quorum.Verdict) bool {
	return verdict.Outcome == quorum.Outage && (verdict.Voters > 1 || len(l.removed) > 0) && !l.undoing()
}

// begun reports whether a stop was begun and not undone since. One that failed counts, because the
// member may have ended later.
func (l *ledger) begun(stop plan.Step) bool {
	if l.p.Done[stop.ID] || l.p.Intent[stop.ID] {
		return true
	}
	for _, rec := range slices.Backward(l.j.Records) {
		if rec.Kind == journal.Back {
			break
		}
		if rec.Kind == journal.Intent && rec.Step == stop.ID {
			return true
		}
	}
	return false
}

// midway returns the stops that were begun for members that have not been ready since.
func (l *ledger) midway(steps []plan.Step) (stops []plan.Step) {
	for _, s := range steps {
		group := groupIn(steps, s.ID)
		if s.Kind == plan.Stop && !l.removed[s.Member] && !l.p.Done[group[len(group)-1].ID] && l.begun(s) {
			stops = append(stops, s)
		}
	}
	return stops
}

// settled says whether the member is through already, so that it need not give the
// leadership away again.
func (l *ledger) settled(name string) bool {
	through := func(s plan.Step) bool { return s.Kind == plan.Ready && s.Member == name && l.p.Done[s.ID] }
	return slices.ContainsFunc(l.walking(), through)
}

// owesStart reports whether steps that expected their member to be down have stopped it, as when its
// supervisor had restarted it meanwhile.
func (l *ledger) owesStart(group []plan.Step) bool {
	return !hasStep(group, plan.Start) && strings.HasPrefix(l.p.Results[stepOf(group, plan.Stop).ID], "stopped")
}

// later returns the IDs of the plan's conclusions from a position on.
func (l *ledger) later(i int) []string { return ids(conclusions(l.steps[i:])) }

// moved says whether any of the steps has stopped a member that is still in the cluster.
func (l *ledger) moved(steps []plan.Step) bool {
	return slices.ContainsFunc(steps, func(s plan.Step) bool { return tookDown(l.p, s) && !l.removed[s.Member] })
}

// backupToRestore returns the newest backup that the programs from before the upgrade can open, or "". That of a resumed
// run counts only if it has the same versions as the first, and v2 keys if that has some.
func (l *ledger) backupToRestore(load func(id string) (manifest.Manifest, error)) (id string, hasV2 bool) {
	var first manifest.Manifest
	for _, rec := range l.j.Records {
		planned := rec.Kind == journal.Done && l.step(rec.Step).Kind == plan.Backup
		if !planned && rec.Kind != recordBackup {
			continue
		}
		name, _, _ := strings.Cut(rec.Text, ":")
		m, err := load(name)
		if planned {
			first = m
		}
		if planned || (err == nil && m.Versions == first.Versions && (m.V2 != nil) == hasV2) {
			id = name
			hasV2 = m.V2 != nil
		}
	}
	return id, hasV2
}
