package opsim

import (
	"path"
	"slices"

	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/run/journal"
)

// This file reads the risks that the operator has accepted. They are typed fields of the stored plan.

// stateDir is the default state directory of the inventory.
const stateDir = root + "upgrade-test"

// readPlan notes the risks of the unfinished run in the operator's state directory, if there is one.
func (p *Process) readPlan() {
	disk, dir := p.Operator.disk, path.Join(stateDir, journal.ClusterDir)
	records, err := journal.Read[frame.Step](disk, dir)
	if p.Args[0] != "cluster" || err != nil || len(records) == 0 || journal.Replay(records).Ended != "" {
		return
	}
	if plan, err := journal.ReadPlan[frame.Plan](disk, dir, records); err == nil { // otherwise it excuses nothing
		p.accepts = plan.Accepts
	}
}

// warnedOfOutage reports whether the plan of p accepts that the cluster will be unavailable.
func warnedOfOutage(p *Process, _ Quorum) bool { return p.accepts.Outage }

func (p *Process) leavesOut(h *Host) bool { return slices.Contains(p.accepts.LeftOut, h.Name) }

// knew reports whether a plan was made for the generation of the cluster that has a revision.
func knew(loss *frame.Loss, revision int64) bool {
	return loss != nil && revision/replica.RevisionGap <= max(loss.After, loss.Reached)/replica.RevisionGap
}

// announcedRestore reports whether p has a plan to restore the cluster that q serves.
func announcedRestore(p *Process, q Quorum) bool {
	return p.Args[1] == "restore" && p.accepts.Outage && knew(p.accepts.Loss, q.Servers[0].Data.Last.Revision)
}

// givesUp reports whether the plan of p accepts the loss of e. With --exact, that includes another history.
func (p *Process) givesUp(e *Entry) bool {
	loss := p.accepts.Loss
	if !knew(loss, e.Revision) {
		return false
	}
	if p.planned && p.accepts.Outage && p.servedAtStart > max(loss.After, loss.Reached) {
		return false // the plan has described another cluster
	}
	return e.Revision > loss.After || p.hasFlag(exact)
}
