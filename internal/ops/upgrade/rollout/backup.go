package rollout

// This file takes and verifies the backup that precedes an upgrade, a rehearsal or a move of v2 keys.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
)

// backupSources are the members that a backup may be taken from, the best first: well,
// level with the furthest, a voter, and rather a follower, since the image is read from
// the disk that the leader needs for everybody's writes.
func backupSources(f plan.Facts) []facts.Member {
	all := slices.DeleteFunc(slices.Clone(f.Members), func(m facts.Member) bool { return !facts.Fine(m) || m.Learner })
	leads := func(m facts.Member) int {
		if m.ID == m.Leader {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b facts.Member) int {
		near := cmp.Compare(f.Lag(a)/levelEntries, f.Lag(b)/levelEntries)
		return cmp.Or(near, cmp.Compare(leads(a), leads(b)), cmp.Compare(f.Lag(a), f.Lag(b)))
	})
	return all
}

// levelEntries is a lag that comes and goes while members are asked one after another.
const levelEntries = 100

// backupTries is how many members are asked before a backup is given up.
const backupTries = 3

// confirmed returns the members that a backup has shown to have the same data.
func confirmed(members []facts.Member, m manifest.Manifest) []facts.Member {
	same := lists.Filter(members, func(member facts.Member) bool {
		return slices.ContainsFunc(m.Witnesses, func(w manifest.Witness) bool {
			return w.Endpoint == member.Endpoint && w.Err == ""
		})
	})
	if len(same) < min(2, len(members)) {
		return nil
	}
	return same
}

// TakeBackup takes a backup of the inventory's cluster from a member that is up to date, and verifies it. Another member is
// tried when one cannot send its snapshot, or when the cluster was compacted meanwhile; what is found to differ is
// never tried again. The members that confirm the backup are added to compared. That and progress may be nil.
func TakeBackup(
	ctx context.Context, inv *inventory.Inventory, compared probe.Compared, progress func(backup.Progress),
) (manifest.Manifest, error) {
	if inv.Backup.Archive == "" {
		return manifest.Manifest{}, errors.New("the inventory has no backup archive: add backup: {archive: \"dir:/var/backups/etcd\"}")
	}
	f, err := gather.WithoutHashes(ctx, inv, nil)
	if err != nil {
		return manifest.Manifest{}, err
	}
	sources := backupSources(f)
	if len(sources) == 0 {
		return manifest.Manifest{}, errors.New("no healthy member to take a backup from")
	}
	var m manifest.Manifest
	for i := range backupTries {
		from := sources[i%len(sources)]
		m, err = takeFrom(ctx, inv, from.Endpoint, progress)
		if err == nil {
			compared.Add(confirmed(f.Members, m), time.Now())
			return m, checkComplete(inv, &m, f.V2InUse())
		}
		if ctx.Err() != nil || errors.Is(err, backup.ErrDiffers) || errors.Is(err, scratch.ErrNoRoom) {
			break
		}
	}
	return m, err
}

// checkComplete refuses to go on from an incomplete backup. v2InUse is what the survey has found.
func checkComplete(inv *inventory.Inventory, m *manifest.Manifest, v2InUse bool) error {
	gaps := manifest.Last{V2Absent: !v2InUse}.Gaps(m)
	if len(gaps) == 0 {
		return nil
	}
	next := gaps[0].Next.MapCommands(func(advised advice.Next) advice.Next {
		return advised.With("-f", advice.Inventory, "--archive", inv.Backup.Archive)
	})
	return incomplete{verdict.Refuse(next, "the backup is incomplete: %s", gaps[0].Why)}
}

// incomplete is the refusal to go on from a backup that was stored, but lacks something.
type incomplete struct{ unmet *verdict.Unmet }

func (e incomplete) Error() string { return e.unmet.Why + "; " + e.unmet.Next.String() }

// Unwrap returns the verdict, and the exit code of a refusal.
func (e incomplete) Unwrap() []error {
	return []error{e.unmet, command.Exit{Code: command.CodeBlocked, Text: e.Error()}}
}

// takeFrom takes it from one member.
func takeFrom(
	ctx context.Context, inv *inventory.Inventory, endpoint string, progress func(backup.Progress),
) (manifest.Manifest, error) {
	o, err := backup.OptionsFor(inv)
	if err != nil {
		return manifest.Manifest{}, err
	}
	connect := inv.Client
	if probe.AtEtcd2(ctx, inv) { // a login would wait for a gRPC API; Take does not use this client then
		connect = func(endpoints ...string) (*clientv3.Client, error) { return inv.ClientAs("", "", endpoints) }
	}
	c, err := connect(endpoint)
	if err != nil {
		return manifest.Manifest{}, fmt.Errorf("connect to %s: %w", endpoint, err)
	}
	defer func() { _ = c.Close() }()
	o.Source, o.Endpoint, o.Progress = c, endpoint, progress
	return backup.Take(ctx, o)
}

// BackupOf takes and proves a backup of the inventory's cluster, showing how far it is.
// It is nil when the inventory names no archive. compared may be nil.
func BackupOf(inv *inventory.Inventory, compared probe.Compared) func(ctx context.Context) (string, error) {
	if inv.Backup.Archive == "" {
		return nil
	}
	return inventory.Part[inventory.BackupTaker](inv, archiver{inv, compared}).TakeBackup
}

// archiver is the standard [inventory.BackupTaker].
type archiver struct {
	inv      *inventory.Inventory
	compared probe.Compared
}

func (a archiver) TakeBackup(ctx context.Context) (string, error) {
	m, err := TakeBackup(ctx, a.inv, a.compared, nil)
	if refusal, ok := errors.AsType[incomplete](err); ok {
		return "", refusal.unmet // a run prints the next step on a line of its own
	}
	if err != nil {
		return "", err
	}
	return m.String(), nil
}
