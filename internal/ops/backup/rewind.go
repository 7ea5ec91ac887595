package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/output/progress"
)

// RewindOptions say which state is brought back, and as what.
type RewindOptions struct {
	Archive string
	Cluster string // needed if the archive has backups of several
	To      Point
	Backup  string // ID of the full backup to start from; empty: the newest that leads to To
	NoV2    bool   // leave out the v2 data, which etcd 3.6 and later do not accept

	// File is where the state is written to as a snapshot, which etcdutl takes as well; it
	// must not exist. Empty: it is for Members alone.
	File    string
	Members []offline.RestoreOptions // whose data directories are made of it

	History    replay.History // the old revisions to keep: "cluster" (the default), "all" or "none"
	QuotaBytes int64          // of the new members, for Reached.Database; 0: as the full backup records it

	// Jump, unless 0, is added to the revision, and all earlier revisions are compacted, as in a restore in place.
	Jump int64
	// ToClock takes the place of Jump, and raises the revision to one that no earlier restore has used.
	ToClock bool
	// AllowStale accepts a backup that was taken without a quorum, which is otherwise among Reached.Gaps.
	AllowStale bool
	// Approve, unless nil, can refuse a state before anything is written. latest is the archive's newest state; it
	// is zero if that cannot be read.
	Approve func(at Reached, from manifest.Manifest, latest Located) error

	Progress func(string) // hears now and then how far it has come, in a line for people; may be nil
}

// KubernetesBump is more revisions than a cluster writes between a backup and its loss.
const KubernetesBump = replica.RevisionGap

// Rewind brings a state of the past back, exactly: values, leases, users, roles, and the revisions that the
// cluster had, down to the order within a transaction. What fails leaves nothing behind.
func Rewind(ctx context.Context, o RewindOptions) (at Reached, err error) {
	p, err := openPast(ctx, o.Archive, o.Cluster)
	if err != nil {
		return at, err
	}
	if err := p.start(ctx, &o); err != nil {
		return at, err
	}
	p.records = true
	ctx = progress.With(ctx, o.Progress)
	work, err := o.workDir()
	if err != nil {
		return at, err
	}
	defer func() { err = scratch.MarkFull(errors.Join(err, work.Remove())) }()
	from, err := p.fetch(ctx, o.To, !o.NoV2 && len(o.Members) > 0)
	if err != nil {
		return at, err
	}
	defer from.done()
	if err := p.checkNotEmptied(ctx, from.Base, o.To); err != nil {
		return at, err
	}
	if o.Jump > 0 || o.ToClock || (o.File == "" && !slices.ContainsFunc(o.Members, func(one offline.RestoreOptions) bool { return one.Bump == 0 })) {
		o.History = replay.HistoryNone // a revision bump compacts it anyway
	}
	file := filepath.Join(work.Path, "snapshot.db")
	if at, err = p.rebuild(ctx, from.Backup, from.path, o, file); err != nil {
		return at, err
	}
	from.describe(&at)
	at.Gaps = append(at.Gaps, p.restoreGaps(ctx, from.Backup, at, o)...)
	term := highestTerm(p.all)
	if o.Approve != nil {
		p.named, p.backupOnly = nil, false
		latest, _ := p.end(ctx) // an earlier state does not depend on it
		if err := o.Approve(at, *from.Backup, latest); err != nil {
			return at, err
		}
	}
	return at, o.publish(ctx, file, at.Database.Bytes, from.v2, term)
}

// restoreGaps returns what the result of a restore lacks.
func (p *past) restoreGaps(ctx context.Context, m *manifest.Manifest, at Reached, o RewindOptions) []outcome.Gap {
	gaps := manifest.Gaps(m, manifest.Accepted{Stale: o.AllowStale || !p.mayBeStale(at, o.To), NoV2: o.NoV2, Break: true})
	if at.V2 != nil && len(o.Members) == 0 {
		gaps = append(gaps, outcome.Missing(
			fmt.Sprintf("a snapshot file cannot hold the backup's %s", human.Count(at.V2.Keys, "v2 key")),
			advice.Or(advice.Action("restore with --data-dir to get them"),
				advice.Again("if you need no v2 keys, add --no-v2", "--no-v2"))))
	}
	return append(gaps, p.breakGaps(ctx, m, at, o.To)...)
}

// breakGaps reports a latest state that follows a break which nobody has accepted.
func (p *past) breakGaps(ctx context.Context, m *manifest.Manifest, at Reached, to Point) []outcome.Gap {
	if to != (Point{}) {
		return nil
	}
	lost := p.endings(ctx).Lost()
	if lost == nil || lost.Backup == m.ID {
		return nil
	}
	return []outcome.Gap{outcome.Missing("this state does not continue the cluster's earlier data: "+lost.String(),
		advice.Action(fmt.Sprintf("select that data with --at %s, or this state with --revision %d", lost.At(), at.Revision)))}
}

// workDir checks the destinations, before the long work, and creates a directory on their disk.
func (o *RewindOptions) workDir() (*scratch.Dir, error) {
	dataDir := ""
	for _, one := range o.Members {
		if err := offline.CheckDataDir(one.DataDir); err != nil && one.DataDir != "" {
			return nil, fmt.Errorf("restore member %s: %w", one.Name, err)
		}
		dataDir = one.DataDir
	}
	if o.File == "" && dataDir == "" {
		return nil, errors.New("restore: give a file or a data directory")
	}
	return scratch.ForRestore(o.File, dataDir)
}

// publish makes the data directories and the snapshot file from a database of size bytes.
func (o *RewindOptions) publish(ctx context.Context, file string, size int64, v2 []byte, term uint64) error {
	move := len(o.Members) == 1 && o.File == ""
	if !move {
		if err := scratch.RoomToRestore(filepath.Dir(file), int64(len(o.Members))*size); err != nil {
			return err
		}
		if err := scratch.Seal(file, progress.Begin(ctx, "computing the checksum", size)); err != nil {
			return err
		}
	}
	for _, one := range o.Members {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		one.Term = max(one.Term, term)
		one.Move = move
		one.V2 = v2
		one.KeepPin = true
		if !move && one.OnRead == nil { // it is copied, then checked
			one.OnRead = progress.Begin(ctx, "restoring "+one.Name, 2*size).Add
		}
		if err := offline.Restore(file, one); err != nil {
			return fmt.Errorf("restore member %s: %w", one.Name, err)
		}
	}
	if o.File == "" {
		return nil
	}
	return os.Rename(file, o.File)
}
