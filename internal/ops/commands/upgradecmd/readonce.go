package upgradecmd

// An upgrade reads a large cluster's data once before its first restart. The plan is shown without hashes. Once the
// operator has agreed, one backup compares the members, fills the rehearsal's copy, and serves as the run's own. The
// cluster is then checked again, with hashes only if the backup has not compared every member.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/storehash"
)

const backupLine = "taking a backup, and comparing the members' data ..."

// omitsHashes reports whether a check of these members does without their hashes.
type omitsHashes func([]facts.Member) bool

func slowToCompare(members []facts.Member) bool { return slices.ContainsFunc(members, storehash.Large) }

// omitsHashes is for the first check if p is nil, and otherwise for the one after the operator has agreed to p.
func (p *proposal) omitsHashes(members []facts.Member) bool {
	return slowToCompare(members) && (p == nil || p.stillCompared(members, time.Now()))
}

// stillCompared reports whether the proposal's comparison stands for the members that respond now.
func (p *proposal) stillCompared(members []facts.Member, now time.Time) bool {
	return p.sameHistory(members) && !slices.ContainsFunc(members, func(m facts.Member) bool {
		return m.Err == "" && !p.compared.Recent(m.Name, now)
	})
}

// sameHistory reports whether no member has failed, returned, been replaced or gone back in its history.
func (p *proposal) sameHistory(members []facts.Member) bool {
	return slices.EqualFunc(p.facts.Members, members, func(then, m facts.Member) bool {
		if m.Err != "" {
			return then.Err != ""
		}
		same := m.ID == then.ID && m.ClusterID == then.ClusterID
		return same && m.Revision >= then.Revision && m.Index >= then.Index
	})
}

// comparesByBackup reports whether the run's backup is to make the comparison that the proposal has left out.
func (p *proposal) comparesByBackup() bool {
	return p.facts.HashesOmitted && slices.ContainsFunc(p.plan.Steps, func(s plan.Step) bool { return s.Kind == plan.Backup })
}

// backUp takes the backup of the proposal's run. Members that differ are no error yet: the next check says which one
// to replace.
func (p *proposal) backUp(ctx context.Context, inv *inventory.Inventory) error {
	m, err := rollout.TakeBackup(ctx, inv, p.compared, nil)
	if err == nil {
		p.backup = m
		return nil
	}
	err = fmt.Errorf("take a backup: %w; no member was changed", err)
	if !errors.Is(err, backup.ErrDiffers) {
		return err
	}
	clear(p.compared)
	p.differs = err
	return nil
}
