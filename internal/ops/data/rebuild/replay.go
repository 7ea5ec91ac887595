package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"

	"theseus/internal/etcd/raftpb"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/statemachine/machine"
	"theseus/internal/statemachine/member"
	"theseus/internal/statemachine/rules"
	"theseus/internal/storage/backend"
	"theseus/internal/storage/snap"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/wal"
)

// Log describes a member's Raft log.
type Log = replica.Log

// ReplayOptions are the settings that decide what an entry does.
type ReplayOptions struct {
	// Releases has, by member name, the etcd release that a member runs, or zero for Theseus. It is
	// used where the log does not say whose rules apply.
	Releases map[string]version.Version
	// MaxLearners is the member's --max-learners; 0 means the default.
	MaxLearners int
	// OnRead, if set, hears of the bytes that are read from the database: about ReplayPasses times the file.
	OnRead func(bytes int64)
}

// A backend batch ends after so many entries or bytes.
const batchEntries, batchBytes = 1000, 4 << 20

// Replay applies every entry in dir/member/wal to the database in dir/member/snap. That includes the
// entries beyond the commit index: a follower learns of a commit only after the client does.
func Replay(ctx context.Context, dir string, o ReplayOptions) (log Log, db *Database, err error) {
	walDir, path := filepath.Join(dir, "member", "wal"), filepath.Join(dir, "member", "snap", "db")
	if _, err := os.Stat(path + ".etcd2"); err == nil {
		return log, nil, ErrTooOld
	}
	records, err := wal.Snapshots(walDir, wal.Options{})
	if err != nil {
		return log, nil, err
	}
	snaps, err := snap.Open(vfs.OS, filepath.Dir(path))
	if err != nil {
		return log, nil, err
	}
	var from raftpb.Snapshot
	var received bool
	file := workFile{path: path, onRead: o.OnRead}
	replay := func(b *backend.Backend) (err error) {
		log, db, err = replayFrom(ctx, b, from, walDir, path, o)
		return err
	}
	err = file.with(func(b *backend.Backend) (err error) {
		if from, received, err = startingPoint(b, records, snaps); err != nil || received {
			return err
		}
		return replay(b)
	})
	if err == nil && received {
		if err = backend.Replace(vfs.OS, snaps.DBPath(from.Metadata.Index), path); err == nil {
			err = file.with(replay)
		}
	}
	if err != nil {
		return log, nil, err
	}
	// A log also ends with a snapshot if the member has just taken one.
	if isFirstSnapshot(from.Metadata.Index, records) {
		log.NoCommit = log.Commit <= from.Metadata.Index
	} else {
		log.Unused = false
	}
	return log, db, db.measure()
}

// isFirstSnapshot reports whether a log has never had another snapshot than the one at index. The record with the
// index 0 opens a log, so it shows that no segment has been purged.
func isFirstSnapshot(index uint64, records []wal.Snapshot) bool {
	opens := func(r wal.Snapshot) bool { return r.Index == 0 }
	other := func(r wal.Snapshot) bool { return r.Index != 0 && r.Index != index }
	return index > 0 && slices.ContainsFunc(records, opens) && !slices.ContainsFunc(records, other)
}

// replayFrom applies the log after a snapshot to b, which is the database at path.
func replayFrom(
	ctx context.Context, b *backend.Backend, from raftpb.Snapshot, walDir, path string, o ReplayOptions,
) (log Log, db *Database, err error) {
	var contents *wal.Outline
	var m *machine.Machine
	stored := machine.StoredIndex(b)
	err = together(func() (err error) {
		after := wal.Snapshot{Index: from.Metadata.Index, Term: from.Metadata.Term}
		if contents, err = wal.ReadOutline(walDir, after, wal.Options{}); err != nil {
			return err
		}
		if log, err = describeLog(from.Metadata, &contents.Contents); err == nil && stored > log.LastIndex {
			return fmt.Errorf("the database has applied entry %d, but the log ends at %d", stored, log.LastIndex)
		}
		return err
	}, func() (err error) {
		m, err = openForReplay(b, from, o)
		return err
	})
	if err != nil {
		return log, nil, err
	}
	log.Commit = max(log.Commit, stored)
	log.Reconfiguring = slices.ContainsFunc(contents.Entries, func(e raftpb.Entry) bool {
		return e.Index > log.Commit && e.Type != raftpb.EntryNormal
	})
	commit := max(log.LastIndex-uint64(len(contents.Entries)), min(log.Commit, log.LastIndex))
	db, err = replayLog(ctx, m, path, contents.Each, commit, machine.Position{Index: log.LastIndex, Term: log.LastTerm})
	return log, db, err
}

// eachEntry calls f with consecutive entries of a log, until it fails.
type eachEntry func(f func(raftpb.Entry) error) error

// replayLog applies the entries that m lacks, and samples its history at the commit index. It holds one
// batch of entries in memory at a time.
func replayLog(
	ctx context.Context, m *machine.Machine, path string, each eachEntry, commit uint64, last machine.Position,
) (*Database, error) {
	var history replica.History
	var committed []replica.EntrySum
	var batch []raftpb.Entry
	var bytes int
	flush := func() error {
		err := cmp.Or(context.Cause(ctx), apply(m, batch))
		batch, bytes = nil, 0
		return err
	}
	next := func(e raftpb.Entry) (err error) {
		if e.Index <= commit {
			committed = append(committed, replica.EntrySum{Term: e.Term, Sum: crc32.ChecksumIEEE(e.Data)})
		}
		if e.Index == commit+1 || len(batch) == batchEntries || bytes >= batchBytes {
			err = flush()
		}
		if err == nil && e.Index == commit+1 {
			history, err = sampleHistory(m.KV(), commit, committed)
		}
		if e.Index > m.ReplayFrom() {
			batch, bytes = append(batch, e), bytes+len(e.Data)
		}
		return err
	}
	if err := each(next); err != nil {
		return nil, err
	}
	// Only a new entry makes the machine write the replayed membership to the database.
	if err := next(raftpb.Entry{Term: last.Term, Index: last.Index + 1}); err != nil {
		return nil, err
	}
	if err := flush(); err != nil {
		return nil, err
	}
	db := describe(path, m)
	db.History = history
	return db, nil
}

// startingPoint returns the snapshot from which the member would restart, or the zero snapshot for the
// beginning of the log. received says that a database came with it, which must take the place of b.
func startingPoint(
	b *backend.Backend, records []wal.Snapshot, snaps *snap.Dir,
) (from raftpb.Snapshot, received bool, err error) {
	stored := machine.StoredIndex(b)
	storage, _ := version.Parse(string(b.Get(machine.BucketMeta, []byte(machine.StorageVersionKey))))
	// Since 3.6, only v2 data needs the snapshot file.
	selfContained := storage.AtLeast(version.V3_6) && b.Get(machine.BucketMeta, []byte(machine.V2Key)) == nil
	slices.SortFunc(records, func(a, b wal.Snapshot) int { return cmp.Compare(b.Index, a.Index) })
	for _, r := range records {
		hasDB, _ := snaps.HasDB(r.Index)
		if shot, err := snaps.Load(snap.ID{Term: r.Term, Index: r.Index}); err == nil {
			from = *shot
			break
		}
		if selfContained && (stored >= r.Index || hasDB) {
			from.Metadata = raftpb.SnapshotMetadata{Index: r.Index, Term: r.Term}
			break
		}
	}
	if index := from.Metadata.Index; stored < index {
		if received, err = snaps.HasDB(index); !received {
			gap := fmt.Errorf("the database has applied entry %d, but the log begins after %d", stored, index)
			return from, false, errors.Join(gap, err)
		}
	}
	return from, received, nil
}

func describeLog(from raftpb.SnapshotMetadata, c *wal.Contents) (Log, error) {
	owner, err := wal.ParseMetadata(c.Metadata)
	if err != nil {
		return Log{}, fmt.Errorf("read the log's metadata: %w", err)
	}
	log := Log{ClusterID: owner.ClusterID, MemberID: owner.NodeID, LastTerm: from.Term, LastIndex: from.Index, Commit: c.State.Commit}
	if n := len(c.Entries); n > 0 {
		log.LastTerm, log.LastIndex = c.Entries[n-1].Term, c.Entries[n-1].Index
	}
	log.Term, log.Unused = max(c.State.Term, log.LastTerm), len(c.Entries) == 0
	if log.LastIndex == 0 {
		return log, errors.New("the log is empty: the member never received an entry")
	}
	return log, nil
}

func openForReplay(b *backend.Backend, from raftpb.Snapshot, o ReplayOptions) (*machine.Machine, error) {
	options := machineOptions(b, from.Data)
	options.NoReplay, options.V2Index = false, from.Metadata.Index
	return openWithRules(options, o)
}

// openWithRules opens a machine that applies entries as the members did.
func openWithRules(options machine.Options, o ReplayOptions) (m *machine.Machine, err error) {
	options.MaxLearners = o.MaxLearners
	options.AskRules = func(known machine.Rules) rules.Record {
		cluster, _ := m.Members().Version()
		return rulesFor(known, m.Members().Members(), o.Releases, cluster)
	}
	options.StripRanges = func() bool {
		cluster, decided := m.Members().Version()
		return decided && cluster.Less(version.V3_7)
	}
	m, err = machine.Open(options)
	return m, err
}

// rulesFor decides whose rules apply as a running member would, with releases in place of its peers'
// responses. If nothing is known, the first release of the cluster version refuses the fewest writes.
func rulesFor(known machine.Rules, members []member.Member, releases map[string]version.Version, cluster version.Version) rules.Record {
	var poll []rules.Response
	for _, m := range members {
		release, responded := releases[m.Name]
		if !mayHaveRun(release, cluster) {
			release, responded = version.Version{}, false
		}
		poll = append(poll, rules.Response{ID: m.ID, Responded: responded, Etcd: release})
	}
	record := known.Update(poll, cluster)
	if record.Release.IsZero() && known.Source == machine.RulesUnknown && version.Min.Less(cluster) && cluster.Less(version.V3_7) {
		record.Release = cluster
	}
	return record
}

// mayHaveRun is false for a release that refuses the cluster version. Such a program is installed after a failed
// upgrade or downgrade, and has applied none of the log. A new cluster is at [version.Min] with any release.
func mayHaveRun(release, cluster version.Version) bool {
	if release.IsZero() || !version.Min.Less(cluster) {
		return true
	}
	return release.Major == cluster.Major && (release.Minor == cluster.Minor || release.Minor == cluster.Minor+1)
}

func apply(m *machine.Machine, entries []raftpb.Entry) error {
	m.Begin()
	defer m.End()
	for i := range entries {
		if r := m.Apply(machine.Decode(&entries[i]), false); r.Fatal != nil {
			return r.Fatal
		}
	}
	return nil
}
